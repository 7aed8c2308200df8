/* SPDX-License-Identifier: Apache-2.0 */
/* roles.js - the page of roles: what each one may publish and subscribe to */
import {ask, change, has, may} from './api.js';
import {ask_first} from './dialogs.js';
import {h, patch} from './dom.js';
import {Paging} from './paging.js';
import {button, errors, field, heading, note, search, table} from './parts.js';
import {poll} from './poll.js';

const LISTS = {publish: 'May publish to', subscribe: 'May subscribe to', deny: 'Deny'};

/* The broker separates filters by commas, and the dialog by lines. */
function ask_to_set(role, then) {
	const join = (lines) => lines?.split(/\r?\n/).map((line) => line.trim()).filter(Boolean).join(',') ?? '';
	ask_first({title: role ? `The role ${role.role}` : 'Add a role', text: 'One topic filter per line.', action: 'Save', then,
		fields: [!role && field('Name', 'role', {required: true}),
			Object.entries(LISTS).map(([name, label]) => field(label, name, {rows: 3, class: 'code', value: role?.[name]?.replaceAll(',', '\n')}))],
		async run(values) {
			if (!role && (await ask('role-list', {role: values.role})).of('role').some((line) => line.role === values.role))
				throw new Error('A role with this name already exists.');
			return change('role-set', {role: role?.role ?? values.role,
				publish: join(values.publish), subscribe: join(values.subscribe), deny: join(values.deny)});
		},
		done: (_, values) => `The role ${role?.role ?? values.role} was saved.`});
}

function ask_to_remove({role}, then) {
	ask_first({title: `Remove the role ${role}?`, action: 'Remove', is_harmful: true, then,
		run: () => change('role-remove', {role}), done: () => `The role ${role} was removed.`});
}

export function show(_, signal) {
	if (!has('role-list'))
		return [heading('Roles'), note('idle', 'Users and roles need the auth plugin, which is not loaded. See vibemq-auth(7).')];
	const paging = new Paging(25), list = h('div.loads');
	let text;
	const update = poll(signal, 10000, async () => {
		const answer = await ask('role-list', {role: text && `*${text}*`, after: paging.after, limit: paging.count + 1});
		const page = paging.cut(answer.of('role'), (line) => line.role);
		patch(list, h('div.card.list.rights', table([
			{title: 'Role', kind: 'main', get: (line) => h('span.name', line.role)},
			...Object.entries(LISTS).map(([name, title]) =>
				({title, kind: 'text', get: (line) => line[name] && line[name].split(',').map((filter) => h('code', filter))})),
			{title: '', kind: 'actions', get: (line) => may('change') &&
				[button('Edit', () => ask_to_set(line, update), 'small'), button('Remove', () => ask_to_remove(line, update), 'small')]},
		], page.rows, text ? `No name contains “${text}”.` : 'No role has been added yet.'), paging.buttons(page, null, update)), errors(answer));
	});
	function on_search(typed) {
		text = typed;
		paging.reset();
		update();
	}
	return [heading('Roles', 'Roles apply to all nodes. Roles from ACL files are not listed here.', search('Find a role', null, on_search),
		may('change') && button('Add a role', () => ask_to_set(null, update), 'primary')), list];
}
