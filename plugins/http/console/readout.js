/* SPDX-License-Identifier: Apache-2.0 */
/* readout.js - shows the time and the value of a chart under the pointer, and with the arrow keys */
import {h} from './dom.js';

/** @typedef {{x: number, text: () => string}} Point `x` is from 0 to 100. */
/** @typedef {HTMLElement & {points?: Point[], chosen_x?: number | null}} Plot */

/** @type {(plot: Plot) => number} */
const nearest = ({points, chosen_x}) =>
	points.reduce((best, {x}, i) => Math.abs(x - chosen_x) <= Math.abs(points[best].x - chosen_x) ? i : best, 0);

/** @type {(plot: Plot, x: number | null, i?: number) => void} With an `x` of null, nothing is shown. */
function show(plot, x, i = undefined) {
	plot.chosen_x = x;
	const point = x == null ? null : plot.points[i ?? nearest(plot)], readout = /** @type {HTMLElement} */ (plot.lastElementChild);
	readout.replaceChildren(...point ? [h('span', point.text())] : []);
	readout.style.setProperty('--x', (point?.x ?? 0) + '%');
	readout.dataset.index = String(plot.points.indexOf(point));
}

/** @type {(event: any) => void} */
function on_pointer({currentTarget: plot, clientX}) {
	const box = plot.querySelector('svg').getBoundingClientRect();
	show(plot, 100 * (clientX - box.left) / box.width);
}

/** @type {(event: any) => void} */
function on_key(event) {
	const plot = event.currentTarget, now = Number(plot.lastElementChild.dataset.index), last = plot.points.length - 1;
	const i = {ArrowLeft: Math.max(0, now - 1), ArrowRight: Math.min(last, now + 1), Home: 0, End: last}[event.key];
	if (!plot.points[i] || event.altKey)
		return;
	event.preventDefault();
	show(plot, plot.points[i].x, i);
}

/** @type {(points: Point[], ...children: any[]) => HTMLElement} */
export const plot = (points, ...children) => Object.assign(h('div.plot', {
	key: 'plot', tabindex: 0, role: 'group', 'aria-label': 'Chart. The left and right arrow keys read its values.',
	onpointermove: on_pointer, onpointerdown: on_pointer, onkeydown: on_key,
	onpointerleave: ({currentTarget: own}) => own === document.activeElement || show(own, null),
	onfocus: ({currentTarget: own}) => show(own, own.chosen_x ?? 100),
	onblur: ({currentTarget: own}) => show(own, null),
	onrenew: (own) => show(Object.assign(own, {points}), own.chosen_x),
}, children, h('div.readout', {role: 'status'})), {points});
