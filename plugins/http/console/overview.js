/* SPDX-License-Identifier: Apache-2.0 */
/* overview.js - the first page: whether all is well, how busy the broker is, and where messages wait or are lost */
import {ask, link} from './api.js';
import {add_up, history_chart} from './chart.js';
import {h, patch} from './dom.js';
import {ago, count, duration, node_name, number, sum} from './format.js';
import {bad_verdict, examine, headline, service_states} from './health.js';
import {first_expiry} from './letters.js';
import {NODE, client_link, section, table} from './parts.js';
import {poll} from './poll.js';
import {queue_link, queue_state} from './queues.js';
import {explain} from './remedy.js';

/* More owners of dead letters are only counted. */
const MAX_OWNERS = 3;

function waiting_letters(all) {
	const owners = [...new Set(all.map((line) => line.of))].sort();
	const row = (lines, whose, of) => h('a.note.warn', {href: link('letters', {of})},
		count(sum(lines, 'letters'), 'dead letter') + ' of ', h('b.name', whose), sum(lines, 'letters') === 1 ? ' waits. ' : ' wait. ', first_expiry(lines));
	return owners.length > MAX_OWNERS ? [row(all, owners.length + ' exports and shared subscriptions')] :
		owners.map((of) => row(all.filter((line) => line.of === of), of, of));
}

/* So many clients are listed for each of publishing, subscribing and logging in. */
const MAX_DENIED = 5;

const why_denied = ({action, client, user, topic}) => link('why', {topic, [action === 'publish' ? 'from' : 'to']: client, user});

function recent_denials(answer) {
	const [messages, subscriptions] = ['messages', 'subscriptions'].map((key) => sum(answer.of('denials'), key));
	const lines = answer.of('denied').sort((a, b) => b.denials - a.denials);
	return messages + subscriptions === 0 ? [] : [h('div.card.list.denials',
		h('p.note.warn', h('b', [messages && count(messages, 'message'), subscriptions && count(subscriptions, 'subscription')].filter(Boolean).join(' and '),
			' denied'), ' in the last five minutes.', messages > 0 && ' A denied message is discarded, and MQTT 3 clients are not notified.'),
		table([
			{title: 'Client', kind: 'main', get: (line) => client_link(line.client)},
			{title: 'User', kind: 'text', get: (line) => line.user},
			{title: 'Mount point', kind: 'soft', get: (line) => line.mount_point}, NODE,
			{title: 'Denied', kind: 'bare', get: (line) => count(line.denials, line.action === 'publish' ? 'message' : 'subscription')},
			{title: 'Last topic', kind: 'text.code.bare', get: (line) => line.topic},
			{title: 'When', kind: 'soft.bare', get: (line) => ago(line.ago_s)},
			{title: '', kind: 'bare.number', get: (line) => h('a.link', {href: why_denied(line)}, 'Delivery check')},
		], ['publish', 'subscribe'].flatMap((action) => lines.filter((line) => line.action === action).slice(0, MAX_DENIED))))];
}

function refused_logins(answer) {
	const n = sum(answer.of('denials'), 'logins');
	return n === 0 ? [] : [h('div.card.list.denials.logins',
		h('p.note.warn', h('b', count(n, 'login'), ' refused'), ' in the last five minutes. ',
			h('a.link', {href: link('clients', {state: 'refused'})}, 'All refusals\u00a0→')),
		table([
			{title: 'Client', kind: 'main', get: (line) => client_link(line.client)},
			{title: 'User', kind: 'text', get: (line) => line.user},
			{title: 'Mount point', kind: 'soft', get: (line) => line.mount_point}, NODE,
			{title: 'Refused', kind: 'bare', get: (line) => count(line.refusals, 'time')},
			{title: 'Reason', kind: 'text', get: (line) => explain(line.why)},
			{title: 'When', kind: 'soft.bare', get: (line) => ago(line.ago_s)},
		], answer.of('refused_login').sort((a, b) => b.refusals - a.refusals).slice(0, MAX_DENIED)))];
}

/** @type {(map: any, has_down_node: boolean) => string[]} While a node is down, the health status names it. This adds what follows from that. */
const lost_failover = (map, has_down_node) => map.of('cluster')[0]?.survives === false && has_down_node ?
	['There is no failover for now: the cluster may not survive the loss of another node.'] : [];

function verdict({health, status, nodes, problems}, map, notes) {
	const n = problems.length + notes.length, n_nodes = nodes.filter(({node}) => node === node_name(node)).length;
	const summary = [n_nodes > 1 && count(n_nodes, 'node'), count(sum(nodes, 'clients'), 'client'),
		count(sum(nodes, 'subscriptions'), 'subscription'),
		'version ' + [...new Set(nodes.map((node) => node.version))].join(', ')].filter(Boolean).join(' · ');
	return [
		health.health !== 'healthy' ? bad_verdict(health, ...lost_failover(map, status.of('down').length > 0), summary) : n === 0 ? headline('good', 'All is well', summary) :
			headline('warn', `Healthy, but ${n === 1 ? 'one thing needs' : n + ' things need'} attention`, summary),
		h('div.problems', problems.map(({level, node, text, page}) =>
			h((page ? 'a' : 'p') + '.note.' + level, {href: page && link(page)}, node && h('b', node + ' '), text)), notes)];
}

function figures({nodes, history, dropped}) {
	const figure = (title, key, value, unit, colour, less = 0) => {
		const totals = add_up(history, key).map((n) => Math.max(0, n - less));
		return h('div.card.figure', h('span.soft', title), h('strong', number(value ?? totals.at(-1) ?? 0)), h('small.soft', unit),
			history_chart(totals, colour));
	};
	return h('div.figures',
		figure('Messages received', 'received_per_s', null, 'per second', 'accent'),
		figure('Messages sent', 'sent_per_s', null, 'per second', 'good'),
		figure('Messages dropped', 'dropped', dropped, 'in five minutes', dropped ? 'bad' : 'idle'),
		figure('Clients', 'clients', sum(nodes, 'clients'), 'of ' + count(sum(nodes, 'sessions'), 'session'), 'accent', sum(nodes, 'exports')));
}

async function queues() {
	return table([
		{title: 'Queue', kind: 'main', get: queue_link}, NODE,
		{title: 'State', kind: 'soft', get: queue_state},
		{title: 'Oldest', kind: 'number', get: (line) => duration(line.oldest_s)},
		{title: 'Messages', kind: 'number', get: (line) => number(line.messages + line.in_flight)},
	], (await ask('queues', {by: 'messages', count: 8})).of('queue'), 'No messages waiting.');
}

async function drops() {
	const reasons = new Map();
	for (const line of (await ask('counters', {counter: '*_dropped_*'})).of('counter'))
		reasons.set(line.help, (reasons.get(line.help) || 0) + line.value);
	return table([
		{title: 'Reason', kind: 'main.plain', get: ([help]) => explain(help.replace(/^(QoS 0 )?[Mm]essages (dropped )?(because )?/, ''))},
		{title: 'Messages', kind: 'number', get: ([, n]) => number(n)},
	], [...reasons].filter(([, n]) => n).sort((a, b) => b[1] - a[1]), 'No messages were dropped because of a limit. The History page lists those that were lost when a session ended.');
}

async function backup_and_services() {
	const [counters, services] = await Promise.all([ask('counters', {counter: 'vibemq_last_backup_timestamp_seconds'}), ask('auth-status')]);
	const at_s = Math.max(0, ...counters.of('counter').map((line) => line.value));
	const time = new Date(at_s * 1000).toLocaleString('en-GB', {dateStyle: 'medium', timeStyle: 'short'});
	return [h('span.backup', 'Last backup: ', at_s ? `${time} (${ago(Date.now() / 1000 - at_s)})` : 'none is known'), service_states(services)];
}

export function show(_, signal) {
	const top = h('div.loads'), waiting = h('div.card.list.queues'), lost = h('div.card.list.drops'), services = h('div.services.soft');
	poll(signal, 5000, async () => {
		const [state, map, letters, denials] = await Promise.all([examine(), ask('cluster'), ask('dead-letters'), ask('denials')]);
		const notes = [...waiting_letters(letters.of('dead_letters')), ...refused_logins(denials), ...recent_denials(denials)];
		patch(top, verdict(state, map, notes), figures(state));
	});
	poll(signal, 10000, async () => patch(waiting, await queues()));
	poll(signal, 10000, async () => patch(lost, await drops()));
	poll(signal, 5000, async () => patch(services, await backup_and_services()));
	return [top, services, h('div.halves', section('Longest queues', null, waiting), section('Dropped messages', 'since the broker started', lost))];
}
