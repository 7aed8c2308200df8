/* SPDX-License-Identifier: Apache-2.0 */
/* clients.js - the page that searches, sorts and pages through all clients */
import {ask, has, link} from './api.js';
import {h, patch} from './dom.js';
import {export_link, export_names} from './export_settings.js';
import {ago, count, duration, number, sum} from './format.js';
import {Paging} from './paging.js';
import {NODE, client_link, errors, heading, search, section, select, table} from './parts.js';
import {poll} from './poll.js';
import {note_down_nodes, plain_reason} from './presence.js';
import {explain} from './remedy.js';

const amount = (key) => (line) => line[key] > 0 && number(line[key]);

/* By the names that the command find has for them. */
const COLUMNS = {
	client: {title: 'Client', kind: 'main', get: (line) =>
		[h(line.connected ? 'i.dot.good' : 'i.dot.idle'), line.client ? client_link(line.client) : h('i.soft', 'no identifier'),
			line.mount_point && h('small.soft', ' in ' + line.mount_point)]},
	user: {title: 'User', kind: 'text', get: (line) => line.user},
	address: {title: 'Address', kind: 'soft', get: (line) => line.address},
	node: NODE,
	connected: {title: 'Connected', kind: 'soft.bare', get: (line) => line.connected ? duration(line.connected_for_s) :
		line.recent === 'refused' ? 'refused ' + ago(line.away_s) : 'offline for ' + duration(line.away_s)},
	subscriptions: {title: 'Subscriptions', kind: 'number', get: amount('subscriptions')},
	received: {title: 'In', kind: 'number', get: amount('received')},
	sent: {title: 'Out', kind: 'number', get: amount('sent')},
	queued: {title: 'Queued', kind: 'number', get: amount('queued')},
	dropped: {title: 'Dropped', kind: 'number', get: amount('dropped')},
};

function refusals(answer) {
	const lines = answer.of('refused').sort((a, b) => a.ago_s - b.ago_s);
	return section('Refused', explain(answer.of('warning')[0]?.warning), errors(answer), h('div.card.list.refused', table([
		{title: 'Client', kind: 'main', get: (line) => line.client ? client_link(line.client) : h('i.soft', 'no identifier')},
		COLUMNS.user, COLUMNS.address, NODE,
		{title: 'Reason', kind: 'text', get: (line) => explain(plain_reason(line.why))},
		{title: 'When', kind: 'soft.bare', get: (line) => ago(line.ago_s)},
	], lines, 'No matching client was refused recently.')));
}

/** @type {(rows: any[]) => any[]} Several nodes and workers may remember a client. Its session counts, or else the latest line. */
const without_repeats = (rows) => rows.filter((row, i) => !row.recent || !rows.some((other, k) => other.client === row.client &&
	other.mount_point === row.mount_point && (!other.recent || (other.away_s - row.away_s || k - i) < 0)));

/** @type {(names: string[]) => any} */
const draw_exports = (names) => names.length > 0 && section('Exports', 'They run inside the broker.',
	h('div.card.list.exported', table([{title: 'Export', kind: 'main', get: export_link}], names)));

export function show({text, state, by, reverse}, signal) {
	const view = {text, state, by: Object.hasOwn(COLUMNS, by) ? by : 'client', reverse: reverse === 'true'};
	const paging = new Paging(50), list = h('div.card.list'), total = h('span'), trouble = h('div'), refused = h('div'), exports = h('div');

	function choose(changes) {
		Object.assign(view, changes);
		if (!signal.aborted)
			history.replaceState(null, '', link('clients', view));
		order.value = view.by;
		paging.reset();
		update();
	}
	const sortable = ([name, column]) => ({...column, head: h('button.sort',
		{onclick: () => choose({by: name, reverse: view.by === name && !view.reverse})}, column.title,
		view.by === name && h('b', (column.kind === 'number') === view.reverse ? ' ↑' : ' ↓'))});
	/* A column that is empty on this page has no head to click. */
	const order = select({'aria-label': 'Order', onchange: () => choose({by: order.value, reverse: false})},
		Object.fromEntries(Object.entries(COLUMNS).map(([name, column]) => [name, 'By ' + column.title.toLowerCase()])), view.by);

	const update = poll(signal, 5000, async () => {
		const asked = {...view, after: paging.after, count: paging.count};
		const only_refused = asked.state === 'refused';
		const found = (only_refused || (asked.text && (asked.state ?? 'any') === 'any')) && await ask('refused', {text: asked.text});
		patch(refused, (only_refused || (found && found.of('refused').length > 0)) ? refusals(found) : null);
		list.hidden = trouble.hidden = order.hidden = exports.hidden = only_refused;
		if (only_refused)
			return patch(total, count(found.of('refused').length, 'refusal'));
		const [answer, shown, down] = await Promise.all([ask('find', {...asked, no_exports: has('exports'), recent: Boolean(asked.text)}),
			ask('export-show'), Boolean(asked.text) && note_down_nodes()]);
		const page = paging.merge(answer.of('client'), answer.of('page'), asked.reverse);
		const rows = without_repeats(page.rows), n = sum(answer.of('page'), 'total') - page.rows.length + rows.length;
		patch(total, count(n, 'client'), asked.text ? ' found' : '');
		patch(trouble, answer.errors.length ? errors(answer) : down);
		patch(exports, draw_exports(export_names(shown).filter((name) => ('$export/' + name).toLowerCase().includes(asked.text?.toLowerCase() ?? ''))));
		patch(list, table(Object.entries(COLUMNS).map(sortable), rows,
			asked.text ? `No client’s identifier, user or address contains “${asked.text}”.` : 'There are no clients.'), paging.buttons(page, n, update));
	});
	return [heading('Clients', total, search('Identifier, user or address', text, (text) => choose({text})),
		select({'aria-label': 'State', onchange: (event) => choose({state: event.target.value})},
			{any: 'All', connected: 'Connected', away: 'Offline', refused: 'Refused'}, state),
		order), trouble, list, refused, exports];
}
