/* SPDX-License-Identifier: Apache-2.0 */
/* client.js - the page of one client, which can be disconnected or banned there */
import {ask, change, has, link, may} from './api.js';
import {ask_to_ban, ban_note, find_bans} from './bans.js';
import {ask_first} from './dialogs.js';
import {h, patch} from './dom.js';
import {ago, bytes, count, duration, node_name, number} from './format.js';
import {NODE, button, errors, facts, field, heading, note, pill, section, table} from './parts.js';
import {poll} from './poll.js';
import {note_down_nodes, plain_reason, presence} from './presence.js';
import {explain} from './remedy.js';

/* A client may have any number of subscriptions. */
const MAX_LINES = 500;

/* Bans are looked up for the users and addresses of so many sessions and connections. */
const MAX_SEEN = 6;

/* Such a name stands for a client that was refused before it could send its identifier. */
const REFUSED_IN_HANDSHAKE = /^\((certificate|key|no certificate|handshake)\) /;

/* Why the broker does not read from a client. */
const PAUSES = {journal: 'the disk or a replica is slow', worker: 'another thread is behind', queue_memory: 'queues wait for the disk',
	peer: 'another node is slow or offline', link: 'the link to another node is slow', plugin: 'a plugin is behind', rate: 'it exceeds its rate limit',
	gate: 'a large message waits for room', rights: 'has not decided yet', unread: 'it does not read the broker’s responses',
	disk_full: 'its message waits for room on the disk',
	memory: 'a large packet waits for memory', connack: 'CONNACK waits for the journal', held: 'its acknowledgements wait for the journal',
	suback: 'other nodes do not know its subscription yet', turn: 'other clients are served first'};

function ask_to_kick({client, mount_point}, then) {
	ask_first({title: `Disconnect ${client}?`, text: 'It can reconnect. To prevent that, ban it.', action: 'Disconnect', is_harmful: true, then,
		fields: field('End its session, too: its subscriptions and queued messages are lost', 'end_session', {type: 'checkbox', value: 'true'}),
		run: (values) => change('kick', {client, mount_point, ...values}),
		done: (answer) => answer.of('kicked').length ? `${client} was disconnected.` : `${client} was already offline.`});
}

function ask_to_end({client, mount_point}, then) {
	ask_first({title: `End the session of ${client}?`, text: 'Its subscriptions and queued messages are lost.', action: 'End session',
		is_harmful: true, then, run: () => change('kick', {client, mount_point, end_session: true}), done: () => `${client} no longer has a session.`});
}

const kick_button = (one, mount_point, then) => may('change') && button(
	(one.connected ? 'Disconnect' : 'End session') + (mount_point ? ' in ' + mount_point : ''),
	() => (one.connected ? ask_to_kick : ask_to_end)({client: one.client, mount_point}, then));

const describe = (one) => h('div.card', facts({
	State: one.connected ? pill('good', 'connected for ' + duration(one.connected_for_s)) : pill('idle', 'offline for ' + duration(one.away_s)),
	User: one.user, Node: node_name(one.node), Address: one.address, Listener: one.listener, 'Mount point': one.mount_point, MQTT: one.protocol,
	Certificate: one.certificate_subject, 'Issued by': one.certificate_issuer,
	'Certificate ends': one.certificate_expires_s < 0 ? pill('bad', 'expired ' + ago(-one.certificate_expires_s)) :
		one.certificate_expires_s >= 0 && 'in ' + duration(one.certificate_expires_s),
	'Keep Alive': one.keep_alive_s === 0 ? 'off' : one.keep_alive_s && one.keep_alive_s + ' s',
	'Messages in': one.connected && number(one.received) + (one.payload_in_bytes ? ` (${bytes(one.payload_in_bytes)})` : ''),
	'Messages out': one.connected && number(one.sent) + (one.payload_out_bytes ? ` (${bytes(one.payload_out_bytes)})` : ''),
	Queued: number(one.queued) + (one.queued_max ? ' of ' + number(one.queued_max) : '') + (one.queue_bytes ? ` (${bytes(one.queue_bytes)})` : ''),
	'In flight': number(one.in_flight) + (one.in_flight_max ? ' of ' + number(one.in_flight_max) : ''),
	Dropped: number(one.dropped),
	'Publishes refused': one.refused > 0 && `${number(one.refused)}, last on ${one.refused_topic}: ${one.refused_why}`,
	Session: one.expires_after_s === 0 ? 'ends with the connection' : one.expires_after_s ? 'kept for ' + duration(one.expires_after_s) : 'never expires',
	'Survives a restart': one.survives_restart ? 'yes' : 'no', 'Last will': one.connected && (one.has_will ? 'set' : 'not set'),
	Problem: one.reads === false ? pill('warn', 'not reading from its connection') : one.throttled && pill('warn', 'throttled'),
	'Paused by': one.paused_by && [h('code', one.paused_by), ' ',
		h('span.soft', (one.paused_by === 'rights' ? `${one.service ?? 'the HTTP service'} ` : '') + PAUSES[one.paused_by])],
}));

const list = (title, lines, columns) => lines.length > 0 && section(title, null, h('div.card.list', table(columns, lines)));

const lists = (answer) => [
	list('Subscriptions', answer.of('subscription'), [
		{title: 'Topic filter', kind: 'main.code', get: (line) => line.filter},
		{title: 'Options', kind: 'soft', get: (line) =>
			[line.no_local && 'No Local', line.retain_as_published && 'Retain As Published', line.id && 'identifier ' + line.id].filter(Boolean).join(', ')},
		{title: 'QoS', kind: 'number', get: (line) => String(line.qos)}]),
	list('Recently dropped messages', answer.of('dropped'), [
		{title: 'Topic', kind: 'main.code', get: (line) => line.topic},
		{title: 'Reason', kind: 'text', get: (line) => explain(line.why)},
		{title: 'When', kind: 'soft.bare', get: (line) => ago(line.ago_s)}]),
	list('Earlier connections', answer.of('connection').sort((a, b) => a.ago_s - b.ago_s), [
		{title: 'Disconnect reason', kind: 'main.plain', get: (line) => explain(plain_reason(line.why))}, NODE,
		{title: 'Last will', kind: 'soft', get: (line) => line.will !== 'none' && line.will},
		{title: 'Address', kind: 'soft', get: (line) => line.address},
		{title: 'User', kind: 'text', get: (line) => line.user},
		{title: 'Mount point', kind: 'soft', get: (line) => line.mount_point},
		{title: 'Duration', get: (line) => line.lasted_s == null ? 'refused' : duration(line.lasted_s)},
		{title: 'When', kind: 'soft.bare', get: (line) => ago(line.ago_s)}])];

const MAX_RECEIPTS = 20;
const OUTCOME_TONES = {acknowledged: 'good', sent: 'idle', withdrawn: 'idle'};

/* The answer is empty without the plugin receipts. Each worker of each node lists its own, the newest first. */
const receipts = (answer) => list('Latest receipts', answer.of('receipt').sort((a, b) => a.ago_s - b.ago_s).slice(0, MAX_RECEIPTS), [
	{title: 'Topic', kind: 'main.code', get: (line) => line.topic},
	{title: 'Outcome', kind: 'text', get: (line) => pill(OUTCOME_TONES[line.outcome] ?? 'warn', line.outcome.replace('_', ' '))},
	{title: 'Identifier', kind: 'soft', get: (line) => line.id},
	{title: 'Reason', kind: 'text', get: (line) => line.why && explain(line.why)},
	{title: 'When', kind: 'soft.bare', get: (line) => ago(line.ago_s)}]);

export function show({id = ''}, signal) {
	const root = h('div.loads');
	const update = poll(signal, 3000, async () => {
		const [answer, latest] = await Promise.all([ask('client', {client: id, limit: MAX_LINES}),
			ask('receipts', {client: id, values: may('payloads')})]);
		const sessions = answer.of('client'), one = sessions[0];
		const connections = answer.of('connection').sort((a, b) => a.ago_s - b.ago_s);
		const at = (line) => connections.filter(({mount_point}) => mount_point === line?.mount_point);
		const seen = [...sessions, ...connections.filter((line) => at(line)[0] === line)].slice(0, MAX_SEEN);
		const [bans, down] = one && sessions.every((line) => line.connected) ? [[]] : await Promise.all([find_bans(id, seen), note_down_nodes()]);
		patch(root, heading(h('span.name', id), null,
			h('a.button', {href: link('trace', {client: id})}, 'Trace'), h('a.button', {href: link('why', {to: id})}, 'Delivery check'),
			sessions.some((line) => line.queued) && h('a.button', {href: link('queues', {text: id})}, 'Queue'),
			sessions.length === 1 && kick_button(one, undefined, update),
			may('change') && has('ban') && !bans.some((ban) => ban.kind === 'client' && ban.mount_point == null) &&
				(sessions.length > 0 || !REFUSED_IN_HANDSHAKE.test(id)) &&
				button('Ban', () => ask_to_ban({client: id, user: one?.user, address: one?.address,
					mount_point: sessions.length === 1 && one.mount_point}, update))),
		one ? sessions.map((line) => presence(line, at(line))) : presence(undefined, at(connections[0])),
		bans.map((ban) => ban_note(ban, update)), answer.errors.length ? errors(answer) : down,
		sessions.map((line) => [describe(line), sessions.length > 1 && h('p', kick_button(line, line.mount_point ?? '', update))]),
		!one && !answer.errors.length && note('idle', 'This client is not connected, and has no session.'), lists(answer), receipts(latest),
		answer.lines.length === MAX_LINES && note('idle', `Only the first of ${count(one?.subscriptions, 'subscription')} are shown.`));
	});
	return [h('a.back', {href: link('clients')}, '← Clients'), root];
}
