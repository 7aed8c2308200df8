/* SPDX-License-Identifier: Apache-2.0 */
/* chart.js - a line through numbers, with its axes */
import {h} from './dom.js';
import {duration, sum} from './format.js';
import {plot} from './readout.js';

/* The time between two lines of the command history. */
const HISTORY_STEP_S = 5;

const compact = new Intl.NumberFormat('en', {notation: 'compact', maximumSignificantDigits: 12});

/* 20K, but 1013.2 */
function label(n) {
	const plain = String(+n.toPrecision(12)), short = compact.format(n);
	return short.length < plain.length ? short : plain;
}

const exact = new Intl.NumberFormat('en', {maximumSignificantDigits: 12});

/* Three round numbers at equal distances that enclose the range, the highest first. */
function ticks(least, most) {
	const unit = 10 ** Math.floor(Math.log10(most / 2 - least / 2 || Math.abs(most) || 1));
	for (const step of [1, 2, 3, 5, 10, 20].map((factor) => factor * unit)) {
		const first = Math.floor(least / step);
		if ((first + 2) * step >= most)
			return [2, 1, 0].map((i) => (first + i) * step);
	}
	return [most, most / 2 + least / 2, least];
}

/* `points` are [seconds ago, value], the oldest first. The axis of the values includes those of `range`. */
export function chart(points, colour, range = []) {
	const values = [...range, ...points.map(([, value]) => value)], span_s = points[0]?.[0] || 0;
	const marks = ticks(Math.min(...values), Math.max(...values)), [top, , bottom] = marks;
	const places = points.map(([ago_s, value]) => [1 - ago_s / span_s, (top - value) / (top - bottom)].map((n) => (100 * n || 0).toFixed(2)));
	const line = places.map((place) => place.join(' ')).join('L');
	const now_ms = Date.now(), time = (ago_s) => new Date(now_ms - 1000 * ago_s)[ago_s < 86400 ? 'toLocaleTimeString' : 'toLocaleString']('en-GB');
	return plot(points.map(([ago_s, value], i) => ({x: Number(places[i][0]), text: () => `${time(ago_s)} · ${exact.format(value)}`})),
		h('div.y-axis', marks.map((n) => h('span', label(n)))),
		h('svg.chart.' + colour, {viewBox: '0 0 100 100', preserveAspectRatio: 'none', 'aria-hidden': 'true'},
			h('path.grid', {d: 'M0 0H100M0 50H100M0 100H100'}),
			places.length > 0 && [h('path.area', {d: `M0 100L${line}H100V100Z`}), h('path.line', {d: `M${line}H100`})]),
		h('div.x-axis', h('span', span_s > 0 && duration(span_s < 60 ? Math.ceil(span_s) : span_s + 30) + ' ago'), h('span', 'now')));
}

/*
 * The sum of all nodes at each time, with the oldest first. Each node has its lines of `history` in this order.
 * Where lines are missing because a node has died or restarted since, the sum that another node has recorded is used.
 */
export function add_up(history, key) {
	const steps = [], n = new Map();
	for (const line of [...history].reverse()) {
		const i = n.get(line.node) || 0;
		n.set(line.node, i + 1);
		steps[i] = [...steps[i] ?? [], line];
	}
	return steps.reverse().map((lines) => lines.find((line) => line.cluster_nodes > lines.length)?.['cluster_' + key] ?? sum(lines, key));
}

/* One value for each step of the command history, with zero at the bottom. */
export function history_chart(totals, colour) {
	return chart(totals.map((n, i) => [(totals.length - 1 - i) * HISTORY_STEP_S, n]), colour, [0, 2]);
}

/*
 * `values` are steps of equal length, with null where nothing was measured. `marks` are {x, colour}, and `labels` {x, text},
 * with x from 0 to 100. time(i) names a step.
 */
export function step_chart(values, colour, marks, labels, time) {
	const scale = ticks(0, Math.max(2, ...values)), x = (i) => (100 * i / values.length).toFixed(2);
	let line = '', area = '', gaps = '';
	values.forEach((value, i) => {
		const y = (100 - 100 * value / scale[0]).toFixed(2);
		if (value === null) {
			gaps += `M${x(i)} 100V0H${x(i + 1)}V100Z`;
		} else {
			line += `${values[i - 1] == null ? 'M' : 'L'}${x(i)} ${y}H${x(i + 1)}`;
			area += `M${x(i)} 100V${y}H${x(i + 1)}V100Z`;
		}
	});
	return plot(values.flatMap((value, i) => value === null ? [] : {x: Number(x(i + .5)), text: () => `${time(i)} · ${exact.format(+value.toFixed(2))}`}),
		h('div.y-axis', scale.map((n) => h('span', label(n)))),
		h('svg.chart.' + colour, {viewBox: '0 0 100 100', preserveAspectRatio: 'none', 'aria-hidden': 'true'},
			h('path.gap', {d: gaps}), h('path.grid', {d: 'M0 0H100M0 100H100' + labels.map((one) => `M${one.x} 0V100`).join('')}),
			marks.map((mark) => h('path.mark.' + mark.colour, {d: `M${mark.x} 0V100`})), h('path.area', {d: area}), h('path.line', {d: line})));
}
