"use strict";
// JSON that keeps 64-bit integers exact.

/** @type {{ rawJSON: (text: string) => object }} TypeScript does not declare it. */
const { rawJSON } = Object(JSON);

const LONG_INTEGER = /^-?[1-9]\d{15,}$/;
// V8 skips ahead for a pattern that is written out, but not for a count. Ids and keys have long
// runs of digits too, but within strings, where the look-behind rarely fits. Most numbers of 16
// digits are safe, such as times in microseconds.
const LONG_NUMBER = new RegExp(`${"\\d".repeat(16)}(?<=(?:^|[:,[\\s])-?(?:9|\\d\\d)\\d{15})`);
const PLAIN_DEPTH_MAX = 32;
/** This field of an object names the getters that were not sent with it. */
const NOTE = "__stepd__";

/** @typedef {{ owner: string, getters: string[] }} Note */

/** @type {WeakMap<object, Note> | undefined} Most processes never have a note. */
let notes;

/** It is written with an exponent, so that `parse` does not take it for a bigint. */
class LargeNumber extends Number {}

/** @type {(object: object, note: Note) => void} */
function setNote(object, note) {
  (notes ??= new WeakMap()).set(object, note);
}

/** @param {object} object */
function noteOf(object) {
  return notes?.get(object);
}

/** @param {unknown} value */
function mayHaveNotes(value) {
  return notes !== undefined && !isPlain(value);
}

/** @type {(name: string, value: any, context?: any) => unknown} */
function revived(_, value, { source }) {
  if (typeof value === "number") {
    return !Number.isSafeInteger(value) && LONG_INTEGER.test(source) ? BigInt(source) : value;
  }
  const note = value?.[NOTE];
  if (typeof note?.owner === "string" && Array.isArray(note.getters)
    && note.getters.every((/** @type {unknown} */ name) => typeof name === "string")) {
    setNote(value, note);
    delete value[NOTE];
  }
  return value;
}

/**
 * Like JSON.parse, but an integer beyond Number.MAX_SAFE_INTEGER becomes a bigint, and only
 * `noteOf` shows a note.
 * @param {string} text
 * @param {number} [from] The text before this index is known to have neither.
 * @returns {any}
 */
function parse(text, from = 0) {
  const rest = text.slice(from);
  if (!LONG_NUMBER.test(rest) && !rest.includes(NOTE)) return JSON.parse(text);
  return JSON.parse(text, revived);
}

/** @param {string} text `stringify` turns the result into this text again. */
function parseVerbatim(text) {
  /** @type {(name: string, value: any, context?: any) => unknown} */
  const keep = (_, value, { source }) =>
    (typeof value === "number" && !isPlain(value) ? rawJSON(source) : value);
  return JSON.parse(text, keep);
}

/**
 * @param {Map<unknown, unknown>} map
 * @param {string} name
 */
function objectOf(map, name) {
  if ([...map.keys()].every((key) => typeof key === "string")) return Object.fromEntries(map);
  throw new TypeError(`the value of "${name}" is a Map with a key that is not a string`);
}

/**
 * Whether JSON.stringify alone writes the value without a loss. Most values are plain, and this
 * test costs a fraction of a replacer.
 * @param {any} value
 * @returns {boolean}
 */
function isPlain(value, depth = 0) {
  if (typeof value === "number") return Math.abs(value) < 2 ** 53;
  if (typeof value !== "object") {
    return typeof value === "string" || typeof value === "boolean" || value === undefined;
  }
  if (value === null) return true;
  if (depth === PLAIN_DEPTH_MAX || "toJSON" in value) return false;
  const prototype = Object.getPrototypeOf(value);
  if (prototype === Array.prototype && Array.isArray(value)) {
    for (const item of value) if (!isPlain(item, depth + 1)) return false;
    return true;
  }
  if (prototype !== Object.prototype || notes?.has(value)) return false;
  for (const name in value) if (!isPlain(value[name], depth + 1)) return false;
  return true;
}

/**
 * Like JSON.stringify, but writes a bigint as a number, `undefined` as null, a Map as an object and
 * a Set as an array. Throws a TypeError for NaN and Infinity, which would silently become null.
 * @param {unknown} value
 * @returns {string}
 */
function stringify(value) {
  if (isPlain(value)) return JSON.stringify(value) ?? "null";
  return JSON.stringify(value, /** @this {any} */ function (name, converted) {
    // Some applications define BigInt.prototype.toJSON, which has run by now.
    const item = typeof this[name] === "bigint" ? this[name] : converted;
    if (typeof item === "number" && !Number.isFinite(item)) {
      throw new TypeError(`the value of "${name}" is ${item}, which JSON cannot represent`);
    }
    if (item instanceof Set) return [...item];
    if (item instanceof Map) return objectOf(item, name);
    // Written as digits alone, 1e20 would be an integer beyond 64 bits, which stepd refuses.
    const needsExponent = item instanceof LargeNumber
      || (typeof item === "number" && (item >= 2 ** 64 || item <= -(2 ** 63)));
    if (typeof item !== "bigint" && !needsExponent) return item;
    return rawJSON(needsExponent ? item.toExponential() : String(item));
  }) ?? "null";
}

module.exports = {
  LargeNumber, NOTE, isPlain, mayHaveNotes, noteOf, parse, parseVerbatim, setNote, stringify,
};
