"use strict";
// JSON that keeps 64-bit integers exact. Node.js 18 has neither JSON.rawJSON nor access to a
// number's source text, so large integers pass through JSON's own functions as marked strings.

const { randomUUID } = require("node:crypto");

const MARK = `bigint-${randomUUID()}:`;
const MARKED = new RegExp(`"${MARK}(-?\\d+)"`, "g");
const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;
const LONG_INTEGER = /^-?[1-9]\d{15,}$/;

/**
 * Like JSON.parse, but an integer beyond Number.MAX_SAFE_INTEGER becomes a bigint.
 * @param {string} text
 * @returns {any}
 */
function parse(text) {
  if (!/\d{16}/.test(text)) return JSON.parse(text);
  const marked = text.replace(STRING_OR_NUMBER, (token) =>
    LONG_INTEGER.test(token) && !Number.isSafeInteger(Number(token)) ? `"${MARK}${token}"` : token);
  return JSON.parse(marked, (_, value) =>
    typeof value === "string" && value.startsWith(MARK) ? BigInt(value.slice(MARK.length)) : value);
}

/**
 * Like JSON.stringify, but writes a bigint as a number and `undefined` as null. Throws a TypeError
 * for NaN and Infinity, which JSON.stringify would silently turn into null.
 * @param {unknown} value
 * @returns {string}
 */
function stringify(value) {
  let marked = false;
  const text = JSON.stringify(value, /** @this {any} */ function (name, converted) {
    // Some applications define BigInt.prototype.toJSON, which has run by now.
    const item = typeof this[name] === "bigint" ? this[name] : converted;
    if (typeof item === "number" && !Number.isFinite(item)) {
      throw new TypeError(`the value of "${name}" is ${item}, which JSON cannot represent`);
    }
    if (typeof item !== "bigint") return item;
    marked = true;
    return MARK + item;
  }) ?? "null";
  return marked ? text.replace(MARKED, "$1") : text;
}

module.exports = { parse, stringify };
