"use strict";
// To TypeScript, a getter is a field and 2 ** 60 is a number, but neither arrives so as plain JSON.
// A sender that knows its reader to be this package writes such a number with an exponent, and
// names the getters in a note, so that reading one warns. Neither changes a digest.

const {
  LargeNumber, NOTE, isPlain, mayHaveNotes, noteOf, setNote, stringify,
} = require("./json.js");

/** @typedef {"arguments" | "result"} Role */
/** @typedef {"json" | "numbers" | "notes"} Form Each adds to the one before it. */

const WARNINGS_MAX = 10;
const DEPTH_MAX = 1000;
// Notes must not push a value over stepd's default limits.
const NOTED_BYTES_MAX = 1000 << 10;
const REMEDY = "give the class a toJSON that returns the fields to send";
const SEES_EXTRA_FIELDS = new RegExp('"(additional|pattern|unevaluated|min|max)Properties":(?!true)'
  + '|"(propertyNames|uniqueItems)":|"(const":\\[*|enum":[^\\]]*)\\{');

/** @type {WeakMap<object, string[]>} */
const gettersByPrototype = new WeakMap([[Object.prototype, []]]);
/** @type {Set<string>} */
const emitted = new Set();

/**
 * @param {object | null} prototype
 * @returns {string[]}
 */
function gettersOf(prototype) {
  if (!prototype) return [];
  let names = gettersByPrototype.get(prototype);
  if (!names) {
    const own = Object.entries(Object.getOwnPropertyDescriptors(prototype))
      .filter(([name, { get }]) => get && name !== "__proto__").map(([name]) => name);
    names = [...new Set([...gettersOf(Object.getPrototypeOf(prototype)), ...own])];
    gettersByPrototype.set(prototype, names);
  }
  return names;
}

/**
 * A received object still lacks its getters if it is sent on.
 * @param {any} object
 */
function lostGettersOf(object) {
  const received = noteOf(object);
  const getters = (received?.getters ?? gettersOf(Object.getPrototypeOf(object)))
    .filter((name) => !Object.prototype.propertyIsEnumerable.call(object, name));
  if (getters.length === 0) return undefined;
  return { owner: received?.owner ?? `${object.constructor?.name}`, getters };
}

/**
 * Returns what to write for a value, and adds its warnings to `losses`. Only the parts that change
 * are copied, and no getter of a class runs, except through `toJSON`.
 * @type {(value: any, form: Form, losses?: Set<string>, field?: string, depth?: number) => any}
 */
function converted(value, form, losses, field = "", depth = 0) {
  if (typeof value !== "object" && typeof value !== "number") return value;
  if (value instanceof Date || ArrayBuffer.isView(value)) return value;
  const data = typeof value?.toJSON === "function" ? value.toJSON(field) : value;
  const isLarge = typeof data === "number" && Math.abs(data) >= 2 ** 53;
  if (isLarge && data > -(2 ** 63) && data < 2 ** 64) {
    if (form !== "json") return new LargeNumber(data);
    losses?.add(`${field || "the value"} is a number beyond 2^53, which arrives as a bigint: send `
      + "a bigint or a string");
  }
  if (typeof data !== "object" || !data) return value;
  if (depth === DEPTH_MAX) throw new RangeError("the value contains itself");
  // A writer must still recognize these objects, to refuse them or to call toJSON only once.
  const staysItself = value instanceof Error || typeof value.then === "function"
    || (Object.hasOwn(data, "toJSON") && typeof data.toJSON === "function");
  const innerForm = staysItself ? "json" : form;
  let hasChanged = false;
  /** @type {(item: unknown, name: string) => unknown} */
  const inner = (item, name) => {
    const sent = converted(item, innerForm, losses, name, depth + 1);
    hasChanged ||= !Object.is(sent, item);
    return sent;
  };
  if (Array.isArray(data) || data instanceof Set) {
    const items = Array.from(data, (item) => inner(item, field));
    if (!hasChanged) return value;
    return data instanceof Set ? new Set(items) : items;
  }
  /** @type {[string, unknown][]} */
  const fields = (data instanceof Map ? [...data] : Object.entries(data))
    .map(([name, item]) => [name, inner(item, String(name))]);
  if (data instanceof Map) return hasChanged ? new Map(fields) : value;
  const note = lostGettersOf(data);
  if (!note) return hasChanged ? Object.fromEntries(fields) : value;
  if (innerForm === "notes") return Object.fromEntries([...fields, [NOTE, note]]);
  const names = note.getters.map((name) => `${note.owner}.${name}`);
  losses?.add(`getters are not sent (${names.join(", ")}): ${REMEDY}`);
  if (!hasChanged) return value;
  const copy = Object.fromEntries(fields);
  setNote(copy, note);
  return copy;
}

/**
 * Returns the richest form that cannot change what the schema accepts.
 * @type {(schema: object | undefined) => Form}
 */
function formFor(schema) {
  return schema && SEES_EXTRA_FIELDS.test(stringify(schema)) ? "numbers" : "notes";
}

/** @param {string} message */
function warnProcess(message) {
  if (emitted.has(message) || emitted.size === 1000) return;
  emitted.add(message);
  process.emitWarning(`stepd: ${message}`);
}

/**
 * Returns what to write for a value, and warns of the parts that will not arrive as inferred.
 * @param {Role} role
 * @param {string} type
 * @param {unknown} value
 * @param {{ form: () => Form, log?: (message: string) => void, isSilent?: boolean }} options
 *   `log` writes to the job's log.
 * @returns {any}
 */
function toSend(role, type, value, { form, log, isSilent }) {
  let sent, losses;
  try {
    if (isPlain(value)) return value;
    sent = converted(value, form(), (losses = new Set()));
    if (sent !== value && Buffer.byteLength(stringify(sent)) > NOTED_BYTES_MAX) {
      sent = converted(value, "numbers", losses);
    }
  } catch {
    return value; // Writing the value reports this error.
  }
  for (const loss of isSilent ? [] : [...losses].slice(0, WARNINGS_MAX)) {
    log?.(`in the ${role} of ${type}, ${loss}`);
    warnProcess(`in the ${role} of ${type}, ${loss}`);
  }
  return sent;
}

/**
 * Makes a received value throw when a getter that it has lost is read.
 * @type {(role: Role, type: string, value: any) => void}
 */
function guardGetters(role, type, value) {
  if (!mayHaveNotes(value)) return;
  for (const item of Object.values(value)) guardGetters(role, type, item);
  const { owner, getters = [] } = noteOf(value) ?? {};
  for (const name of getters) {
    if (name in value || name === "then" || name === "toJSON") continue;
    // A receiver may give the object its class back, or compute the field itself.
    Object.defineProperty(value, name, {
      configurable: true,
      get() {
        const prototype = Object.getPrototypeOf(value) ?? {};
        if (name in prototype) return Reflect.get(prototype, name, this);
        throw new TypeError(`${owner}.${name} is read from the ${role} of ${type}, but getters are `
          + `not sent: ${REMEDY}`);
      },
      set(given) {
        delete value[name];
        this[name] = given;
      },
    });
  }
}

module.exports = { converted, formFor, guardGetters, toSend, warnProcess };
