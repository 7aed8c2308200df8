/* SPDX-License-Identifier: Apache-2.0 */
/* health.js - the broker's verdict, and lesser things that need attention */
import {ask, has, link} from './api.js';
import {merge_flapping} from './bans.js';
import {h} from './dom.js';
import {by, bytes, count, duration, group_by, node_name, sentence, sum} from './format.js';
import {sign} from './icons.js';
import {pill} from './parts.js';
import {explain, explain_remedy, explain_report, page_link, title_of} from './remedy.js';

const CERTIFICATE_WARNING_S = 14 * 86400;
const PAGES = {queue_stuck: 'queues', queue_filling: 'queues', messages_late: 'queues', messages_lost: 'queues', dead_letters: 'letters',
	dead_letters_expire: 'letters', export: 'exports', auth_service: 'users', no_role: 'users'};

/* These warnings never begin with a name, so they can be capitalised. */
const OWN_SENTENCES = ['disk_low', 'failover_lost'];

export const is_held = (node) => Boolean(node.hold) && node.hold !== 'none';

export const level_of_health = (line) => ({degraded: 'warn', 'not serving': 'bad'})[line.health] || 'good';

export const headline = (level, title, ...texts) =>
	h('header.verdict', sign(level), h('div', h('h1', title), texts.map((text) => h('p.soft', text))));

/* The reason is not capitalised, as it may begin with a name. If the remedy names no page, that of the cause follows. */
function explain_problem({cause, reason, remedy}) {
	const advice = explain_remedy(remedy, reason), page = PAGES[cause] || 'cluster';
	return [h('b', explain_report(reason), '. '), advice,
		!advice.querySelector('a') && !location.hash.startsWith(link(page)) && [' ', page_link(page, null, title_of(page) + '\u00a0→')]];
}

export const bad_verdict = (health, ...texts) => headline(level_of_health(health), sentence(health.health).slice(0, -1),
	explain_problem(health), ...texts);

function check_memory(add, nodes) {
	for (const node of nodes)
		if (node.memory_bytes > .9 * node.memory_limit_bytes)
			add('warn', node.node, `uses ${bytes(node.memory_bytes)} of ${bytes(node.memory_limit_bytes)} of memory`, 'cluster');
}

const REPORTER = /^(\S+) reports: /;

/* One line for each problem, the worst first. In an outage of the user database or service, each node names another client that waits. */
function merge_reports(health) {
	const get_key = ({cause, reason = '', remedy}) => `${cause} ${remedy} ${cause === 'auth_service' ? '' : reason.replace(REPORTER, '')}`;
	return group_by([...health.of('health'), ...health.of('problem')], get_key).map((lines) => {
		const nodes = [...new Set(lines.map(({reason}) => reason?.match(REPORTER)?.[1]).filter(Boolean))].sort();
		return nodes.length > 1 ? {...lines[0], reason: lines[0].reason.replace(REPORTER, () => nodes.join(', ') + ' report: ')} : lines[0];
	});
}

/* The state of each user database or service, from the answer of "auth-status". */
export const service_states = (answer) => group_by(answer.of('auth_service'), (line) => line.service + line.host).map((lines) => {
	const failing = lines.filter((line) => line.failing), nodes = [...new Set(failing.map(({node}) => node_name(node)))].sort().join(', ');
	const failed = lines.find((line) => line.last_request_failed);
	return h('span.service', `Users come from ${lines[0].service} at `, h('span.name', lines[0].host), ' ',
		failing.length ? pill('bad', 'failing' + (nodes && ' on ' + nodes)) :
		failed ? [pill('warn', 'the last request failed'), ' ', h('small', failed.last_error)] : [pill('good', 'no failure now'), ' ',
			h('small', 'This only means that it works now, as far as logins show. ', page_link('history', {kind: 'health'}, 'Earlier outages\u00a0→'))]);
});

function find_problems({status, nodes, listeners, bridges, flapping, dropped}, health) {
	const problems = [];
	const add = (level, node, text, page) => problems.push({level, node: node_name(node), text, page});
	for (const line of merge_reports(health).slice(1))
		add(level_of_health(line), '', explain_problem(line));
	for (const line of health.of('warning'))
		if (line.code && !health.lines.some(({reason}) => reason && line.warning.startsWith(reason)))
			add('warn', '', explain(line.setting || OWN_SENTENCES.includes(line.code) ? sentence(line.warning) : line.warning));
	for (const error of status.errors)
		add('bad', error.node, [explain(error.error), ' ', page_link('cluster', null, 'Cluster\u00a0→')]);
	check_memory(add, nodes);
	for (const {node, listener, first_expires_s: s, crl_expires_s, client_ca_expires_s} of listeners) {
		const what = s === crl_expires_s ? 'the crl' : s === client_ca_expires_s ? 'client_ca' : 'a certificate';
		if (s >= 0 && s < CERTIFICATE_WARNING_S)
			add('warn', node, `${what} of ${listener} expires in ${duration(s)}`, 'cluster');
	}
	for (const bridge of bridges.filter((bridge) => bridge_level(bridge) === 'bad'))
		add('bad', bridge.node, `the bridge ${bridge.bridge} is not connected`, 'bridges');
	if (flapping.length)
		add('warn', '', flapping.length > 1 ? `${flapping.length} clients are flapping.` :
			`${flapping[0].client ?? flapping[0].address} is flapping: it reconnects repeatedly.`, 'bans');
	if (dropped)
		add('warn', '', count(dropped, 'message') + ' dropped in the last five minutes');
	return problems;
}

export function bridge_level(bridge) {
	return bridge.state === 'connected' ? 'good' : bridge.state === 'elsewhere' ? 'idle' : 'bad';
}

/**
 * The broker counts its exports as clients, but the page Clients lists them apart. A node that drains leaves them out of `clients` itself.
 * @type {(node: Record<string, any>, sessions: Record<string, any>[]) => Record<string, any>}
 */
function without_exports(node, sessions) {
	const own = sessions.filter((line) => line.node === node.node && line.mount_point === '$inside');
	const less = (key, n) => ({[key]: Math.max(0, node[key] - n)}), exports = node.state === 'draining' ? 0 : sum(own, 'connected');
	return {...node, exports, ...less('clients', exports), ...less('sessions', own.length), ...less('subscriptions', sum(own, 'subscriptions'))};
}

export async function examine() {
	const [health, status, history, peers, listeners, bridges, flapping, exports] = await Promise.all([
		...['health', 'status', 'history', 'peers', 'listeners', 'bridges', 'flapping'].map((command) => ask(command)),
		has('exports') ? ask('clients', {client: '$export/*'}) : null]);
	const nodes = status.of('status').sort(by('node')).map((node) => without_exports(node, exports?.of('client') ?? []));
	const state = {status, nodes, history: history.of('history'), peers: peers.of('peer').sort(by('peer')),
		listeners: listeners.of('listener').sort(by('node')), bridges: bridges.of('bridge'), flapping: merge_flapping(flapping),
		dropped: sum(history.of('history'), 'dropped')};
	return {...state, health: merge_reports(health)[0], problems: find_problems(state, health)};
}
