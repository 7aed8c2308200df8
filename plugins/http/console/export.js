/* SPDX-License-Identifier: Apache-2.0 */
/* export.js - the page of one export or of a new rule, on which a query is tried on sample messages. It changes and stores nothing. */
import {ask, has, link, may} from './api.js';
import {copy} from './dialogs.js';
import {h, patch} from './dom.js';
import {as_yaml} from './export_settings.js';
import {card, examine} from './exports.js';
import {count} from './format.js';
import {button, errors, field, form, heading, note, pill, section} from './parts.js';
import {as_hex, indent, is_json} from './payload.js';
import {poll} from './poll.js';
import {MAX_SAMPLES, Trial} from './trial.js';

/** @typedef {import('./export_settings.js').Line} Line */

const EXAMPLE = "SELECT clientid, data->'deg' AS deg\nFROM message WHERE number(data->>'deg') > 30";

const REFERENCE = [
	['Columns of message', 'id, topic, qos, retain, peerhost, node, timestamp, event, clientid, username, payload, data, properties'],
	['JSON members', "data->'a' to copy, data->>'a' to compare, data->>'$.a.b' if nested"],
	['Special results', 'out_payload, out_topic, out_key, out_qos, out_retain, "header:NAME"'],
	['Broker functions', "level(topic, n), number(x), base64(x), unbase64(x), unhex(x), unpack(bytes, offset, 'int16be')"],
	['Values', 'coalesce, ifnull, iif, nullif, typeof'],
	['Numbers', 'abs, round, sign, ceil, floor, pow, sqrt and other mathematical functions; avg, count, max, min, sum, total'],
	['Text', 'char, glob, group_concat, hex, instr, length, like, lower, ltrim, quote, replace, rtrim, substr, trim, unicode, upper'],
	['Time', 'date, time, datetime, julianday, strftime, unixepoch'],
	['JSON', 'json, json_array, json_array_length, json_each, json_extract, json_group_array, json_group_object, json_insert, json_object, ' +
		'json_quote, json_remove, json_replace, json_set, json_type, json_valid']];

/** @type {(pairs: any[][]) => HTMLElement} */
const draw_pairs = (pairs) => h('dl.pairs', pairs.filter(([, value]) => value !== undefined)
	.map(([name, value]) => [h('dt.name', name), h('dd.code', String(value))]));

/** @type {(line: Line) => HTMLElement} */
const draw_payload = (line) => (line.value || line.value_base64) &&
	h('pre.payload', {tabindex: 0}, is_json(line) ? indent(line.value) : line.value ?? as_hex(line)) || null;

/** @type {(answer: import('./export_settings.js').Answer, result: Line) => any[]} */
const draw_output = (answer, result) => [
	draw_pairs([['Topic', result.topic], ['Key', result.key || result.key_base64], ['QoS', result.qos], ['Retain', result.retain],
		...[...answer.of('header'), ...answer.of('column')].map((line) => [line.name, line.value ?? 'NULL'])]),
	draw_payload('payload' in result ? {value: result.payload} : {value_base64: result.payload_base64})];

/** @type {(result: Line, is_failing: boolean) => HTMLElement} The member `result` is that of the query alone. */
function draw_outcome({result, obstacle}, is_failing) {
	const problem = obstacle ?? (result !== 'sent' ? 'skipped' : is_failing && 'would wait: the target fails');
	return problem ? pill('warn', problem) : pill('good', 'would be sent');
}

/** @type {(sample: import('./trial.js').Sample, is_failing: boolean) => HTMLElement} */
function draw_sample({message, answer, error}, is_failing) {
	const [result] = answer?.of('result') ?? [], is_sent = result?.result === 'sent', members = answer?.of('member') ?? [];
	const properties = message.user_properties?.split(',').map((pair) => pair.split('=').map(decodeURIComponent)) ?? [];
	return h('article.card.sample',
		h('div.stack.input', h('h3.name.code', message.topic),
			draw_pairs([['Client', message.client], ['User', message.user], ['QoS', message.qos], ['Retain', message.retain || undefined], ...properties]),
			draw_payload(message)),
		h('div.stack.output',
			h('p', error ? pill('bad', 'failed') : result ? draw_outcome(result, is_failing) : pill('idle', 'waiting')),
			error && note('bad', error), is_sent && draw_output(answer, result),
			members.length > 0 && draw_pairs(members.map(({member, kind, value}) => [member, value === undefined ? kind : `${value} (${kind})`])),
			answer?.of('note').map((line) => note('idle', line.note))));
}

/** @type {(trial: Trial) => any[]} */
const draw_trial = ({view, samples, problems, mistake, is_watching, is_live}) => [
	mistake ? note('bad', mistake) : null,
	problems.map((text) => note('bad', text)),
	[...new Set(samples.flatMap(({answer}) => answer?.of('warning') ?? []).map((line) => line.warning))].map((text) => note('warn', text)),
	is_watching ? note('idle', is_live ? `Waiting for messages: ${samples.length} of up to ${MAX_SAMPLES} have come.` : 'Connecting …') :
		h('p.soft', samples.length ? count(samples.length, 'sample') : 'There are no such messages.'),
	samples.map((sample) => draw_sample(sample, view.is_failing))];

/** @type {(view: {settings: import('./export_settings.js').Settings, node?: string}, query: string, signal: AbortSignal) => any[]} */
function draw_editor(view, query, signal) {
	const {settings} = view, results = h('div.stack.results', {'aria-live': 'polite'});
	const is_new = !settings.export;
	const sources = is_new ? {filter: 'Live traffic', text: 'Pasted text'} : {...Object.fromEntries(settings.topics.map((filter) => ['live ' + filter, 'Live traffic: ' + filter])),
		queue: 'The queue', letters: 'The dead letters', text: 'Pasted text'};
	const pasted = h('fieldset.stack', {hidden: true, disabled: true},
		field('Topic', 'topic', {required: true, class: 'code'}), field('Payload', 'payload', {rows: 4, class: 'code'}),
		h('div.inline', field('Client', 'client'), field('User', 'user'), field('QoS', 'qos', {choices: {0: '0', 1: '1', 2: '2'}}),
			field('Retain', 'retain', {type: 'checkbox', value: 'true'})));
	/** @type {Trial | null} */
	let trial = null;
	/* After a press of the button, the results are scrolled into view, and again as they grow until the first has come. */
	let is_awaited = false, height = 0;
	function draw() {
		patch(results, draw_trial(trial));
		if (is_awaited && results.offsetHeight !== height)
			results.scrollIntoView({block: results.offsetHeight < innerHeight ? 'nearest' : 'start'});
		height = results.offsetHeight;
		if (trial.samples.some(({answer, error}) => answer || error) || trial.mistake)
			is_awaited = false;
	}
	function forget_samples() {
		trial?.stop();
		trial = null;
		pasted.hidden = pasted.disabled = editor.source.value !== 'text';
		patch(results);
	}
	/* The samples stay, so that each version of the query runs on the same messages. */
	async function submit({select, source, filter, payload, ...message}) {
		if (source === 'text' || !(trial?.samples.length || trial?.is_watching)) {
			forget_samples();
			const own = trial = new Trial(view, () => own === trial && draw());
			await own.collect(source === 'filter' ? 'live ' + filter : source, {...message, value: payload ?? ''});
		}
		is_awaited = true;
		height = 0;
		trial?.run(select ?? '');
	}
	const editor = form('card.stack', submit,
		field('Query', 'select', {rows: 6, class: 'code', value: query, placeholder: EXAMPLE}),
		h('details.reference', h('summary.soft', 'Columns and functions'), draw_pairs(REFERENCE)),
		is_new && field('Topic filter', 'filter', {required: true, class: 'code', value: settings.topics[0],
			oninput: ({target}) => (settings.topics = [target.value], forget_samples())}),
		field('Samples', 'source', {choices: sources, onchange: forget_samples}), pasted,
		h('div.tools', h('button.primary', 'Try'), button('New samples', () => (forget_samples(), editor.requestSubmit())),
			button('Copy as YAML', () => copy(as_yaml(view.settings, editor.querySelector('textarea').value)))));
	signal.addEventListener('abort', forget_samples);
	forget_samples();
	return [editor, results];
}

/** @type {(values: Record<string, string>, signal: AbortSignal) => any[]} */
export function show({name = ''}, signal) {
	const top = h('div.stack.loads'), rule = h('div.stack'), rates = new Map(), view = {settings: null, node: undefined};
	const obstacle = !may('change') || !may('payloads') ? 'Seeing and trying the query needs the rights “change” and “payloads”.' :
		!has('export-try') && 'Trying a query needs the export plugin, which is not loaded.';
	const trying = section('Try a query', 'Nothing is sent or saved, and the publisher’s rights are not checked. To apply a query, put it into the configuration, and reload.', rule);
	const back = h('a.back', {href: link('exports')}, '← Rules and exports');
	if (!name) {
		view.settings = {topics: ['#'], exclude: []};
		rule.append(...obstacle ? [note('idle', obstacle)] : draw_editor(view, 'SELECT topic, data FROM message', signal));
		return [back, heading('New rule'), trying];
	}
	trying.hidden = true;
	poll(signal, 3000, async () => {
		const {answer, exports} = await examine(rates), one = exports.find((one) => one.line.export === name);
		patch(top, errors(answer), one ? card(one, true) : note('idle', 'There is no export with this name.'));
		trying.hidden = !one?.settings;
		if (!one?.settings)
			return;
		Object.assign(view, {settings: one.settings, node: one.line.node, is_failing: one.line.state === 'retrying'});
		if (obstacle) {
			patch(rule, note('idle', obstacle));
		} else if (!rule.querySelector('form')) {
			const query = await ask('export-queries', {node: view.node});
			const select = query.of('export_query').find((line) => line.export === name)?.select;
			rule.replaceChildren(...query.errors.length ? errors(query) : draw_editor(view, select, signal));
		}
	});
	return [back, heading(h('span.name', name)), top, trying];
}
