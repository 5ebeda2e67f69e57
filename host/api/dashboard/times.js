// Times and spans as people read them: by their own clock, in two units at most.

import { make } from "./dom.js";
import { number, say } from "./language.js";

const UNITS = [["d", 86_400_000], ["h", 3_600_000], ["min", 60_000], ["s", 1000]];

/** Of milliseconds, in two units at most, or in one. */
export function span(length, units = 2) {
  if (length < 1) return `${number(Math.round(length * 1000))} ${say("unit.us")}`;
  if (length < 1000) return `${number(Math.round(length))} ${say("unit.ms")}`;
  if (length < 10_000) return `${number(Math.round(length / 100) / 10)} ${say("unit.s")}`;
  const first = UNITS.findIndex(([, size]) => length >= size);
  const [name, size] = UNITS[first];
  const whole = Math.floor(length / size);
  const text = `${number(whole)} ${say(`unit.${name}`)}`;
  const next = UNITS[first + 1];
  const rest = next ? Math.floor((length - whole * size) / next[1]) : 0;
  return rest && whole < 10 && units > 1 ? `${text} ${rest} ${say(`unit.${next[0]}`)}` : text;
}

/** A span as the daemon writes it: "250us", "5m". Null stays null. */
export function spanOf(text) {
  const match = /^(\d+)(us|ms|s|m|h|d)$/.exec(text ?? "");
  if (!match) return null;
  const sizes = { us: 0.001, ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };
  return Number(match[1]) * sizes[match[2]];
}

export function bytes(size) {
  const names = ["B", "KiB", "MiB", "GiB", "TiB"];
  const power = size > 0 ? Math.min(Math.floor(Math.log2(size) / 10), names.length - 1) : 0;
  const value = size / 1024 ** power;
  return `${number(value < 10 && power ? Math.round(value * 10) / 10 : Math.round(value))} ` +
    names[power];
}

function two(value) {
  return String(value).padStart(2, "0");
}

export function clock(date) {
  return `${two(date.getHours())}:${two(date.getMinutes())}:${two(date.getSeconds())}`;
}

export function day(date) {
  return `${date.getFullYear()}-${two(date.getMonth() + 1)}-${two(date.getDate())}`;
}

/** As RFC 3339; empty if it is no time. A text without a zone is in the browser's zone. */
export function instantOf(time) {
  const date = new Date(time);
  return Number.isNaN(date.getTime()) ? "" : date.toISOString().replace(".000Z", "Z");
}

/** When it was or will be: the whole time, and in UTC for who points at it. */
export function moment(text) {
  const date = new Date(text);
  return make("time", { datetime: text, title: text }, `${day(date)} ${clock(date)}`);
}

/** How far it is from now. */
export function distance(text) {
  const ahead = new Date(text) - Date.now();
  const words = ahead > 0 ? say("time.in", { span: span(ahead) })
    : say("time.ago", { span: span(Math.max(-ahead, 0), 1) });
  const date = new Date(text);
  return make("time", { datetime: text, title: `${day(date)} ${clock(date)}` }, words);
}
