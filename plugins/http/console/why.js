/* SPDX-License-Identifier: Apache-2.0 */
/* why.js - the page that asks whether a client would get a message, and why not */
import {ask, has, link} from './api.js';
import {h, patch} from './dom.js';
import {node_name, sentence} from './format.js';
import {sign} from './icons.js';
import {field, form, form_errors, heading, note} from './parts.js';
import {explain, page_link} from './remedy.js';

const LEVELS = {good: 'good', maybe: 'warn', bad: 'bad'};
const TITLES = {good: 'The client would get it', maybe: 'It depends', bad: 'The client would not get it'};
const EXPORT_TITLES = {good: 'The export would get it', maybe: 'It depends', bad: 'The export would not get it'};

/* These checks quote no topic or filter. */
const WITHOUT_NAMES = ['node', 'cluster', 'group', 'earlier', 'segment', 'window', 'queue', 'result'];

/* Where the broker asks for an argument, the form has a field. */
function detail(line) {
	const text = line.detail.replace(/(?<=(?:name the|or a) publisher )\(--from\)$|(?<=^[^(]*name its user )\(--user\)/, 'in the form above');
	if (line.check === 'query')
		return ['it may skip the message; ', page_link('export', {name: text.match(/export try ([\w-]+)/)?.[1]}, 'try the query')];
	return WITHOUT_NAMES.includes(line.check) ? explain(line.check === 'result' ? sentence(text) : text) :
		text.replace(/(?<=a client that is )away$/, 'offline');
}

/* The checks of each session end with its result. The lines of several nodes may alternate. */
function draw(answer, to) {
	const cards = [], checks = new Map();
	for (const line of answer.of('check')) {
		const earlier = checks.get(line.node) || [];
		checks.set(line.node, line.check === 'result' ? [] : [...earlier, line]);
		if (line.check === 'result')
			cards.push(h('article.card.result',
				h('header.verdict', sign(LEVELS[line.result]), h('div',
					h('h2', (earlier.some(({check}) => check === 'export') ? EXPORT_TITLES : TITLES)[line.result]),
					h('p.soft', detail(line), line.node && ` Its session is on ${node_name(line.node)}.`))),
				h('ol', earlier.map((check) => h('li', sign(LEVELS[check.result]), h('b', check.check === 'group' ? 'shared subscription' : check.check), h('span.name', detail(check)))))));
	}
	return [form_errors(answer), cards, !answer.lines.length && note('bad', (to ? `${to} is not connected, and has no session. So it gets nothing.` : 'No export has a queue yet.') +
		(has('cluster') ? ' Only the nodes that answered were searched.' : ''))];
}

/* The filters of a user's roles, in which a typing error can be seen. Those of an ACL file are not known here. */
async function draw_roles(user, action) {
	const find = async (type, name) => (await ask(type + '-list', {[type]: name, limit: 50})).of(type).filter((line) => line[type] === name);
	const [found] = user ? await find('user', user) : [];
	const roles = await Promise.all((found?.roles || null)?.split(',').map((name) => find('role', name)) ?? []);
	const filters = (list) => list?.split(',').map((filter) => [h('code', filter), ' ']) ?? 'nothing ';
	return roles.flat().map((role) => h('p', 'The role ', page_link('roles', null, role.role), ` may ${action} to `, filters(role[action] || null),
		role.deny ? ['and is denied ', filters(role.deny)] : null));
}

/* The level and the title for a line of may-publish or may-subscribe. */
function judge_right(line, action) {
	if (line.allowed && line.login_refused)
		return ['bad', 'The client cannot connect'];
	if (line.service_decides)
		return ['warn', `T${(line.service ?? 'the HTTP service').slice(1)} decides`];
	if (line.unchecked)
		return ['warn', 'It depends'];
	if (!line.allowed)
		return ['bad', `The client may not ${action} there`];
	return line.refused_qos ? ['warn', `The client may ${action} there, but not with every QoS`] : ['good', `The client may ${action} there`];
}

function list_remarks(line) {
	return [line.login_refused && `Its login would be refused: ${line.login_refused}.`,
		line.unchecked && `Not checked: ${line.unchecked}.`,
		line.may_be_banned && 'Not checked: its address, although some addresses are banned.',
		line.unasked_qos && !line.service_decides && `Not checked: the decision of the service or database for QoS ${line.unasked_qos}.`,
		line.restriction && `${line.refused_qos ? 'QoS ' + line.refused_qos : 'A retained message'} may be refused: ${line.restriction}.`].filter(Boolean);
}

/* Checks only the right to 'publish' or 'subscribe'. Nodes that answer alike are shown once. */
async function check_right(action, client, {topic, user}) {
	const [type, key] = action === 'publish' ? ['publisher', 'topic'] : ['subscriber', 'filter'];
	let answer = await ask('may-' + action, {[key]: topic, client});
	const is_gone = !answer.of(type).length;
	if (is_gone)
		answer = await ask('may-' + action, {[key]: topic, client, user: user ?? ''});
	const lines = [...new Map(answer.of(type).map((line) => [[line[key], line.why, line.service_decides, list_remarks(line)].join(), line])).values()];
	return [form_errors(answer), await Promise.all(lines.map(async (line) => {
		const [level, title] = judge_right(line, action);
		return h('article.card.result', h('header.verdict', sign(level), h('div', h('h2', title),
			h('p.soft.name', line.node && `At ${node_name(line.node)}: `, line[key], line.why && ': ' + line.why),
			list_remarks(line).map((text) => h('p.soft.name', text)),
			is_gone && h('p.soft.name', `It has no session, so it was checked as ${user ? 'the user ' + user : 'an anonymous client'}.`))),
		!line.allowed && await draw_roles(user, action));
	}))];
}

/*
 * A question without any client is about all exports, and one with only a publisher about the right to publish.
 * One about a filter, or about the receiver's user, is about the right to subscribe.
 */
async function check(values) {
	const {topic, from, to, user} = values;
	if (!from && !to && (await ask('export-show')).of('export_settings').length)
		return draw(await ask('why', values));
	if (!from && !to)
		throw new Error('Name the client that should get the message, the one that sends it, or both.');
	if (!to)
		return check_right('publish', from, values);
	return !from && (user || /[+#]|^\$share\//.test(topic)) ? check_right('subscribe', to, values) : draw(await ask('why', values), to);
}

export function show(values, signal) {
	const result = h('div.stack');
	async function submit(values) {
		const cards = await check(values);
		if (!signal.aborted)
			history.replaceState(null, '', link('why', values));
		patch(result, cards);
	}
	const question = form('card.stack', submit,
		h('div.inline',
			field('Topic', 'topic', {value: values.topic, required: true, class: 'code', placeholder: 'home/kitchen/light'}),
			field('To the client', 'to', {value: values.to, placeholder: has('exports') && 'all exports'})),
		h('div.inline',
			field('From the client', 'from', {value: values.from, placeholder: 'any'}),
			field('User name, if the client is offline', 'user', {value: values.user}),
			field('Published with', 'qos', {value: values.qos ?? '', choices: {0: 'QoS 0', 1: 'QoS 1', 2: 'QoS 2', '': 'any QoS'}}),
			h('button.primary', 'Check')));
	if (values.topic && (values.to || values.from))
		queueMicrotask(() => question.requestSubmit());
	return [heading('Delivery check', 'Checks whether a message would reach a client, and why not. Nothing is published.'), question, result];
}
