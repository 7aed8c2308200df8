/* SPDX-License-Identifier: Apache-2.0 */
/* icons.js - small drawings, as lines in a square of 24 */
import {h} from './dom.js';

const circle = (x, y, r) => `M${x - r} ${y}a${r} ${r} 0 1 0 ${2 * r} 0a${r} ${r} 0 1 0 ${-2 * r} 0`;

const paths = {
	overview: 'M3 13h4l3-8 4 14 3-6h4',
	cluster: circle(12, 5.5, 2.5) + circle(5.5, 18, 2.5) + circle(18.5, 18, 2.5) + 'M10.7 8l-4 7.5M13.3 8l4 7.5M8.5 18h7',
	history: circle(12, 12, 8.5) + 'M12 7v5l3.5 2',
	clients: 'M7 7h10v10H7zM10 7V3.5M14 7V3.5M10 17v3.5M14 17v3.5M7 10H3.5M7 14H3.5M17 10h3.5M17 14h3.5',
	groups: 'M3.5 12h17M9 12l5-6.5h6.5M9 12l5 6.5h6.5',
	topics: 'M4 5h9M7 5v14h4M7 12h4M14.5 12H20M14.5 19H20',
	publish: 'M20 4L4 11l6.5 2.5L13 20zM20 4l-9.5 9.5',
	why: circle(12, 12, 8.5) + 'M9.6 9.8a2.5 2.5 0 1 1 3.6 2.2c-.8.5-1.2.9-1.2 1.7M12 16.5v.1',
	trace: circle(10.5, 10.5, 6.5) + 'M15.5 15.5L20.5 20.5',
	users: circle(12, 8, 3.7) + 'M4.5 20a7.5 6 0 0 1 15 0',
	roles: 'M12 3.5l7 2.7v5.3c0 4.2-2.8 7.3-7 9-4.2-1.7-7-4.8-7-9V6.2z',
	bans: circle(12, 12, 8.5) + 'M6 6l12 12',
	bridges: 'M4 8h15M15.5 4.5L19 8l-3.5 3.5M20 16H5M8.5 12.5L5 16l3.5 3.5',
	queues: 'M3.5 7h17v10h-17M16 7v10M11.5 7v10',
	letters: 'M3.5 6h17v12h-17zM3.5 7l8.5 6.5L20.5 7',
	exports: 'M5 6.5a7 3 0 1 0 14 0a7 3 0 1 0-14 0v11a7 3 0 0 0 14 0v-11M5 12a7 3 0 0 0 14 0',
	good: 'M6.5 12.5l3.7 3.7L17.5 8.5',
	warn: 'M12 6.5v7M12 17.4v.1',
	bad: 'M8 8l8 8M16 8l-8 8',
	open: 'M9.5 7l5 5-5 5',
};

export const icon = (name) => h('svg.icon', {viewBox: '0 0 24 24', 'aria-hidden': 'true'}, h('path', {d: paths[name]}));

/* `level` is good, warn or bad. */
export const sign = (level) => h('span.sign.' + level, icon(level));
