/* SPDX-License-Identifier: Apache-2.0 */
/* format.js - numbers, sizes and times, as people read them */

const whole = new Intl.NumberFormat('en', {maximumFractionDigits: 0});
const short = new Intl.NumberFormat('en', {notation: 'compact', maximumSignificantDigits: 3});

export const number = (n) => (n < 1e6 ? whole : short).format(n);
export const count = (n, thing) => number(n) + ' ' + thing + (n === 1 ? '' : 's');
export const sum = (lines, key) => lines.reduce((total, line) => total + (line[key] || 0), 0);
export const by = (key) => (a, b) => (a[key] || '').localeCompare(b[key] || '', 'en', {numeric: true});
export const group_by = (lines, get_key) => [...new Set(lines.map(get_key))].map((key) => lines.filter((line) => get_key(line) === key));
export const sentence = (text) => text.charAt(0).toUpperCase() + text.slice(1) + (text.endsWith('.') ? '' : '.');

/* The process that fails a node over is named after that node and its journal, as in "node3~1a2b3c4d". */
export const node_name = (label) => label?.replace(/~[0-9a-f]{8}$/, '');

export function bytes(n) {
	const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
	let i = 0;
	for (; n >= 1000 && i < units.length - 1; i++)
		n /= 1024;
	return (n < 10 && i > 0 ? n.toFixed(1) : whole.format(n)) + ' ' + units[i];
}

export function duration(s) {
	if (s >= 2 * 86400)
		return Math.floor(s / 86400) + ' days';
	const [size, unit] = s >= 3600 ? [3600, 'h'] : s >= 60 ? [60, 'min'] : [1, 's'];
	return Math.floor(Math.max(0, s) / size) + ' ' + unit;
}

export const ago = (s) => s < 2 ? 'just now' : duration(s) + ' ago';

export function rate(per_minute) {
	if (per_minute < 60)
		return per_minute ? per_minute + '/min' : '';
	return (per_minute < 600 ? +(per_minute / 60).toFixed(1) : number(per_minute / 60)) + '/s';
}

export const clock = (ms) => new Date(ms).toLocaleTimeString('en-GB') + '.' + String(ms % 1000).padStart(3, '0');
