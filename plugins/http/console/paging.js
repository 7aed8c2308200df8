/* SPDX-License-Identifier: Apache-2.0 */
/* paging.js - the place in a long list, whose pages come from many workers and nodes */
import {h} from './dom.js';
import {number} from './format.js';

export class Paging {
	constructor(count) {
		this.count = count;
		this.reset();
	}

	reset() {
		this.keys = [];         /* the last one of each earlier page */
	}

	get after() {
		return this.keys.at(-1);
	}

	/* The first lines of all that have come, and the key to go on with if more follow. */
	merge(lines, pages, is_reversed) {
		const sorted = [...lines].sort((a, b) => (a.key < b.key ? -1 : +(a.key > b.key)) * (is_reversed ? -1 : 1));
		const rows = sorted.slice(0, this.count);
		const has_more = sorted.length > rows.length || pages.some((page) => page.more);
		return {rows, next: has_more ? rows.at(-1)?.key : undefined};
	}

	/* For a list that one node has in order, and that was asked for one line more than a page has. */
	cut(lines, get_key) {
		const rows = lines.slice(0, this.count);
		return {rows, next: lines.length > rows.length ? get_key(rows.at(-1)) : undefined};
	}

	/* The buttons under a page; nothing if there is only one. */
	buttons({rows, next}, total, update) {
		if (!this.keys.length && next === undefined)
			return null;
		const first = this.keys.length * this.count;
		const go = (keys) => () => {
			this.keys = keys;
			update();
		};
		return h('div.pager',
			h('span.soft', rows.length ? `${number(first + 1)}–${number(first + rows.length)}` : 'No more', total ? ' of ' + number(total) : ''),
			h('button.small', {disabled: !this.keys.length, onclick: go(this.keys.slice(0, -1))}, 'Previous'),
			h('button.small', {disabled: next === undefined, onclick: go([...this.keys, next])}, 'Next'));
	}
}
