/* SPDX-License-Identifier: Apache-2.0 */
/* health.js - what needs attention, as the answers of all nodes tell it */
import {ask} from './api.js';
import {by, bytes, count, duration, sum} from './format.js';

const CERTIFICATE_WARNING_S = 14 * 86400;

export const is_held = (node) => Boolean(node.hold) && node.hold !== 'none';

function check_nodes(add, nodes) {
	for (const node of nodes) {
		if (node.state !== 'ready')
			add('warn', node.node, node.state, 'cluster');
		if (node.memory_bytes > .9 * node.memory_limit_bytes)
			add('warn', node.node, `uses ${bytes(node.memory_bytes)} of ${bytes(node.memory_limit_bytes)} of memory`, 'cluster');
	}
	for (const [key, files] of [['password_files', 'password files'], ['acl_files', 'ACL files']])
		if (new Set(nodes.map((node) => node[key]).filter(Boolean)).size > 1)
			add('warn', '', `The nodes have different ${files}, so a client’s rights depend on its node.`, 'cluster');
}

/* Several nodes may see the same. */
function check_peers(add, peers) {
	const seen_by = new Map();
	for (const peer of peers.filter((peer) => peer.state !== 'connected')) {
		const text = peer.peer + ' is ' + peer.state;
		seen_by.set(text, [...seen_by.get(text) || [], peer.node]);
	}
	for (const [text, nodes] of seen_by)
		add('bad', '', `${text}. Seen by ${nodes.sort().join(' and ')}.`, 'cluster');
}

function find_problems({status, nodes, peers, listeners, bridges, flapping, dropped}) {
	const problems = [];
	const add = (level, node, text, page) => problems.push({level, node, text, page});
	for (const error of status.errors)
		add('bad', error.node, error.error, 'cluster');
	check_nodes(add, nodes);
	check_peers(add, peers);
	for (const {node, listener, certificate_expires_s: s} of listeners)
		if (s < CERTIFICATE_WARNING_S)
			add(s < 0 ? 'bad' : 'warn', node, `the certificate of ${listener} ${s < 0 ? 'has expired' : 'expires in ' + duration(s)}`, 'cluster');
	for (const bridge of bridges.filter((bridge) => bridge_level(bridge) === 'bad'))
		add('bad', bridge.node, `the bridge ${bridge.bridge} is not connected`, 'bridges');
	if (flapping.length)
		add('warn', '', flapping.length > 1 ? `${flapping.length} clients reconnect again and again.` :
			`${flapping[0].client ?? flapping[0].address} reconnects again and again.`, 'bans');
	if (dropped)
		add('warn', '', count(dropped, 'message') + ' dropped in the last five minutes');
	return problems;
}

export function bridge_level(bridge) {
	return bridge.state === 'connected' ? 'good' : bridge.state === 'elsewhere' ? 'idle' : 'bad';
}

export async function examine() {
	const [status, history, peers, listeners, bridges, flapping] =
		await Promise.all(['status', 'history', 'peers', 'listeners', 'bridges', 'flapping'].map((command) => ask(command)));
	const state = {status, nodes: status.of('status').sort(by('node')), history: history.of('history'), peers: peers.of('peer').sort(by('peer')),
		listeners: listeners.of('listener').sort(by('node')), bridges: bridges.of('bridge'), flapping: flapping.of('flapping'),
		dropped: sum(history.of('history'), 'dropped')};
	return {...state, problems: find_problems(state)};
}
