/* SPDX-License-Identifier: Apache-2.0 */
/* users.js - the page of the users that all nodes share */
import {ask, change, has, may, me} from './api.js';
import {ask_first, show_secret} from './dialogs.js';
import {h, patch} from './dom.js';
import {ago} from './format.js';
import {service_states} from './health.js';
import {Paging} from './paging.js';
import {button, errors, field, heading, note, pill, search, table} from './parts.js';
import {poll} from './poll.js';

/* Operators cannot generate their own password: their login would end before they have seen it. */
const password = (is_own = false) => [
	field('Password', 'password', {type: 'password', required: true, autocomplete: 'new-password'}),
	!is_own && field('Generate a random password (recommended for devices)', 'generate', {
		type: 'checkbox',
		onchange: ({target}) => target.form.elements.password.disabled = target.checked
	})
];

async function set_password(command, values) {
	const answer = await change(command, {...values, generate: Boolean(values.generate)});
	for (const line of answer.of('password'))
		show_secret(`The password of ${values.user}`, line.password);
	return answer;
}

const MAX_ROLES = 500;

const names_in = (list) => [...new Set((list || '').split(',').map((name) => name.trim()).filter(Boolean))];

/* The user's roles come first, in their order. The broker does not list the roles of ACL files, so those are typed. */
function roles(had) {
	const box = (name, checked) => field(name, 'role ' + name, {type: 'checkbox', value: name, checked}), own = names_in(had);
	const list = h('div', own.map((name) => box(name, true)));
	ask('role-list', {limit: MAX_ROLES}).then((answer) => {
		list.append(...answer.of('role').filter(({role}) => !own.includes(role)).map(({role}) => box(role, false)), ...errors(answer));
		if (!list.children.length)
			list.append(h('small.soft', 'There are no roles yet. Add them on the Roles page.'));
	}, (error) => list.append(note('bad', error.message)));
	return [h('fieldset.choices', h('legend', 'Roles'), list),
		field('Other roles', 'roles', {hint: 'Roles that are not listed, such as those from ACL files, separated by commas.'})];
}

const role_list = (values) =>
	names_in([...Object.keys(values).filter((key) => key.startsWith('role ')).map((key) => values[key]), values.roles].join(',')).join(',');

const all_topics = (checked) => field('All topics, unless an ACL file restricts them', 'all_topics', {type: 'checkbox', checked});

/* The arguments for a new user's topics. The empty list of roles grants none. */
function chosen_topics(values) {
	if (values.all_topics && role_list(values))
		throw new Error('Roles limit the topics: remove them, or untick “All topics”.');
	return values.all_topics ? {all_topics: true} : {roles: role_list(values)};
}

function ask_to_add(then) {
	ask_first({
		title: 'Add a user',
		action: 'Add',
		then,
		fields: [field('Name', 'user', {required: true}), password(), roles(), all_topics(false)],
		run: (values) =>
			set_password('user-add', {user: values.user, password: values.password, generate: values.generate, ...chosen_topics(values)}),
		done: (_, {user}) => `${user} can connect now.`
	});
}

const RIGHTS = {
	read: 'Read: sign in and view',
	change: 'Change: also kick, ban, publish and manage users',
	payloads: 'Payloads: also see message payloads'
};

function ask_for_rights(user, had, then) {
	ask_first({
		title: `Console access for ${user}`,
		text: 'Saving signs this user out everywhere.',
		action: 'Save',
		then,
		fields: Object.entries(RIGHTS).map(([right, label]) => field(label, right, {type: 'checkbox', checked: had?.split(',').includes(right)})),
		run: (values) => change('user-console', {user, rights: Object.keys(values).join(',')}),
		done: () => `The rights of ${user} were saved.`
	});
}

const actions = ({user, roles: had, console: rights, every_topic}, then) => [
	button('Password', () => ask_first({title: `A new password for ${user}`, action: 'Change', then, fields: password(user === me.user),
		run: (values) => set_password('user-passwd', {user, ...values}),
		done: () => `${user} has a new password.`}), 'small'),
	button('Roles', () => ask_first({title: `The roles of ${user}`, action: 'Save', then, fields: [roles(had), every_topic && all_topics(true)],
		run: (values) => role_list(values) === names_in(had).join(',') && (!every_topic || values.all_topics) ? null :
			change('user-roles', {user, roles: role_list(values)}),
		done: (answer) => `The roles of ${user} ${answer ? 'were saved' : 'are unchanged'}.`}), 'small'),
	button('Console', () => ask_for_rights(user, rights, then), 'small'),
	button('Remove', () => ask_first({title: `Remove ${user}?`, text: 'Its clients are disconnected.', action: 'Remove', is_harmful: true, then,
		run: () => change('user-remove', {user}),
		done: () => `${user} was removed.`}), 'small')];

export function show(_, signal) {
	if (!has('user-list'))
		return [heading('Users'), note('idle', 'Users and roles need the auth plugin, which is not loaded. See vibemq-auth(7).')];
	const paging = new Paging(25), list = h('div.card.list.people'), trouble = h('div'), services = h('div.services.soft');
	poll(signal, 5000, async () => patch(services, service_states(await ask('auth-status'))));
	let text;
	const update = poll(signal, 10000, async () => {
		const answer = await ask('user-list', {user: text && `*${text}*`, after: paging.after, limit: paging.count + 1});
		const page = paging.cut(answer.of('user'), (line) => line.user);
		patch(trouble, errors(answer));
		patch(list, table([
			{title: 'User', kind: 'main', get: (line) => h('span.name', line.user)},
			{title: 'Roles', kind: 'text.bare', get: (line) => line.every_topic ? pill('warn', 'may use every topic') :
				line.roles && line.roles.split(',').map((role) => pill('accent', role))},
			{title: 'Console', kind: 'text', get: (line) => line.console?.split(',').map((right) => pill('idle', right))},
			{title: 'Changed', kind: 'soft', get: (line) => ago(Date.now() / 1000 - line.changed_s)},
			{title: '', kind: 'actions', get: (line) => may('change') && actions(line, update)},
		], page.rows, text ? `No name contains “${text}”.` : 'No user has been added yet.'), paging.buttons(page, null, update));
	});
	function on_search(typed) {
		text = typed;
		paging.reset();
		update();
	}
	return [heading('Users', 'Users apply to all nodes. Users from password files are not listed here.', search('Find a user', null, on_search),
		may('change') && button('Add a user', () => ask_to_add(update), 'primary')), services, trouble, list];
}
