/* SPDX-License-Identifier: Apache-2.0 */
/* chart.js - a line through numbers */
import {h} from './dom.js';

/* `points` are [x, y], each from 0 to 1. */
export function chart(points, colour) {
	const places = points.map(([x, y]) => [(100 * x).toFixed(2), (97 - 92 * y).toFixed(2)]);
	const line = places.map((place) => place.join(' ')).join('L');
	return h('svg.chart.' + colour, {viewBox: '0 0 100 100', preserveAspectRatio: 'none', 'aria-hidden': 'true'},
		places.length > 1 && [h('path.area', {d: `M${places[0][0]} 100L${line}L${places.at(-1)[0]} 100Z`}), h('path.line', {d: 'M' + line})]);
}

/* The sum of all nodes at each time, with the oldest first. Each node has its lines of `history` in this order. */
export function add_up(history, ...keys) {
	const totals = [], n = new Map();
	for (const line of [...history].reverse()) {
		const i = n.get(line.node) || 0;
		n.set(line.node, i + 1);
		totals[i] = keys.reduce((total, key) => total + line[key], totals[i] || 0);
	}
	return totals.reverse();
}

/* Totals of add_up(), with zero at the bottom. */
export function history_chart(totals, colour) {
	const most = Math.max(1, ...totals) * 1.1;
	return chart(totals.map((n, i) => [i / (totals.length - 1), n / most]), colour);
}
