// Errors and other texts of any length, in a bounded space.

import { address } from "./access.js";
import { make } from "./dom.js";
import { jsonText } from "./exact_json.js";
import { say } from "./language.js";

/** @typedef {{code: string, message?: string, class?: string}} Failure */

const UNFOLDED_MAX = 240; // characters
const SUMMARY_LENGTH = 160;

const CLASS_PREFIX = "exception:";

/**
 * Returns the code as a filter takes it, with the class of an exception (R14).
 * @param {{code: ?string, class?: string}} error
 */
export function codeOf(error) {
  return error.class ? CLASS_PREFIX + error.class : error.code;
}

/** Of such a code, people need only the class. @param {string} code */
export function codeText(code) {
  return code.startsWith(CLASS_PREFIX) ? code.slice(CLASS_PREFIX.length) : code;
}

/** A word may be a code, or the class of an exception. @param {string} text */
export function errorCodesOf(text) {
  const mayBeClass = /^[\w.:]+$/.test(text) && /[A-Z]|::/.test(text);
  return mayBeClass && !text.startsWith(CLASS_PREFIX) ? [text, CLASS_PREFIX + text] : [text];
}

/** The message of an exception begins with its class. @param {?Failure} [error] */
export function errorText(error) {
  if (!error) return "";
  if (error.code === "exception" && error.message) return error.message;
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
  if (error?.class) {
    return [make("code", { class: "code" }, error.class), error.message?.slice(error.class.length)];
  }
  if (error?.code === "exception") return errorText(error);
  return error && [error.code && make("code", { class: "code" }, error.code), " ",
    error.message !== error.code && error.message];
}

/** Shows the `summary` of a job or an operation. @param {Record<string, unknown>} [summary] */
export function summaryLine(summary = {}) {
  return Object.entries(summary).map(([name, value]) => [" ", make("span", { class: "argument" },
    make("span", { class: "quiet" }, `${name}=`),
    typeof value === "string" ? value : jsonText(value))]);
}

/** @param {string} type */
export function stepTypeLink(type) {
  return make("a", { href: address("/step-types", { name: type }) }, make("code", {}, type));
}

/**
 * A loop or compensation of a single step repeats its id, as in reserve[2].reserve.reserve.
 * @param {string} path @returns {string} The path without such repeats at its end.
 */
export function shortPath(path) {
  return path.replace(/(?<=^|\.)(([^.[\]]+)(?:\[\d+\])?)(?:\.\2)+$/, "$1");
}

/**
 * Words a path such as daily[0..1] for people. Operations go by their labels.
 * @param {string} path @param {?import("./job_tree.js").Tree} tree
 */
export function pathInWords(path, tree) {
  if (path.endsWith("..]")) return say("path.rest", { step: path.slice(0, path.lastIndexOf("[")) });
  const [, loop, first, last = first, rest] = /^(.*)\[(\d+)(?:\.\.(\d+))?\](.*)$/.exec(path) ?? [];
  if (!loop) return path;
  const n = Number(last) - Number(first) + 1;
  const bodies = tree?.steps.findLast((entry) => entry.path === loop)?.bodies ?? [];
  if (!bodies[0]?.operation) {
    return say("path.iterations", { n, step: shortPath(loop + rest), first, last });
  }
  const labels = bodies.filter(({ iteration }) => Number(iteration) >= Number(first) &&
    Number(iteration) <= Number(last)).map(({ label }) => label);
  if (labels.length < n) return say("function.operations", { n });
  return [...new Set(labels)].map((label) => {
    const times = labels.filter((each) => each === label).length;
    return times > 1 ? `${label} × ${times}` : label;
  }).join(", ");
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
