/* SPDX-License-Identifier: Apache-2.0 */
/* presence.js - says in plain words whether a client is connected, and otherwise when and why it has left */
import {ask} from './api.js';
import {h} from './dom.js';
import {ago, duration, node_name} from './format.js';
import {note} from './parts.js';
import {explain} from './remedy.js';

/** @typedef {import('./export_settings.js').Line} Line */

/* The broker's reasons are written for the log. */
const REASONS = new Map(Object.entries({
	'end of stream': 'the connection was closed without DISCONNECT',
	'Connection reset by peer': 'the connection was closed without DISCONNECT (TCP reset)',
	'Broken pipe': 'the connection was closed without DISCONNECT (broken pipe)',
	'disconnected by the client': 'the client sent DISCONNECT',
	'keep alive exceeded': 'the client sent nothing within its Keep Alive time',
	'its client connected again': 'another connection with the same client identifier took over',
	'the broker is stopping': 'the broker was shutting down',
}));

/* What has become of a will, by the member "will" of a connection. */
const WILLS = {
	none: 'No last will was published.',
	published: 'Its last will was published.',
	delayed: 'Its last will has not been published yet: the Will Delay Interval is still running.',
	denied: 'Its last will was not published, because the client may not publish to that topic.',
	discarded: 'Its last will was discarded, and not published.',
	moved: 'Its last will was still delayed when the session moved to another node.',
};

/* The times of a session and of its last connection may come from different nodes. */
const TOLERANCE_S = 10;

/** @type {(why: string) => string} */
export const plain_reason = (why) => REASONS.get(why) ?? why;

/** @type {(word: string, line: Line) => string} */
const at_node = (word, {node}) => node ? ` ${word} ${node_name(node)}` : '';

/** @type {(ago_s: number) => string} */
const when = (ago_s) =>
	`${ago(ago_s)} (${new Date(Date.now() - 1000 * ago_s).toLocaleString('en-GB', {dateStyle: 'medium', timeStyle: 'short'})})`;

/** @type {(line: Line) => any[]} */
const because = (line) => [': ', explain(plain_reason(line.why)), '. '];

/**
 * `session` may be missing. `connections` are those at its mount point, the newest first.
 * @type {(session: Line | undefined, connections: Line[]) => HTMLElement | false}
 */
export function presence(session, connections) {
	const mount = (session ?? connections[0])?.mount_point, who = mount ? `The client in ${mount}` : 'This client';
	if (session?.connected)
		return note('good.presence', `${who} has been connected${at_node('to', session)} for ${duration(session.connected_for_s)}.`);
	const end = connections.find((line) => 'lasted_s' in line && !(line.ago_s > session?.away_s + TOLERANCE_S));
	const refusal = connections[0] && !('lasted_s' in connections[0]) && !(connections[0].ago_s > session?.away_s) && connections[0];
	const left = end ? [h('b', `${who} disconnected ${when(end.ago_s)}${at_node('from', end)}`), because(end),
		WILLS[end.will], ' '] :
		session && [h('b', `${who} went offline ${when(session.away_s)}`), `, and its session is kept${at_node('on', session)}. `,
			'The reason is not known: a node remembers only its own recent connections, and forgets them when it stops. ', session.has_will && WILLS.delayed, ' '];
	return Boolean(left || refusal) && note('warn.presence', left, refusal &&
		[h('b', `${left ? 'Its last attempt to connect' : who} was refused ${when(refusal.ago_s)}${at_node('by', refusal)}`), because(refusal)]);
}

/** @type {() => Promise<HTMLElement | false>} A client that seems unknown may have been connected to one of these nodes. */
export async function note_down_nodes() {
	const names = [...new Set((await ask('status')).of('down').map((/** @type {Line} */ line) => node_name(line.peer)))].sort();
	return names.length > 0 && note('warn.down', `${names.join(', ')} ${names.length > 1 ? 'are' : 'is'} down. `,
		'Clients that were connected there have lost their connections, and the records of those connections are not available.');
}
