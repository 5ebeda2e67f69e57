// Charts over time in plain SVG. Every scale is linear and starts at zero.

import { draw } from "./dom.js";
import { clock, day } from "./times.js";

/**
 * @typedef {{since: string, until: string}} Period
 * @typedef {{x: (time: string | number) => number, y: (value: number) => number}} Scale
 *   `x` is in percent of the width, and `y` in pixels from the top.
 */

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const TIME_STEPS = [5 * MINUTE, 15 * MINUTE, HOUR, 3 * HOUR, 6 * HOUR, 24 * HOUR, 48 * HOUR,
  168 * HOUR];
const TIME_LABELS_MAX = 5;

/** @param {number} value */
export function percent(value) {
  return `${Math.round(value * 1000) / 1000}%`;
}

/** The least of 1, 2, 5, 10, 20 and so on that is not below a value. @param {number} value */
function roundStep(value) {
  const power = 10 ** Math.floor(Math.log10(Math.max(value, 1)));
  return power * ([1, 2, 5].find((factor) => power * factor >= value) ?? 10);
}

/** Round times in the browser's zone. @param {number} begin @param {number} end */
function timeTicks(begin, end) {
  const apart = TIME_STEPS.find((step) => (end - begin) / step <= TIME_LABELS_MAX) ?? end - begin;
  const first = new Date(begin);
  const ticks = [];
  for (let minutes = 0; ; minutes += apart / MINUTE) {
    const tick = new Date(first.getFullYear(), first.getMonth(), first.getDate(), 0, minutes);
    if (tick.getTime() > end) return ticks;
    if (tick.getTime() >= begin) ticks.push(tick);
  }
}

/** @param {Date} tick */
function timeLabel(tick) {
  return tick.getHours() + tick.getMinutes() === 0 ? day(tick).slice(5) : clock(tick).slice(0, 5);
}

/**
 * @param {{period: Period, height: number, most: number, label: string, unit?: number,
 *   text: (value: number) => string, marks: (scale: Scale) => any}} own
 *   `most` is the largest value, and the axis counts in whole multiples of `unit`.
 */
export function chart({ period, height, most, label, unit = 1, text, marks }) {
  const [begin, end] = [period.since, period.until].map(Date.parse);
  const apart = roundStep(most / unit / (height > 100 ? 4 : 3)) * unit;
  const lines = Math.max(Math.ceil(most / apart), 1);
  /** @type {Scale} */
  const scale = { x: (time) => ((new Date(time).getTime() - begin) / (end - begin)) * 100,
    y: (value) => height - (value / (lines * apart)) * height };
  const grid = Array.from({ length: lines + 1 }, (_, place) => place * apart).map((value) => [
    draw("line", { class: value === 0 ? "base" : "grid", x1: 0, x2: "100%", y1: scale.y(value),
      y2: scale.y(value) }),
    draw("text", { x: -6, y: scale.y(value) + 4, "text-anchor": "end" },
      value === 0 ? "0" : text(value))]);
  const times = timeTicks(begin, end).map((tick) => {
    const x = percent(scale.x(tick.getTime()));
    return [draw("line", { class: "base", x1: x, x2: x, y1: height, y2: height + 4 }),
      draw("text", { x, y: height + 16, "text-anchor": "middle" }, timeLabel(tick))];
  });
  return draw("svg", { class: "chart", height, role: "img", "aria-label": label },
    grid, times, marks(scale));
}

/**
 * A level line over each bucket, joined to its neighbours. A bucket without a value is a gap.
 * @template {Period} Bucket
 * @param {Bucket[]} buckets @param {(bucket: Bucket) => number | undefined} valueOf
 * @param {Scale} scale @param {string} style
 */
export function stepLine(buckets, valueOf, { x, y }, style) {
  const parts = buckets.map((bucket, place) => {
    const value = valueOf(bucket);
    if (value === undefined) return "";
    const isJoined = place > 0 && valueOf(buckets[place - 1]) !== undefined;
    return `${isJoined ? "L" : "M"}${x(bucket.since)} ${y(value)}H${x(bucket.until)}`;
  });
  return draw("svg", { viewBox: `0 0 100 ${y(0)}`, preserveAspectRatio: "none" },
    draw("path", { class: `series ${style}`, d: parts.join("") }));
}
