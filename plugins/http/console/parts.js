/* SPDX-License-Identifier: Apache-2.0 */
/* parts.js - what many pages are made of: headings, tables, fields and notes */
import {describe, describe_in_form, link} from './api.js';
import {h} from './dom.js';
import {node_name} from './format.js';
import {explain} from './remedy.js';

export const heading = (title, text, ...tools) => h('header.heading', h('div', h('h1', title), text && h('p.soft', text)), h('div.tools', tools));
export const section = (title, note, ...content) => h('section', h('header', h('h2', title), note && h('span.soft', note)), content);
export const empty = (...text) => h('p.empty', text);
export const note = (level, ...text) => h('p.note.' + level, text);
export const pill = (level, text) => h('span.pill.' + level, text);
export const client_link = (id) => h('a.name', {href: link('client', {id})}, id);
export const button = (label, onclick, kind = '') => h('button.' + kind, {type: 'button', onclick}, label);

/* What some nodes have answered instead of lines, each once. */
export const errors = (...answers) => [...new Map(answers.flatMap((answer) => answer.errors).map((error) => [describe(error), error.names]))]
	.map(([text, names]) => note('bad', explain(text, names)));

export const form_errors = ({errors, lines}) => [...new Map(errors.map((error) => [describe_in_form(error, lines), error.names]))]
	.map(([text, names]) => note('bad', explain(text, names)));

const is_blank = (value) => value == null || value === false || value === '';

/* Names with their values, but for those that have none. */
export const facts = (values) => h('dl.facts', Object.entries(values).filter(([, value]) => !is_blank(value))
	.map(([name, value]) => h('div', h('dt', name), h('dd', value))));

/*
 * A column is {title, kind, get, head}: `kind` are classes, get(row) returns a cell, and `head` replaces the title
 * above it. Columns without any value are left out. On a phone each row is a block, whose cells show their titles.
 */
export function table(columns, rows, otherwise) {
	if (!rows.length)
		return empty(otherwise);
	const cells = rows.map((row) => columns.map((column) => column.get(row)));
	const used = columns.map((column, i) => ({...column, i})).filter(({i}) => cells.some((row) => !is_blank(row[i])));
	return h('table',
		h('thead', h('tr', used.map((column) => h('th.' + (column.kind || ''), column.head || column.title)))),
		h('tbody', cells.map((row) => h('tr', used.map((column) =>
			h('td.' + (column.kind || ''), {'data-title': column.title}, is_blank(row[column.i]) ? null : row[column.i]))))));
}

export const NODE = {title: 'Node', kind: 'soft', get: ({node}) => node === node_name(node) ? node : node_name(node) + ' (failover)'};

const PLAIN = {autocomplete: 'off', autocapitalize: 'none', spellcheck: 'false'};

/* `choices` is an object of values and their texts. */
export const select = (attributes, choices, value) =>
	h('select', attributes, Object.entries(choices).map(([key, text]) => h('option', {value: key, selected: key === value}, text)));

/**
 * An input with its label. With `choices` it is a list, and with `rows` it has several lines.
 * @param {string} label
 * @param {string} name
 * @param {{hint?: string, choices?: Record<string, string>, rows?: number, [attribute: string]: any}} options
 */
export function field(label, name, {hint, choices, rows, value, ...attributes} = {}) {
	const input = choices ? select({name, ...attributes}, choices, value) :
		rows ? h('textarea', {name, rows, ...PLAIN, ...attributes}, value) : h('input', {name, value, ...PLAIN, ...attributes});
	if (attributes.type === 'checkbox')
		return h('label.check', input, label);
	return h('label.field', h('span', label), input, hint && h('small.soft', explain(hint)));
}

/* Calls on_search(text) when the typing pauses; the text is undefined if there is none. */
export function search(placeholder, value, on_search) {
	let timer;
	return h('input', {type: 'search', placeholder, 'aria-label': placeholder, value, maxlength: 200, ...PLAIN, oninput(event) {
		clearTimeout(timer);
		timer = setTimeout(on_search, 200, event.target.value.trim() || undefined);
	}});
}

/* Calls submit(values, form), and shows what it throws. Fields that are empty have no value. */
export function form(kind, submit, ...content) {
	const problem = h('p.note.bad', {hidden: true, role: 'alert'});
	let is_busy = false;
	const element = h('form.' + kind, {async onsubmit(event) {
		event.preventDefault();
		if (is_busy)
			return;
		is_busy = problem.hidden = true;
		try {
			await submit(Object.fromEntries([...new FormData(element)].filter(([, value]) => value !== '')), element);
		} catch (error) {
			problem.replaceChildren(explain(error.message, error.names));
			problem.hidden = false;
		}
		is_busy = false;
	}}, content);
	element.lastElementChild.before(problem);
	return element;
}
