/* SPDX-License-Identifier: Apache-2.0 */
/* history.js - the page of what has happened: charts of up to a week, and the timeline */
import {ask, link} from './api.js';
import {step_chart} from './chart.js';
import {h, patch} from './dom.js';
import {node_name, number, sentence, sum} from './format.js';
import {button, errors, heading, note, pill, search, select, table} from './parts.js';
import {poll} from './poll.js';
import {explain_event} from './remedy.js';

const SPANS = {'1h': 'Last hour', '24h': 'Last day', '7d': 'Last week'};
const KINDS = {all: 'All events', problem: 'Only problems', node: 'Node', failover: 'Failover', loss: 'Message loss', health: 'Health',
	run: 'Start or stop', reload: 'Reload', change: 'Command', login: 'Failed login', denial: 'Denial'};
const COLOURS = {info: 'idle', warn: 'warn', error: 'bad'};

/* Events that are close to each other share one of so many marks. */
const N_MARKS = 60;

const format = (options) => new Intl.DateTimeFormat('en-GB', options).format;
const day = format({weekday: 'short', day: 'numeric', month: 'short'}), weekday = format({weekday: 'short'});
const minute = format({timeStyle: 'short'}), second = format({timeStyle: 'medium'});
const moment = (ms) => day(ms) + ', ' + second(ms);

/* Round local times: each quarter of an hour, fourth hour or midnight. */
function time_labels(from_ms, span_ms) {
	const labels = [], QUARTER_MS = 900000, every = span_ms <= 3600000 ? 15 : span_ms <= 86400000 ? 240 : 1440;
	for (let ms = Math.ceil(from_ms / QUARTER_MS) * QUARTER_MS; ms < from_ms + span_ms; ms += QUARTER_MS) {
		const date = new Date(ms), of_day = 60 * date.getHours() + date.getMinutes();
		if (of_day % every === 0)
			labels.push({x: 100 * (ms - from_ms) / span_ms, text: of_day ? minute(ms) : weekday(ms)});
	}
	return labels;
}

/* A mark stands at the first of its worst events. */
function find_marks(events, from_ms, span_ms) {
	const marks = new Map(), rank = (event) => Object.keys(COLOURS).indexOf(event.level);
	for (const event of events.filter(({at_ms}) => at_ms >= from_ms)) {
		const x = Math.min(100, 100 * (event.at_ms - from_ms) / span_ms), i = Math.floor(x * N_MARKS / 100), old = marks.get(i);
		marks.set(i, {...old && rank(old.event) >= rank(event) ? old : {x, event, colour: COLOURS[event.level]},
			last_ms: Math.max(event.at_ms, old?.last_ms || 0)});
	}
	return [...marks.values()];
}

function charts(answer, events, choose) {
	const [span] = answer.of('span'), lines = answer.of('step'), steps = Array(span.steps).fill(null);
	const from_ms = 1000 * span.since_s, span_ms = 1000 * span.step_s * span.steps;
	const marks = find_marks(events, from_ms, span_ms), labels = time_labels(from_ms, span_ms);
	for (const line of lines)
		steps[(line.since_s - span.since_s) / span.step_s] = line;
	const row = (title, colour, get, summary) => [
		h('p', h('b', title), h('small.soft', summary || 'up to ' + number(Math.ceil(Math.max(0, ...lines.map(get)))))),
		step_chart(steps.map((step) => step && get(step)), colour, marks.filter((mark) => mark.colour !== 'idle'), labels,
			(i) => moment(from_ms + 1000 * i * span.step_s).slice(0, -3))];
	return h('div.card.strips',
		h('svg.marks', marks.map(({x, event, colour, last_ms}) => h('circle.' + colour, {cx: x + '%', cy: 8, r: colour === 'idle' ? 3.5 : 5.5,
			onclick: () => choose({until: last_ms})}, h('title', moment(event.at_ms) + ': ' + event.text)))),
		row('Received/s', 'accent', (step) => step.received / step.measured_s),
		row('Sent/s', 'good', (step) => step.sent / step.measured_s),
		row('Queued', 'warn', (step) => step.waiting),
		row('Dropped', sum(lines, 'dropped') ? 'bad' : 'idle', (step) => step.dropped, number(sum(lines, 'dropped')) + ' in all'),
		row('Clients', 'accent', (step) => step.clients),
		h('svg.times', labels.map(({x, text}) => h('text', {x: x + '%', y: 9}, text))),
		h('small.soft', `Steps of ${span.step_s / 60} min, in your local time. Grey: nothing was recorded. Click a dot to list its events.`));
}

function seen_by({nodes}) {
	const names = [...new Set(nodes?.split(', ').map(node_name))];
	return names.length > 3 ? h('span', {title: names.join(', ')}, names.length + ' nodes') : names.join(', ');
}

function timeline(answer, {until}, choose) {
	const events = answer.of('event').reverse(), has_more = answer.of('warning').some((line) => line.code === 'more');
	return [until && h('div.pager', h('span.soft', 'Up to ' + moment(until)), button('Latest', () => choose({until: null}), 'small')),
		table([
			{title: 'Time', kind: 'soft.bare', get: (event) => moment(event.at_ms)},
			{title: 'Type', kind: 'bare', get: (event) => pill(COLOURS[event.level], KINDS[event.kind] || event.kind)},
			{title: 'Event', kind: 'main.plain', get: explain_event},
			{title: 'Reported by', kind: 'soft', get: seen_by},
		], events, 'No matching events in this time range.'),
		has_more && h('div.pager', button('Older', () => choose({until: events.at(-1).at_ms}), 'small'))];
}

function goes_beyond_last_hour(load) {
	const [span] = load.of('span');
	return load.of('step').some((step) => step.since_s + span.step_s < span.at_ms / 1000 - 3600);
}

/* The last hour if it has all data. Otherwise the last day, or the last week if the day has none. */
async function find_range() {
	const of_day = await ask('charts', {since: '24h'});
	if (goes_beyond_last_hour(of_day))
		return '24h';
	return !of_day.of('step').length && goes_beyond_last_hour(await ask('charts', {since: '7d'})) ? '7d' : '1h';
}

export function show({since, kind, text}, signal) {
	const view = {since: Object.hasOwn(SPANS, since) ? since : undefined, kind, text, until: undefined};
	const top = h('div.loads'), list = h('div.card.list.events');
	function choose(changes) {
		Object.assign(view, {until: null}, changes);
		if (!signal.aborted)
			history.replaceState(null, '', link('history', {...view, until: null}));
		if (view.until)
			list.scrollIntoView({block: 'nearest'});
		update();
	}
	const update = poll(signal, 15000, async () => {
		if (!view.since) {
			const found = await find_range();
			range.value = view.since = view.since ?? found;
		}
		const shown = {...view}, {since} = shown, load = await ask('charts', {since});
		/* By the clock of the broker, as that of the browser may differ. */
		const until = shown.until && Math.max(0, load.of('span')[0].at_ms - shown.until) + 'ms';
		const [events, problems] = await Promise.all([ask('timeline', {...shown, until}), ask('timeline', {since, kind: 'problem', count: 500})]);
		patch(top, errors(events), [...load.of('warning'), ...events.of('warning')].filter((line) => line.code !== 'more').map((line) => note('warn', sentence(line.warning))),
			charts(load, [...problems.of('event'), ...events.of('event')], choose));
		patch(list, timeline(events, shown, choose));
	});
	const choice = (label, name, choices) =>
		select({name, 'aria-label': label, onchange: (event) => choose({[name]: event.target.value})}, choices, view[name]);
	const range = choice('Time', 'since', SPANS);
	return [heading('History', null, range), top,
		h('section', h('header.spread', h('h2', 'Timeline'),
			h('div.tools', search('Queue, node or user', text, (text) => choose({text})), choice('Kind', 'kind', KINDS))), list)];
}
