/* SPDX-License-Identifier: Apache-2.0 */
/*
 * remedy.js - shows the broker's sentences, which are written for vibemqctl, to a reader of the console
 *
 * A command becomes a link if a page does the same. Other commands, and options, become code. What clients have
 * chosen must stay text, and the broker writes it in three ways:
 *
 *	- as one word after its kind, as in "the client NAME in MOUNT": see explain_report();
 *	- after "key=", from where on all is text;
 *	- as it was asked for: the caller of explain() passes it in `names`.
 *
 * A sentence with a client's text in any other form must not be passed to this module.
 */
import {has, link} from './api.js';
import {h} from './dom.js';

const TITLES = {letters: 'Dead letters', groups: 'Shared subscriptions', why: 'Delivery check', exports: 'Rules and exports'};

export const title_of = (page) => TITLES[page] ?? page[0].toUpperCase() + page.slice(1);
export const page_link = (page, values, text = title_of(page)) => h('a.link', {href: link(page, values)}, text);

/* ---- subjects: the client, group, export or bridge that a reason is about ---- */

const SUBJECT = /(?<=\bthe )(?<kind>client|group|export|bridge|queue(?! of the )|dead letters of) (?<name>\S+)(?: in (?<mount>\S+))?/g;

/* The broker writes \xNN for spaces and the like, and "..." where it has cut a name. */
function decode(word) {
	try {
		return decodeURIComponent(word.replace(/\\?\.\.\.$/, '').replaceAll('%', '%25').replaceAll('\\x', '%'));
	} catch {
		return '';
	}
}

function read_subject({kind, name, mount}) {
	const text = decode(name), is_cut = name.endsWith('...');
	const queue = {client: text, group: text, export: '$export/' + text, bridge: 'bridge.' + text}[kind];
	return {kind, word: name, text, is_cut, queue: !is_cut && queue, mount_point: mount && decode(mount)};
}

function find_page({kind, text, is_cut}) {
	if (kind === 'client')
		return is_cut ? ['clients', {text}] : ['client', {id: text}];
	return {queue: ['queues', {text}], 'dead letters of': ['letters', {of: text}]}[kind] ?? [kind + 's', {at: text}];
}

/* ---- commands ---- */

const on = (page, values, action) => [action ? `“${action}” on the page ` : 'the page ', page_link(page, values)];
const own_client = (subject) => subject?.kind === 'client' ? find_page(subject) : ['clients', null];
const own = (subject, kind) => subject?.kind === kind && {at: subject.text};

/*
 * The commands that a page can do, by their words. Each gets the subject, if there is one, and the values of its
 * options. "health" is not among them, as a remedy means that of one node.
 */
/** @type {Map<string, (subject: any, options: Record<string, string>) => any>} */
const COMMANDS = new Map(Object.entries({
	'timeline': (subject, {kind}) => on('history', {kind, text: subject?.word}),
	'queues': (subject, {by}) => subject?.queue ? on('queue', {queue: subject.queue, mount_point: subject.mount_point}) : on('queues', {by}),
	'top': () => on('queues'),
	'queue purge': () => on('queues', null, 'Purge'),
	'dead-letters': (subject) => on('letters', {of: subject?.queue}),
	'dead-letters resend': (subject) => on('letters', {of: subject?.queue}, 'Send again'),
	'dead-letters discard': (subject) => on('letters', {of: subject?.queue}, 'Discard'),
	'client ID': (subject) => on(...own_client(subject)),
	'kick ID': (subject, options) => on(...own_client(subject), 'end-session' in options ? 'End session' : 'Disconnect'),
	'kick GROUP': (subject) => on('groups', own(subject, 'group'), 'End group'),
	'exports': (subject) => on('exports', own(subject, 'export')),
	'bridges': (subject) => on('bridges', own(subject, 'bridge')),
	'groups': (subject) => on('groups', own(subject, 'group')),
	'cluster': () => on('cluster'),
	'clients': () => on('clients'),
	'bans': () => on('bans'),
	'user list': () => on('users'),
	'user add': () => on('users', null, 'Add a user'),
	'user passwd': () => on('users', null, 'Password'),
	'user roles': () => on('users', null, 'Roles'),
	'user console': () => on('users', null, 'Console'),
	'role list': () => on('roles'),
	'role set': () => on('roles'),
}));

/* With any other option, a command does more than its page. */
const PAGE_OPTIONS = ['by', 'kind', 'end-session', 'rights', 'publish', 'subscribe'];

function show_command(verb, command, subject) {
	const [words, ...rest] = command.replace(/ '\$export\/[\w-]+'$| NAME(?= |$)/, '').split(' --');
	const options = Object.fromEntries(rest.map((option) => option.split(' ')));
	if (COMMANDS.has(words) && Object.keys(options).every((option) => PAGE_OPTIONS.includes(option)))
		return [verb && (verb === 'Run ' ? 'Use ' : 'use '), COMMANDS.get(words)(subject, options)];
	return [verb, h('code', 'vibemqctl ' + command), ' (in a shell)'];
}

/* ---- sentences ---- */

const MARKS = new RegExp([
	/\b\w+=.*/,                                                                 /* the rest is a client's */
	/(?<verb>\b[Rr]un )?(?:`(?<code>[^`]+)`|"(?<quoted>[^"]*)"|(?<bare>\bvibemqctl [a-z-]+(?: --[a-z-]+| '[^']*')*))/,
	/(?<![^ (])(?<option>limits\.\w+|[a-z]+(?:_[a-z0-9]+)+)(?=[,.;:)]*(?: |$))/,
].map((part) => part.source).join('|'), 'gs');

/* Replaces each match with the result of show(groups), or keeps it if that is false. rest(text) shows all other text. */
function replace(text, pattern, show, rest = (text) => text) {
	const parts = [];
	let end = 0;
	for (const match of text.matchAll(pattern)) {
		parts.push(rest(text.slice(end, match.index)), show(match.groups) || match[0]);
		end = match.index + match[0].length;
	}
	return [...parts, rest(text.slice(end))];
}

/* The console's terms for those of the broker, in its prose. */
const reword = (text) => text.replace(/(?<=\b(?:is|are|was|were|been) )away\b/g, 'offline').replace(/(?<=\w)~[0-9a-f]{8}\b/g, '');

function mark(text, subject) {
	return replace(text, MARKS, ({verb, code, quoted, bare, option}) => {
		const words = code ?? quoted ?? bare ?? option ?? '';
		if (words.startsWith('vibemqctl '))
			return show_command(verb, words.slice('vibemqctl '.length), subject);
		if (quoted && COMMANDS.has(quoted) && has(quoted.replace(' ', '-')))
			return show_command(verb, quoted, subject);
		return (code || option) && [verb, h('code.option', {title: 'An option in the broker’s configuration file'}, words)];
	}, reword);
}

const looks_like_markup = (name) => /[`"_]|vibemqctl|limits\./.test(name) || COMMANDS.has(name);

/* For errors, hints and the like. A text stays as it is if it repeats one of the `names` that could pass for markup. */
export const explain = (text, names = []) => text && h('span',
	names.some((name) => typeof name === 'string' && looks_like_markup(name) && text.includes(name)) ? text : mark(text));

/*
 * For the reason of a problem. The subject of each clause becomes a link. A later "the client" is prose,
 * as in "the client may not read it", and the word after it stays text.
 */
export function explain_report(text) {
	let subject = null;
	return h('span', replace(text, SUBJECT, (found) => {
		if (found.kind === 'group' ? !found.name.startsWith('$share/') : subject)
			return false;
		subject = read_subject(found);
		return [found.kind, ' ', h('a.link.name', {href: link(...find_page(subject))}, found.name), found.mount && ' in ' + found.mount];
	}, (rest) => {
		const parts = mark(rest, subject);
		subject = rest.includes('; ') ? null : subject;
		return parts;
	}));
}

/* Other kinds of events, such as commands, repeat their arguments as they were given. */
export const explain_event = ({kind, text}) => ['health', 'loss', 'failover'].includes(kind) ?
	explain_report(text.replace(/^the verdict is /, 'the health status is ')) : text;

/* The remedy for a reason, as a sentence whose links lead to the subject of that reason. */
export function explain_remedy(remedy, reason) {
	const [found] = reason.matchAll(SUBJECT), element = h('span', mark(remedy, found && read_subject(found.groups)), remedy.endsWith('.') ? '' : '.');
	const first = [...element.childNodes].find((node) => node.textContent);
	if (first instanceof Text)
		first.data = first.data[0].toUpperCase() + first.data.slice(1);
	if (element.querySelector('.option'))
		element.append(' Options are set in the configuration file.');
	return element;
}
