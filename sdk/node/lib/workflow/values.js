"use strict";
// The data that a workflow function passes on: arguments, secrets and durations.

const { types } = require("node:util");
const { LargeNumber, isPlain, stringify } = require("../json.js");

const DEPTH_MAX = 90;
const NEEDS_NO_ESCAPE = /^[ !#-[\]-~]*$/;
const TIME = /^\d{4}-\d\d-\d\d[T ]\d\d:\d\d(:\d\d(\.\d+)?)?(Z|[+-]\d\d:?\d\d)$/;
const DURATION = /^(\d+(\.\d+)?(us|ms|s|m|h|d) *)+$/;
/** @type {Record<string, number>} */
const UNIT_MS = { us: 0.001, ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };
const DURATION_MS_MAX = 36_525 * UNIT_MS.d;

class Secret {
  /** @param {string} secretName */
  constructor(secretName) {
    this.secretName = secretName;
  }

  [Symbol.toPrimitive]() {
    throw new TypeError(`the secret ${this.secretName} cannot be part of a string: pass it as a `
      + "whole value in a step's arguments");
  }
}

/**
 * @typedef {object} Options
 * @property {boolean} [sorts]
 * @property {boolean} [allowsSecrets]
 * @property {(pointer: string) => unknown} [onSet] It is called for each Set.
 */

/** @param {string[]} path */
function pointerOf(path) {
  return path.map((name) => `/${name.replaceAll("~", "~0").replaceAll("/", "~1")}`).join("");
}

/** @param {string} pointer */
function pathOf(pointer) {
  return pointer.split("/").slice(1)
    .map((part) => part.replaceAll("~1", "/").replaceAll("~0", "~"));
}

/** @type {(root: any, path: string[], value: unknown) => void} */
function putAt(root, path, value) {
  path.slice(0, -1).reduce((inner, name) => inner[name], root)[path[path.length - 1]] = value;
}

/** Writes JSON as json.js does, but refuses what that would silently drop or turn into `{}`. */
class Writer {
  /** @type {Record<string, string>} The names of the secrets, by JSON pointer. */
  secrets = {};
  /** @type {string[]} */
  #path = [];
  #root;
  #options;

  /**
   * @param {string} root What the value is called in errors.
   * @param {Options} options
   */
  constructor(root, options) {
    this.#root = root;
    this.#options = options;
  }

  /**
   * @param {unknown} value
   * @returns {string}
   */
  write(value) {
    if (value === undefined || value === null) return "null";
    if (typeof value === "object") return this.#object(value);
    if (typeof value === "function" || typeof value === "symbol") {
      throw this.#refusal(`is a ${typeof value}: pass only JSON data`);
    }
    // A slice of a text may have cut an emoji in half, and UTF-8 has no such character.
    if (typeof value === "string") return stringify(value.toWellFormed());
    if (typeof value === "bigint" && (value < -(2n ** 63n) || value >= 2n ** 64n)) {
      throw this.#refusal("exceeds 64 bits: pass it as a string");
    }
    if (typeof value === "number" && !Number.isFinite(value)) {
      throw this.#refusal(`is ${value}: pass only JSON data`);
    }
    return stringify(value);
  }

  /** @param {any} value */
  #object(value) {
    if (value instanceof Secret) return this.#secret(value);
    if (value instanceof LargeNumber) return stringify(this.#options.sorts ? +value : value);
    if (typeof value.then === "function") throw this.#refusal("is a promise: await it first");
    if (value instanceof Error) throw this.#refusal("is an error: throw it, or pass its message");
    const data = typeof value.toJSON === "function" ? value.toJSON() : value;
    if (typeof data !== "object" || data === null) return this.write(data);
    if (this.#path.length === DEPTH_MAX) {
      throw new TypeError(`${this.#root} contains itself, or nests deeper than ${DEPTH_MAX} `
        + "levels: pass only JSON data");
    }
    if (data instanceof Set) this.#options.onSet?.(pointerOf(this.#path));
    if (Array.isArray(data) || data instanceof Set) {
      return `[${Array.from(data, (item, index) => this.#child(`${index}`, item)).join(",")}]`;
    }
    const fields = (data instanceof Map ? [...data] : Object.entries(data))
      .filter(([, item]) => item !== undefined);
    if (fields.some(([name]) => typeof name !== "string")) {
      throw this.#refusal("is a Map with a key that is not a string: convert its keys");
    }
    if (this.#options.sorts) fields.sort(([left], [right]) => (left < right ? -1 : 1));
    const texts = fields.map(([name, item]) => `${this.write(name)}:${this.#child(name, item)}`);
    return `{${texts.join(",")}}`;
  }

  /**
   * @param {string} name
   * @param {unknown} value
   */
  #child(name, value) {
    this.#path.push(name);
    const text = this.write(value);
    this.#path.pop();
    return text;
  }

  /** @param {Secret} secret */
  #secret({ secretName }) {
    if (!this.#options.allowsSecrets) {
      throw this.#refusal("is a secret: only the arguments of flow.run can have one");
    }
    this.secrets[pointerOf(this.#path)] = secretName;
    return "null";
  }

  /** @param {string} fact */
  #refusal(fact) {
    return new TypeError(`${[this.#root, ...this.#path].join(".")} ${fact}`);
  }
}

/** @param {string} text */
function quoted(text) {
  return NEEDS_NO_ESCAPE.test(text) ? `"${text}"` : JSON.stringify(text);
}

/**
 * For a few names, an insertion sort ends before Array.prototype.sort has set itself up.
 * @param {object} object
 */
function sortedNames(object) {
  const names = Object.keys(object);
  if (names.length > 12) return names.sort();
  for (let next = 1; next < names.length; next += 1) {
    const name = names[next];
    let place = next;
    for (; place > 0 && names[place - 1] > name; place -= 1) names[place] = names[place - 1];
    names[place] = name;
  }
  return names;
}

/**
 * @param {any} value A plain one.
 * @returns {string}
 */
function sortedJson(value) {
  if (typeof value === "string") return quoted(value);
  if (typeof value !== "object" || value === null) return `${value ?? null}`;
  let text = "";
  if (Array.isArray(value)) {
    for (const item of value) text += text ? `,${sortedJson(item)}` : sortedJson(item);
    return `[${text}]`;
  }
  for (const name of sortedNames(value)) {
    const item = value[name];
    if (item !== undefined) text += `${text && ","}${quoted(name)}:${sortedJson(item)}`;
  }
  return `{${text}}`;
}

/**
 * Returns what a Writer would write, or undefined if the value needs one.
 * @param {unknown} value
 * @param {boolean} [sorts]
 */
function plainJson(value, sorts) {
  if (!isPlain(value)) return undefined;
  const text = sorts ? sortedJson(value) : JSON.stringify(value ?? null);
  return text.includes("\\ud") ? undefined : text;
}

/**
 * Returns the JSON fields `args` and, if there are any, `secrets`.
 * @param {unknown} args
 * @param {Options} options
 */
function argumentFields(args, options) {
  const plain = plainJson(args ?? {}, options.sorts);
  if (plain?.startsWith("{")) return `"args":${plain}`;
  const writer = new Writer("args", options);
  const text = writer.write(args ?? {});
  if (!text.startsWith("{")) throw new TypeError("args is not an object: write { name: value }");
  const secrets = JSON.stringify(writer.secrets);
  return secrets === "{}" ? `"args":${text}` : `"args":${text},"secrets":${secrets}`;
}

/**
 * Returns JSON with sorted fields, so that equal values have equal texts.
 * @param {string} root
 * @param {unknown} value
 */
function canonical(root, value) {
  return plainJson(value, true) ?? new Writer(root, { sorts: true }).write(value);
}

/**
 * Returns JSON with the fields in their own order.
 * @param {string} root
 * @param {unknown} value
 */
function jsonOf(root, value) {
  return plainJson(value) ?? new Writer(root, {}).write(value);
}

/**
 * @param {unknown} duration Milliseconds, of which a negative number counts as 0, or "1h 30m".
 * @returns {number}
 */
function millisecondsOf(duration) {
  let total = typeof duration === "number" ? Math.max(duration, 0) : NaN;
  if (typeof duration === "string" && DURATION.test(duration)) {
    total = [...duration.matchAll(/([\d.]+)([a-z]+)/g)]
      .reduce((sum, [, count, unit]) => sum + Number(count) * UNIT_MS[unit], 0);
  }
  if (total <= DURATION_MS_MAX) return Math.round(total);
  throw new TypeError(`${String(duration)} is not a duration: give milliseconds, or a string such `
    + 'as "1h 30m", of at most 100 years');
}

/**
 * Returns an optional duration as stepd reads it.
 * @param {unknown} duration
 */
function durationText(duration) {
  return duration === undefined ? undefined : `${millisecondsOf(duration)}ms`;
}

/**
 * Returns an instant as stepd reads it.
 * @param {unknown} time
 */
function timeText(time) {
  const isText = typeof time === "string" && TIME.test(time);
  const text = isText || types.isDate(time) ? new Date(time).toJSON() : null;
  // JavaScript takes February 30 for a day in March.
  const isDay = !isText || new Date(time.slice(0, 10)).toJSON()?.startsWith(time.slice(0, 10));
  if (text && TIME.test(text) && isDay) return text;
  throw new TypeError(`${String(time)} is not a time: give a Date, or a string with a zone such as `
    + '"2027-01-01T09:00:00Z"');
}

module.exports = {
  Secret, argumentFields, canonical, durationText, jsonOf, millisecondsOf, pathOf, pointerOf, putAt,
  timeText,
};
