/* SPDX-License-Identifier: Apache-2.0 */
/* queues.js - the page of the largest queues of the cluster, from which messages can be withdrawn */
import {ask, change, link, may} from './api.js';
import {ask_first} from './dialogs.js';
import {h, patch} from './dom.js';
import {bytes, count, duration, number, sentence} from './format.js';
import {NODE, button, errors, field, form, heading, note, pill, search, select, table} from './parts.js';
import {poll} from './poll.js';
import {explain} from './remedy.js';

const ORDERS = {size: 'Largest', messages: 'Longest', oldest: 'Oldest', full: 'Fullest'};

/* Only a queue of dead letters has an owner, `of`. */
/** @param {{queue?: string, of?: string}} line */
export const queue_title = ({queue, of}) => of ? 'Dead letters of ' + of : queue;

export const queue_link = ({queue, mount_point, of}) => of ? h('a.name', {href: link('letters', {of})}, queue_title({of})) :
	[h('a.name', {href: link('queue', {queue, mount_point})}, queue), mount_point && h('small.soft', ' in ' + mount_point)];

export const queue_state = ({state}) => state?.replace(/\baway\b/, 'offline');

function outlook(line) {
	if (line.empty_in_s != null)
		return pill('good', 'empty in ' + duration(line.empty_in_s));
	if (line.percent_full >= 100)
		return pill('bad', 'full');
	return line.full_in_s != null && pill('warn', 'full in ' + duration(line.full_in_s));
}

export const FIGURES = [
	NODE,
	{title: 'State', kind: 'bare', get: (line) => line.state && pill({stuck: 'bad', connected: 'good'}[line.state] || 'idle', queue_state(line))},
	{title: 'Messages', kind: 'number', get: (line) => number(line.messages + line.in_flight)},
	{title: 'In flight', kind: 'number', get: (line) => number(line.in_flight)},
	{title: 'Size', kind: 'number', get: (line) => bytes(line.size_bytes)},
	{title: 'On disk', kind: 'number', get: (line) => line.on_disk_bytes > 0 && bytes(line.on_disk_bytes)},
	{title: 'Full', kind: 'number', get: (line) => line.percent_full != null && line.percent_full + ' %'},
	{title: 'Oldest', kind: 'number', get: (line) => duration(line.oldest_s)},
	{title: 'In/s', kind: 'number', get: (line) => line.in_per_s != null && number(line.in_per_s)},
	{title: 'Out/s', kind: 'number', get: (line) => line.out_per_s != null && number(line.out_per_s)},
	{title: 'Forecast', kind: 'bare', get: outlook},
];

export const troubles = (answer, lines) => [errors(answer), answer.of('warning').map((line) => note('warn', sentence(line.warning))),
	lines.filter((line) => line.why).map((line) => note('bad', h('b.name', queue_title(line)), ' is stuck: ', explain(line.why)))];

/* It reads all queues on disk, which can take minutes. */
const WITHDRAW_PATIENCE_MS = 3600000;

const withdraw = (filter, dry_run) => change('withdraw', {filter, dry_run, total: true}, WITHDRAW_PATIENCE_MS);

function describe_total(answer, [yes, no]) {
	const [{withdrawn, still_in_flight}] = answer.of('withdrawn');
	return `${count(withdrawn, 'message')} ${yes}.` + (still_in_flight ? ` ${count(still_in_flight, 'message')} in flight ${no}.` : '');
}

function confirm_withdrawal(filter, counted, then) {
	ask_first({title: `Withdraw ${filter}?`, action: 'Withdraw', is_harmful: true, then,
		text: `The filter matches in ${count(counted.of('withdrawn')[0].queues, 'queue')}. ` +
			describe_total(counted, ['will be lost, and any that arrive until you confirm', 'cannot be withdrawn']),
		fields: counted.of('warning').map((line) => note('warn', explain(sentence(line.warning)))),
		run: () => withdraw(filter, false), done: (answer) => describe_total(answer, ['withdrawn', 'could not be withdrawn'])});
}

function ask_to_withdraw(then) {
	const dialog = h('dialog.card', {onclose: () => dialog.remove()}, form('stack', count_first,
		h('h2.name', 'Withdraw messages'),
		h('p.soft', 'Deletes matching messages from the queues of all clients, shared subscriptions and bridges. They are counted first.'),
		field('Topic filter', 'filter', {required: true, placeholder: 'firmware/v2/#', hint: 'Topics begin with their mount point.'}),
		h('footer', button('Cancel', () => dialog.close()), h('button.primary', 'Count'))));
	async function count_first({filter}) {
		const counted = await withdraw(filter, true);
		if (!dialog.open)
			return;
		dialog.close();
		confirm_withdrawal(filter, counted, then);
	}
	document.body.append(dialog);
	dialog.showModal();
}

export function show({text, by}, signal) {
	const view = {text, by}, total = h('span'), root = h('div.stack.loads');
	function choose(changes) {
		Object.assign(view, changes);
		if (!signal.aborted)
			history.replaceState(null, '', link('queues', view));
		update();
	}
	const update = poll(signal, 3000, async () => {
		const answer = await ask('queues', {queue: view.text && `*${view.text}*`, by: view.by});
		const lines = answer.of('queue'), [all] = answer.of('all_queues');
		patch(total, all && `${count(all.messages + all.in_flight, 'message')} (${bytes(all.size_bytes)}) in ${count(all.queues, 'queue')}`,
			all?.queues > lines.length && `; the first ${lines.length} are shown`);
		patch(root, troubles(answer, lines), h('div.card.list', table([{title: 'Queue', kind: 'main', get: queue_link}, ...FIGURES], lines,
			view.text ? `No messages waiting in a queue whose name contains “${view.text}”.` : 'No messages waiting.')));
	});
	return [heading('Queues', total, search('Name', text, (text) => choose({text})),
		select({'aria-label': 'Order', onchange: (event) => choose({by: event.target.value})}, ORDERS, by),
		may('change') && button('Withdraw', () => ask_to_withdraw(update))), root];
}
