/* SPDX-License-Identifier: Apache-2.0 */
/* bans.js - the page of bans, and of flapping clients */
import {ask, change, may} from './api.js';
import {ask_first} from './dialogs.js';
import {h, patch} from './dom.js';
import {count, duration} from './format.js';
import {Paging} from './paging.js';
import {NODE, button, client_link, errors, field, heading, note, pill, search, section, table} from './parts.js';
import {poll} from './poll.js';
import {plain_reason} from './presence.js';
import {explain} from './remedy.js';

const MAX_FLAPPING = 100;
const KINDS = {client: 'Client identifier', user: 'User', address: 'Address or network'};
const DURATIONS = {'10m': '10 minutes', '1h': '1 hour', '1d': '1 day', '7d': '1 week', '30d': '30 days', '': 'Until it is lifted'};

/* "192.0.2.1:80" and "[2001:db8::1]:80" lose their ports. A Unix socket has no address. */
const host_of = (address) => address?.startsWith('unix:') ? undefined : address?.replace(/^\[(.*)\]:\d+$|^([^:]*):\d+$/, '$1$2');

const place = ({mount_point}) => mount_point && h('small.soft', ' in ' + mount_point);

/* `known` has what is known of a client, to choose from: {client, mount_point, user, address}. */
export function ask_to_ban(known, then) {
	const names = {...known, address: host_of(known.address)}, first = Object.keys(KINDS).find((kind) => names[kind]) || 'client';
	const onchange = ({target}) => target.form.elements.who.value = names[target.value] ?? '';
	ask_first({title: 'Ban', action: 'Ban', is_harmful: true, then,
		text: 'Matching clients are disconnected, and all nodes refuse their connections.' + (known.mount_point ? ` An identifier is banned only in ${known.mount_point}.` : ''),
		fields: [field('Ban by', 'kind', {choices: KINDS, value: first, onchange}), field('Name', 'who', {required: true, value: names[first]}),
			field('Duration', 'for', {choices: DURATIONS, value: '1h'}), field('Reason', 'reason')],
		run: ({kind, who, ...rest}) => change('ban', {[kind]: who, mount_point: kind === 'client' && known.mount_point, ...rest}),
		done: (_, {who}) => `${who} is banned.`});
}

function ask_to_lift({kind, name, mount_point}, then) {
	ask_first({title: `Lift the ban on ${name}?`, action: 'Lift', then, run: () => change('unban', {[kind]: name, mount_point}),
		done: () => `The ban on ${name} was lifted.`});
}

const MAX_BANS = 500, PATTERN_CHARACTERS = 60;

/* An IP address as a text of 32 or 128 binary digits. */
function bits_of(address) {
	const binary = (parts, radix, size) => parts.filter(Boolean).map((part) => parseInt(part, radix).toString(2).padStart(size, '0')).join('');
	if (address.includes('.'))
		return binary(address.split(':').at(-1).split('.'), 10, 8);
	const [head, tail = ''] = address.split('::').map((half) => binary(half.split(':'), 16, 16));
	return head + tail.padStart(128 - head.length, '0');
}

function contains(network, host) {
	const [address, size = 128] = network.split('/'), [ours, theirs] = [address, host].map(bits_of);
	return ours.length === theirs.length && theirs.startsWith(ours.slice(0, Number(size)));
}

/* The bans that keep a client out. `seen` are its sessions and its last connections, for their users and addresses. */
export async function find_bans(id, seen) {
	const all = (get) => [...new Set(seen.map(get).filter(Boolean))], users = all((line) => line.user), hosts = all((line) => host_of(line.address));
	const patterns = [id, ...users, ...hosts].map((name) => [...name].length > PATTERN_CHARACTERS ? [...name].slice(0, PATTERN_CHARACTERS).join('') + '*' : name);
	const answers = await Promise.all([...patterns, ...hosts.length ? ['*/*'] : []].map((name) => ask('bans', {name, limit: MAX_BANS})));
	const applies = ({kind, name, mount_point}) => kind === 'user' ? users.includes(name) : kind === 'address' ? hosts.some((host) => contains(name, host)) :
		name === id && (mount_point == null || !seen.length || seen.some((line) => (line.mount_point ?? '') === mount_point));
	return [...new Map(answers.flatMap((answer) => answer.of('ban')).filter(applies).map((ban) => [[ban.kind, ban.name, ban.mount_point].join('\n'), ban])).values()];
}

export const ban_note = (ban, then) => h('div.note.bad.spread.ban',
	h('span', h('b', `The ${KINDS[ban.kind].toLowerCase()} `, h('span.name', ban.name), ' is banned'), place(ban),
		ban.left_s == null ? ' until the ban is lifted.' : ` for another ${duration(ban.left_s)}.`,
		ban.automatic ? ' It was banned automatically for flapping.' : ban.reason && [' Reason: ', h('span.name', ban.reason)]),
	may('change') && button('Lift ban', () => ask_to_lift(ban, then), 'small'));

/* Behind a load balancer, one client flaps on several nodes. */
export function merge_flapping(answer) {
	const merged = new Map();
	for (const line of answer.of('flapping')) {
		const key = JSON.stringify([line.client ?? null, line.client == null ? line.address : line.mount_point]), known = merged.get(key);
		merged.set(key, known ? {...known, connects: known.connects + line.connects, node: 'several'} : line);
	}
	return [...merged.values()];
}

export function show(_, signal) {
	const paging = new Paging(25), root = h('div.loads');
	let text;
	const update = poll(signal, 5000, async () => {
		const [bans, flapping] = await Promise.all([
			ask('bans', {name: text && `*${text}*`, ...paging.after, limit: paging.count + 1}), ask('flapping', {limit: MAX_FLAPPING})]);
		const page = paging.cut(bans.of('ban'), (ban) => ({after: ban.kind + '/' + ban.name, after_mount_point: ban.mount_point}));
		patch(root, errors(bans, flapping), h('div.card.list.banned', table([
			{title: 'Banned', kind: 'main', get: (ban) => [h('span.name', ban.name), place(ban)]},
			{title: 'Type', kind: 'soft', get: (ban) => ban.kind},
			{title: 'Reason', kind: 'text', get: (ban) => (ban.automatic || ban.reason) && [ban.automatic && pill('warn', 'automatic'), ban.reason]},
			{title: 'Expires', get: (ban) => ban.left_s == null ? 'never' : 'in ' + duration(ban.left_s)},
			{title: '', kind: 'actions', get: (ban) => may('change') && button('Lift', () => ask_to_lift(ban, update), 'small')},
		], page.rows, text ? `No banned name contains “${text}”.` : 'Nobody is banned.'), paging.buttons(page, null, update)),
		section('Flapping clients', 'They connect and disconnect repeatedly.', h('div.card.list.flapping', table([
			{title: 'Client', kind: 'main', get: (line) => line.client ? [client_link(line.client), place(line)] : h('span.soft', 'several')},
			{title: 'Address', kind: 'soft', get: (line) => line.address}, NODE,
			{title: 'Connects', kind: 'bare', get: (line) => `${count(line.connects, 'time')} in ${duration(line.window_s)}`},
			{title: 'Last disconnect', kind: 'text', get: (line) => explain(plain_reason(line.why))},
			{title: '', kind: 'actions', get: (line) => may('change') && button('Ban', () => ask_to_ban(line, update), 'small')},
		], merge_flapping(flapping), 'No client is flapping.'))),
		flapping.lines.length === MAX_FLAPPING && note('idle', explain(`These are the first ${MAX_FLAPPING}; "vibemqctl flapping" has more.`)));
	});
	function on_search(typed) {
		text = typed;
		paging.reset();
		update();
	}
	return [heading('Bans', 'Bans apply to all nodes.', search('Find a ban', null, on_search),
		may('change') && button('Add a ban', () => ask_to_ban({}, update), 'primary')), root];
}
