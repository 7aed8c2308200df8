/* SPDX-License-Identifier: Apache-2.0 */
/* search.js - the search of the manual. It is no module, because browsers load none from file://. */
'use strict';

const MOST_HITS = 30, SNIPPET_WORDS = 36;
const WORD = /[\p{L}\p{N}]+/gu;
const FILLERS = new Set(('a an and are be can do does for from how i if in is it me my of on or should that the there ' +
	'this to what when where which why with').split(' '));

/* Each word counts as the first one of its group. */
const SYNONYMS = new Map(['max maximum', 'min minimum', 'delet clear remov', 'will lwt', 'identifier id', 'migrat migration switch',
	'encrypt letsencrypt', 'tls ssl', 'permission right', 'folder directory'].flatMap((group) =>
	group.split(' ').map((word, _, all) => /** @type {[string, string]} */ ([word, all[0]]))));

/** Makes "queues", "queued" and "queue" equal. @param {string} word */
function stem(word) {
	const short = word.toLowerCase().replace(/(?<=..)ies$/, 'y').replace(/(?<=..[^s])s$/, '').replace(/(?<=...)(ing|ed|e)$/, '');
	return SYNONYMS.get(short) ?? short;
}

/** @param {string} text */
const stemsOf = (text) => (text.match(WORD) ?? []).map(stem);

/** 1 for the same word, less for one that only begins with the term. @param {string} word @param {string} term */
const likeness = (word, term) => word === term ? 1 : term.length >= 3 && word.startsWith(term) ? 0.4 : 0;

/** @param {string[]} words @param {string} term */
const count = (words, term) => words.reduce((sum, word) => sum + likeness(word, term), 0);

/** @type {[url: string, page: string, heading: string, text: string, weight: number][]} */
const rows = Reflect.get(window, 'searchIndex');
/* The type after the name of an option is no part of its heading. */
const sections = rows.map(([url, page, heading, text, weight]) => (
	{url, page, heading, text, weight, inPage: stemsOf(page), inHeading: stemsOf(heading.replace(/(?<=^\S+): \w+$/, '')), inText: stemsOf(text)}));

/** Rare words count more than common ones, and headings and phrases most. @param {string[]} phrase @param {string[]} terms */
function rank(phrase, terms) {
	const hits = sections.map((section) => ({section, score: 0, found: 0, share: 0}));
	/** @param {string[]} words @param {string[]} part */
	const has = (words, part) => ` ${words.join(' ')} `.includes(` ${part.join(' ')} `);
	for (const term of terms) {
		const scores = sections.map(({inPage, inHeading, inText}) => {
			const n = count(inText, term), own = 2 * n / (n + 0.7 + inText.length / 300) + 2 * Math.min(count(inHeading, term), 1);
			return own && own + 0.5 * Math.min(count(inPage, term), 1);
		});
		const rarity = Math.log(1 + sections.length / (1 + scores.filter(Boolean).length));
		for (const [i, hit] of hits.entries()) {
			hit.score += rarity * scores[i];
			hit.found += scores[i] ? 1 : 0;
			hit.share += scores[i] ? rarity : 0;
		}
	}
	const matching = hits.filter((hit) => hit.found > 0);
	for (const hit of matching) {
		const {inHeading, inText, heading, weight} = hit.section;
		const pairs = terms.slice(1).filter((term, i) => [inHeading, inText].some((words) => has(words, [terms[i], term])));
		const isName = stemsOf(heading.split(':')[0]).join() === phrase.join();
		const bonus = isName ? 3 : has(inHeading, phrase) ? 2 : phrase.length > 1 && has(inText, phrase) ? 1.7 : 1;
		hit.score *= hit.share * weight * bonus * (1 + 0.3 * pairs.length);
	}
	return matching.sort((a, b) => b.score - a.score);
}

/** Strings are inserted as text. @param {string} tag @param {(Node | string)[]} children */
function element(tag, ...children) {
	const made = document.createElement(tag);
	made.append(...children);
	return made;
}

/** The passage that has most of the terms, with these marked. @param {string} text @param {string[]} terms */
function snippet(text, terms) {
	const words = text.split(' ');
	const found = words.map((word) => terms.filter((term) => count(stemsOf(word), term)));
	const worth = found.map((here, i) => here.length &&
		new Set(found.slice(i, i + SNIPPET_WORDS - 8).flat()).size + new Set(found.slice(i, i + terms.length).flat()).size);
	/* An entry begins with its definition, so that is shown if the passage is near it. */
	const best = worth.indexOf(Math.max(...worth)), start = best < SNIPPET_WORDS - 8 ? 0 : best - 8, end = start + SNIPPET_WORDS;
	const shown = words.slice(start, end).flatMap((word, i) => [found[start + i].length ? element('mark', word) : word, ' ']);
	return element('p', start > 0 ? '… ' : '', ...shown, end < words.length ? '…' : '');
}

const field = /** @type {HTMLInputElement} */ (document.querySelector('[name=q]'));
const list = /** @type {HTMLElement} */ (document.getElementById('hits'));
const summary = /** @type {HTMLElement} */ (document.getElementById('summary'));

function search() {
	const phrase = stemsOf(field.value);
	const telling = (field.value.match(WORD) ?? []).filter((word) => !FILLERS.has(word.toLowerCase())).map(stem);
	const terms = [...new Set(telling.length ? telling : phrase)], hits = rank(phrase, terms);
	const best = hits.slice(0, MOST_HITS);
	list.replaceChildren(...best.map(({section: {url, page, heading, text}}) => {
		const link = element('a', heading);
		link.setAttribute('href', url);
		return element('li', link, ' ', element('small', page === heading ? '' : page), snippet(text, terms));
	}));
	summary.textContent = !terms.length ? 'Type a term, an option or a question.' :
		!hits.length ? `Nothing was found for “${field.value}”.` :
		(hits.some((hit) => hit.found === terms.length) ? '' : 'No section has all of these words. ') +
		(best.length < hits.length ? `The best ${best.length} of ${hits.length} results` : 'Results') + ` for “${field.value}”:`;
}

field.value = new URLSearchParams(location.search).get('q') ?? '';
field.addEventListener('input', () => {
	search();
	history.replaceState(null, '', '?' + new URLSearchParams({q: field.value}));
});
document.addEventListener('keydown', (event) => {
	const stops = [field, ...list.querySelectorAll('a')], at = stops.findIndex((stop) => stop === event.target);
	const step = {ArrowDown: 1, ArrowUp: -1}[event.key];
	if (step && at >= 0) {
		event.preventDefault();
		stops[at + step]?.focus();
	}
});
search();
field.focus();
