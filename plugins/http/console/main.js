/* SPDX-License-Identifier: Apache-2.0 */
/* main.js - the frame around the pages: the token, the menu, and alarms that every page shows */
import {add_proof, ask, has, has_login, has_token, introduce, link, may, me, post, set_token} from './api.js';
import * as bans from './bans.js';
import * as bridges from './bridges.js';
import * as client from './client.js';
import * as clients from './clients.js';
import * as cluster from './cluster.js';
import {h, patch} from './dom.js';
import * as export_page from './export.js';
import * as exports from './exports.js';
import {by, group_by, node_name, sentence} from './format.js';
import * as groups from './groups.js';
import {is_held, level_of_health} from './health.js';
import * as history_page from './history.js';
import {icon, sign} from './icons.js';
import * as letters from './letters.js';
import {ask_for_password, login_card, use_token} from './login.js';
import * as overview from './overview.js';
import {button} from './parts.js';
import {poll} from './poll.js';
import * as publish from './publish.js';
import * as queue from './queue.js';
import * as queues from './queues.js';
import {explain, title_of} from './remedy.js';
import * as roles from './roles.js';
import * as topics from './topics.js';
import * as trace from './trace.js';
import * as users from './users.js';
import * as why from './why.js';

/* Each has show(values, signal), which returns its elements. `signal` says when the page is left. */
const PAGES = new Map(Object.entries(
	{overview, cluster, clients, client, groups, queues, queue, topics, publish, why, trace, users, roles, bans, bridges, exports, letters,
		history: history_page, export: export_page}));
const MENU = [['overview', 'cluster', 'history'], ['clients', 'groups', 'queues', 'topics', 'publish'], ['why', 'trace'], ['users', 'roles', 'bans'],
	['bridges', 'exports', 'letters']];

const $ = (selector) => document.querySelector(selector);

const signed_in = new AbortController();
let page = new AbortController();

/* ---- alarms ---- */

const failures = new Map();     /* of polls, since each one last worked */
let nodes = [];

function show_alarms() {
	if (signed_in.signal.aborted)
		return;
	const alarm = (title, text) => h('div.alarm', sign('bad'), h('div', h('b', title), h('p', text)));
	const [failure] = failures.values();
	patch($('#alarms'),
		failure && alarm('The broker does not answer', `The data below may be out of date. (${failure.message})`),
		group_by(nodes.filter(is_held), (node) => node.hold).map((held) => alarm(
			`${held.map(({node}) => node_name(node) || 'The broker').join(', ')} ${held.length > 1 ? 'are' : 'is'} on hold`,
			[...new Set(held.map((node) => node.hold_text || node.hold))].map((text) => [explain(sentence(text)), ' ']))));
	const levels = nodes.map(level_of_health);
	const colour = failure || levels.includes('bad') ? 'c8313b' : levels.includes('warn') ? 'd08a1d' : '16855a';
	$('link[rel=icon]').href =
		`data:image/svg+xml,<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 16 16"><circle cx="8" cy="8" r="7" fill="%23${colour}"/></svg>`;
}

function on_polled({detail}) {
	if (detail.error)
		failures.set(detail.poll, detail.error);
	else
		failures.delete(detail.poll);
	show_alarms();
}

/* ---- pages ---- */

/* A link may name one card of a page. It is pointed out as soon as the page has loaded it. */
function point_at(name, signal) {
	addEventListener('polled', function look() {
		const card = [...document.querySelectorAll('article .name')].find((title) => title.textContent === name)?.closest('article');
		if (!card)
			return;
		removeEventListener('polled', look);
		card.scrollIntoView({block: 'nearest'});
		card.animate({boxShadow: ['0 0 0 3px var(--accent)', '0 0 0 3px transparent']}, {duration: 3000, easing: 'ease-in'});
	}, {signal});
}

const open_menu = (is_open) => $('#menu').setAttribute('aria-expanded', String(is_open));

function show_page() {
	const [, wanted, rest] = location.hash.match(/^#\/(\w*)\??(.*)$/) || [];
	const name = PAGES.has(wanted) ? wanted : 'overview';
	/* In a filter that was typed into the address, + is a wildcard, and no space. */
	const values = Object.fromEntries(new URLSearchParams(rest?.replace(/\bfilter=[^&]*/, (pair) => pair.replaceAll('+', '%2B'))));
	page.abort();
	page = new AbortController();
	$('dialog')?.close();
	open_menu(false);
	document.title = title_of(name) + ' · vibemq';
	patch($('nav'), MENU.map((group) => h('div', group.map((item) =>
		h('a', {href: link(item), 'aria-current': (item === name || item === name + 's') && 'page'}, icon(item), title_of(item))))));
	$('main').replaceChildren(h('div.page.' + name, PAGES.get(name).show(values, page.signal)));
	if (values.at)
		point_at(values.at, page.signal);
	$('nav [aria-current]').scrollIntoView({block: 'nearest', inline: 'center'});
	scrollTo(0, 0);
}

/* ---- the token ---- */

function show_login(problem) {
	signed_in.abort();
	page.abort();
	$('dialog')?.close();
	$('aside').hidden = true;
	patch($('#alarms'));
	$('main').replaceChildren(login_card(problem));
	$('input').focus();
	if (has_login())
		set_token(null);
}

function on_unauthorized() {
	if (!signed_in.signal.aborted)
		show_login(has_login() ? 'Your login has ended.' : has_token() && 'This token is not valid.');
}

async function sign_out() {
	signed_in.abort();
	try {
		if (me.user)
			await post('logout', {});
		use_token(null);
	} catch (error) {
		show_login(`This browser is signed out, but the broker has not confirmed it. ${error.message}`);
	}
}

/* A link may bring the token or a proof, which must not stay in the history. */
function take_token() {
	const values = new URLSearchParams(location.hash.slice(1).replaceAll('+', '%2B'));
	if (location.hash.startsWith('#token='))
		set_token(values.get('token'));
	else if (location.hash.startsWith('#proof='))
		add_proof(values.get('proof'));
	else
		return false;
	history.replaceState(null, '', '#/');
	return true;
}

async function start() {
	try {
		await introduce();
	} catch (error) {
		if (!signed_in.signal.aborted) {
			on_polled({detail: {poll: start, error}});
			setTimeout(start, 3000);
		}
		return;
	}
	failures.delete(start);
	patch($('#account'),
		h('div', me.has_token && h('b.name', {title: me.user ?? me.name}, me.user ?? me.name),
			h('small.soft', may('change') ? 'may change' : 'may only read', may('payloads') ? '' : ', no payloads')),
		h('p', me.user && button('Password', ask_for_password, 'small'),
			me.has_token ? button('Sign out', sign_out, 'small') : has('user-console') && button('Sign in', () => show_login(), 'small')));
	$('aside').hidden = false;
	addEventListener('hashchange', show_page, {signal: signed_in.signal});
	poll(signed_in.signal, 5000, async () => nodes = (await ask('status')).of('status').sort(by('node')));
	show_page();
}

addEventListener('unauthorized', on_unauthorized);
addEventListener('polled', on_polled);
addEventListener('hashchange', () => take_token() && location.reload());
$('#menu').onclick = () => open_menu($('#menu').getAttribute('aria-expanded') !== 'true');
$('nav').onclick = () => open_menu(false);
/* The address names the page, so the link must not change it. */
$('#skip').onclick = (event) => (event.preventDefault(), $('main').focus());
take_token();
start();
