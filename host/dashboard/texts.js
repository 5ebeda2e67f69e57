// Errors and other texts of any length, in a bounded space.

import { make } from "./dom.js";
import { say } from "./language.js";

/** @typedef {{code: string, message?: string}} Failure */

const UNFOLDED_MAX = 240; // characters
const SUMMARY_LENGTH = 160;

/** @param {?Failure} [error] */
export function errorText(error) {
  if (!error) return "";
  const saysMore = error.message && error.message !== error.code;
  return saysMore ? `${error.code}: ${error.message}` : error.code;
}

/** A long text shows its beginning until it is opened. @param {string} text */
export function folded(text) {
  const characters = [...text];
  if (characters.length <= UNFOLDED_MAX) return text;
  return make("details", { class: "folded" },
    make("summary", {}, `${characters.slice(0, SUMMARY_LENGTH).join("")}… `,
      make("span", { class: "unfold" }, say("text.unfold", { n: characters.length }))),
    make("pre", {}, text));
}

/** At most two lines, for a row whose own page has the whole text. @param {any[]} content */
export function clamped(...content) {
  return make("div", { class: "clamped" }, content);
}

/** @param {?Failure} [error] */
export function errorLine(error) {
  return error && [error.code && make("code", { class: "code" }, error.code), " ",
    error.message !== error.code && error.message];
}

/**
 * A loop or compensation of a single step repeats its id, as in reserve[2].reserve.reserve.
 * @param {string} path @returns {string} The path without such repeats at its end.
 */
export function shortPath(path) {
  return path.replace(/(?<=^|\.)(([^.[\]]+)(?:\[\d+\])?)(?:\.\2)+$/, "$1");
}

/** @param {string} text */
export function isJobId(text) {
  return /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i.test(text);
}

/** @type {?Intl.Collator} Made on first use, because that takes some milliseconds. */
let collator = null;

/** The order in which 2 comes before 10. @param {string} one @param {string} other */
export function numericOrder(one, other) {
  collator ??= new Intl.Collator("en", { numeric: true });
  return collator.compare(one, other);
}
