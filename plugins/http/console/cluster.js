/* SPDX-License-Identifier: Apache-2.0 */
/* cluster.js - the page of the nodes: how each one is, where the copies are, and whether a loss would be survived */
import {ask} from './api.js';
import {history_chart} from './chart.js';
import {h, patch} from './dom.js';
import {by, bytes, count, duration, node_name, number, sentence} from './format.js';
import {bad_verdict, examine, headline, is_held} from './health.js';
import {NODE, errors, facts, pill, section, table} from './parts.js';
import {poll} from './poll.js';
import {explain} from './remedy.js';

const MEMBER_LEVELS = {up: 'good', leaving: 'warn'};

function verdict({health, nodes, peers}, map) {
	const line = map.of('cluster')[0];
	if (health.health !== 'healthy')
		return bad_verdict(health, ...line ? [sentence(line.verdict.split(':')[0])] : []);
	if (line?.survives)
		return headline('good', 'The cluster survives the loss of any one node', 'The sessions and messages of each node have a replica on another node.');
	if (line)
		return headline('warn', 'The cluster may not survive the loss of a node', explain(sentence(line.verdict.replace(/^the cluster may not [^:]*: /, ''))));
	if (nodes.length === 1 && !peers.length)
		return headline('warn', 'This broker is a single node', 'No other node has a replica of its sessions and messages.');
	return headline('warn', 'Failover is not available', ...map.errors.slice(0, 1).map((error) => explain(sentence(error.error))));
}

/* A failover loads the replica of the dead node, and then moves its sessions to the other nodes. */
function failover(name, {nodes, peers}, journals) {
	const codes = peers.filter((peer) => node_name(peer.peer) === name).map((peer) => peer.code);
	const stand_in = nodes.find(({node}) => node !== name && node_name(node) === name);
	const journal = journals.find((one) => one.origin === name && one.state === 'draining'), who = journal?.writer || 'another node';
	const [step, text] = stand_in || codes.includes('stand_in') ?
		[2, `${who} is moving its sessions to the running nodes` + (stand_in ? ` (${count(stand_in.sessions, 'session')} left)` : '')] :
		journal || codes.includes('failing_over') ? [1, `${who} is loading its replica`] :
			codes.includes('failed_over') ? [3, 'complete. The other nodes have its sessions'] : [];
	return step && h('div.failover', h('small', `Failover, step ${step} of 3: ${text}.`), h('progress', {max: 3, value: step, 'aria-label': 'Failover'}));
}

/** @type {(counters: Record<string, any>[]) => any} A node without a journal does not have them. */
function disk(counters) {
	const [free, size] = ['free', 'size'].map((name) => counters.find((line) => line.counter === `vibemq_persist_disk_${name}_bytes`)?.value);
	return size > 0 && h('div.disk', h('small.soft', `Disk ${bytes(free)} free of ${bytes(size)}`),
		h('meter', {max: size, high: .9 * size, value: size - free, 'aria-label': 'Disk'}));
}

function node_card(name, {nodes, peers, history, disks}, member, journals) {
	const progress = failover(name, {nodes, peers}, journals);
	const node = nodes.find((node) => (node.node || '') === name);
	const trouble = peers.find((peer) => (node ? peer.peer : node_name(peer.peer)) === name && peer.state !== 'connected')?.state;
	const level = trouble || !node || is_held(node) ? 'bad' : node.state === 'ready' ? 'good' : 'warn';
	const head = h('header', h('h3.name', name || 'This broker'),
		pill(level, trouble?.replace('dead; another node stands in', 'failing over') || (node && is_held(node) ? 'on hold' : node?.state) || member?.state || 'not responding'));
	if (!node)
		return h('article.card.node', head, progress);
	const own = history.filter((line) => line.node === node.node), last = own.at(-1) || node, limit = node.memory_limit_bytes;
	const links = peers.filter((peer) => peer.node === node.node)
		.filter((peer, _, all) => peer.peer === node_name(peer.peer) || !all.some((other) => other.peer === node_name(peer.peer)));
	return h('article.card.node', head, progress, history_chart(own.map((line) => line.received_per_s + line.sent_per_s), 'accent'),
		facts({Clients: number(node.clients), Received: number(last.received_per_s) + '/s', Sent: number(last.sent_per_s) + '/s'}),
		h('div.spread.soft', h('small', 'Memory ', bytes(node.memory_bytes), limit && ' of ' + bytes(limit)), h('small', 'up for ', duration(node.uptime_s))),
		limit && h('meter', {max: limit, high: .9 * limit, value: node.memory_bytes, 'aria-label': 'Memory'}),
		disk(disks.filter((line) => line.node === node.node)),
		links.length > 0 && h('footer', h('small.soft', 'Links'), links.map((peer) => h('small', {title: peer.state},
			h(peer.state === 'connected' ? 'i.dot.good' : 'i.dot.bad'), node_name(peer.peer),
			peer.unacknowledged > 0 && h('span.soft', ` ${number(peer.unacknowledged)} waiting`)))));
}

function map_sections(map, members) {
	const line = map.of('cluster')[0];
	const journals = map.of('journal').sort(by('origin'));
	const level_of = (name) => MEMBER_LEVELS[members.find((member) => member.member === name)?.state] || 'bad';
	return line && [
		section('Members', `coordinator: ${line.coordinator} · map version ${line.version}`, h('div.card.list.members', table([
			{title: 'Member', kind: 'main', get: (member) => member.member},
			{title: 'State', kind: 'bare', get: (member) => pill(level_of(member.member), member.state)},
			{title: 'Zone', get: (member) => member.zone},
			{title: 'Votes', get: (member) => member.votes ? 'yes' : 'no'},
			{title: 'Storage', get: (member) => member.disk ? 'disk' : 'memory'},
		], members, 'The cluster has no members yet.'))),
		section('Replicas', 'A journal stores the sessions and messages of one node.', h('div.card.list.journals', table([
			{title: 'Journal of', kind: 'main', get: (journal) => h('span', {title: journal.journal}, journal.origin)},
			{title: 'State', kind: 'bare', get: (journal) => pill(journal.state === 'active' ? 'good' : 'warn', journal.state)},
			{title: 'Written by', get: (journal) => journal.writer},
			{title: 'Replicas on', kind: 'text', get: (journal) =>
				(journal.copies || '').split(' ').filter(Boolean).map((name) => h('span.copy', h('i.dot.' + level_of(name)), name))},
			{title: 'Epoch', kind: 'number', get: (journal) => String(journal.epoch)},
		], journals, 'There are no journals yet.')))];
}

const expiry = (s) => s != null && (s < 0 ? pill('bad', 'expired') : 'expires in ' + duration(s));

const listeners = (lines) => section('Listeners', null, h('div.card.list', table([
	{title: 'Address', kind: 'main', get: (line) => line.listener}, NODE,
	{title: 'Certificate', get: (line) => expiry(line.certificate_expires_s)},
	{title: 'Client CA', get: (line) => expiry(line.client_ca_expires_s)},
	{title: 'Revocation list', get: (line) => expiry(line.crl_expires_s)},
	{title: 'Connections', kind: 'number', get: (line) => number(line.connections)},
], lines, 'There are no listeners.')));

export function show(_, signal) {
	const root = h('div.loads');
	poll(signal, 3000, async () => {
		const [found, map, counters] = await Promise.all([examine(), ask('cluster'), ask('counters', {counter: 'vibemq_persist_disk_*_bytes'})]);
		const state = {...found, disks: counters.of('counter')};
		const members = map.of('member').sort(by('member'));
		const names = [...new Set([...state.nodes.map((node) => node.node || ''), ...state.peers.map((peer) => peer.peer),
			...members.map((member) => member.member)].map(node_name))].sort((a, b) => a.localeCompare(b, 'en', {numeric: true}));
		patch(root, verdict(state, map), errors(state.status),
			section('Nodes', null,
				h('div.nodes', names.map((name) => node_card(name, state, members.find((member) => member.member === name), map.of('journal'))))),
			map_sections(map, members), listeners(state.listeners.filter(({node}) => node === node_name(node))));
	});
	return root;
}
