/* SPDX-License-Identifier: Apache-2.0 */
/* bridges.js - the page of the bridges to other brokers */
import {ask} from './api.js';
import {h, patch} from './dom.js';
import {ago, by, duration, number} from './format.js';
import {bridge_level} from './health.js';
import {errors, facts, heading, note, pill} from './parts.js';
import {poll} from './poll.js';
import {page_link} from './remedy.js';

/* In a cluster each node has a line for the bridge, and one of them runs it. */
function card(lines) {
	const line = lines.find((line) => bridge_level(line) !== 'idle') || lines[0], level = bridge_level(line);
	const letters = lines.reduce((n, line) => n + (line.dead_letters ?? 0), 0);
	return h('article.card.stack',
		h('header.spread', h('h2.name', line.bridge), pill(level, line.for_s == null ? line.state : `${line.state} for ${duration(line.for_s)}`)),
		facts({Address: line.address, 'Runs on': level !== 'idle' && line.node, Sent: line.sent != null && number(line.sent),
			Received: line.received != null && number(line.received),
			Backlog: line.backlog != null && number(line.backlog), Oldest: line.backlog > 0 && line.oldest_s != null && duration(line.oldest_s),
			Dropped: line.dropped != null && number(line.dropped),
			'Dead letters': letters > 0 && page_link('letters', {of: 'bridge.' + line.bridge}, number(letters)),
			'Refused subscriptions': line.refused_filters > 0 && pill('warn', number(line.refused_filters)),
			'Retained messages': line.retained_synced != null && (line.retained_synced ? 'in sync' : 'not synchronized yet')}),
		line.last_error && note(level === 'bad' ? 'bad' : 'idle', h('b', `Last error, ${ago(line.error_ago_s)}: `), line.last_error));
}

export function show(_, signal) {
	const root = h('div.stack.loads');
	poll(signal, 3000, async () => {
		const answer = await ask('bridges'), lines = answer.of('bridge').sort(by('bridge'));
		patch(root, errors(answer), [...new Set(lines.map((line) => line.bridge))].map((name) => card(lines.filter((line) => line.bridge === name))),
			!lines.length && note('idle', 'There are no bridges. They are set up in the configuration; see vibemq-bridge(7).'));
	});
	return [heading('Bridges', 'Connections to other brokers.'), root];
}
