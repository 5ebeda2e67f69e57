"use strict";
// Converts between the fields of an instance and its stored JSON. A value that JSON lacks is stored
// as an object with one tag, such as {"$date": "…"}. Whatever could not come back is refused.

const { isDeepStrictEqual } = require("node:util");
const { messageOf } = require("../transport.js");

/** @typedef {Record<string, any>} Fields */
/** @typedef {(new () => Fields) & { migrate?: (state: Fields) => Fields }} StateClass */

const DEPTH_MAX = 80;
const ALLOWED = "keep only JSON data, Date, Map, Set and bigint in the state";
const PRIVATE_FIELD = /(?<!\.|static\s+)#[\p{ID_Continue}$]+(?= *([=;}\r\n]|\/[/*]))/gu;
// These are the helpers and the WeakMaps into which compilers turn private fields.
const COMPILED_PRIVATE = /\.set\(this,|__privateAdd\(this, ?\w+,|PrivateFieldInit/;

/** @type {Record<string, (content: any) => unknown>} */
const TAGS = {
  $date: (text) => new Date(new Date(text).toISOString()),
  $map: (pairs) => new Map(pairs.map(revived)),
  $set: (items) => new Set(items.map(revived)),
  $bigint: BigInt,
  $number: Number,
  $undefined: () => undefined,
  $object: revivedFields,
};

/** @param {unknown} value Returns its primitive type, or the name of its class. */
function kindOf(value) {
  if (typeof value !== "object" || value === null) return value === null ? "null" : typeof value;
  const prototype = Object.getPrototypeOf(value) ?? Object.prototype;
  return Object.hasOwn(prototype, "constructor") ? prototype.constructor.name : "derived object";
}

/** @type {(object: Fields, name: string) => any} */
const own = (object, name) => (Object.hasOwn(object, name) ? object[name] : undefined);
/** @type {(names: string[]) => boolean} */
const isTag = (names) => names.length === 1 && Object.hasOwn(TAGS, names[0]);

/** @type {(value: any, path: string, initial?: any, depth?: number) => any} */
function encoded(value, path, initial, depth = 0) {
  const kind = kindOf(value);
  if (kind === "string" || kind === "boolean" || kind === "null") return value;
  if (kind === "undefined") return { $undefined: true };
  if (kind === "bigint") return { $bigint: `${value}` };
  if ((kind === "number" || kind === "Date") && Number.isNaN(+value)) {
    throw new TypeError(`${path} is ${value}: check the request's arguments with an argsSchema`);
  }
  if (kind === "number") return Math.abs(value) < 2 ** 53 ? value : { $number: `${value}` };
  if (kind === "Date") return { $date: value.toISOString() };
  if (depth > DEPTH_MAX) {
    throw new TypeError(`${path.slice(0, 60)}… contains itself, or nests too deeply: ${ALLOWED}`);
  }
  if (kind === "Object") {
    return encodedFields(value, path, kindOf(initial) === "Object" ? initial : {}, depth);
  }
  if (kind !== "Array" && kind !== "Set" && kind !== "Map") {
    throw new TypeError(`${path} has the type ${kind}, which would not come back: ${ALLOWED}`);
  }
  const items = Array.from(value, (item, index) =>
    encoded(item, `${path}[${index}]`, undefined, depth + (kind === "Array" ? 1 : 2)));
  return kind === "Array" ? items : { [kind === "Set" ? "$set" : "$map"]: items };
}

/**
 * A field that `initial` has and the object lacks is stored as undefined, or its default would
 * return with the next request.
 * @type {(object: Fields, path: string, initial?: Fields, depth?: number) => Fields}
 */
function encodedFields(object, path, initial = {}, depth = 0) {
  const hidden = Reflect.ownKeys(object).find((name) => {
    const { enumerable, get } = Object.getOwnPropertyDescriptor(object, name) ?? {};
    return typeof name === "symbol" || !(enumerable || get);
  });
  if (hidden !== undefined) {
    throw new TypeError(`${path}.${String(hidden)} would not be stored: make it an ordinary field`);
  }
  const names = Object.keys({ ...object, ...initial })
    .filter((name) => own(object, name) !== undefined || own(initial, name) !== undefined);
  const fields = Object.fromEntries(names.map((name) =>
    [name, encoded(own(object, name), `${path}.${name}`, own(initial, name), depth + 1)]));
  return isTag(names) ? { $object: fields } : fields;
}

/** @type {(json: Fields) => Fields} */
function revivedFields(json) {
  return Object.fromEntries(Object.entries(json).map(([name, item]) => [name, revived(item)]));
}

/** @type {(json: any) => any} It returns a copy. */
function revived(json) {
  if (typeof json !== "object" || json === null) return json;
  if (Array.isArray(json)) return json.map(revived);
  const names = Object.keys(json);
  return isTag(names) ? TAGS[names[0]](json[names[0]]) : revivedFields(json);
}

/**
 * Gives missing fields copies of their defaults, also in nested objects. The defaults in `recorded`
 * go first, and it gains the others, so that a computed one is the same in each replay.
 * @type {(fields: Fields, initial: Fields, path: string, recorded: Fields) => Fields}
 */
function completed(fields, initial, path, recorded) {
  if (!Object.getPrototypeOf(initial)) Object.setPrototypeOf(fields, null);
  for (const [name, given] of Object.entries(initial)) {
    const place = `${path}.${name}`;
    if (given !== undefined && !Object.hasOwn(fields, name)) {
      fields[name] = revived(recorded[place] ??= encoded(given, place));
    }
    if (kindOf(given) !== "Object" || kindOf(fields[name]) !== "Object") continue;
    completed(fields[name], given, place, recorded);
  }
  for (const name of Object.keys(fields)) if (fields[name] === undefined) delete fields[name];
  return fields;
}

/**
 * Returns the fields for a stored state, or for none, after the class's `migrate`.
 * @type {(Class: StateClass, stored: Fields | null) => Fields}
 */
function fieldsOf(Class, stored) {
  const initial = { ...new Class() };
  return completed(migrated(Class, stored, initial), initial, "state", {});
}

/** @type {(Class: StateClass, stored: Fields | null, initial: Fields) => Fields} */
function migrated(Class, stored, initial) {
  if (!stored || !Class.migrate) return revived(stored ?? {});
  let fields = revived(stored);
  try {
    fields = Class.migrate(fields);
  } catch (cause) {
    throw new TypeError(`migrate has failed: ${messageOf(cause)}`, { cause });
  }
  if (kindOf(fields) !== "Object") throw new TypeError("migrate has not returned a plain object");
  for (const name of Object.keys(initial)) {
    if (!Object.hasOwn(fields, name) || fields[name] !== undefined) continue;
    if (!Object.hasOwn(stored, name)) delete fields[name];
    else if (revived(stored[name]) !== undefined) {
      throw new TypeError(`migrate turns state.${name} into undefined`);
    }
  }
  encodedFields(fields, "state"); // This refuses what could not be stored, such as NaN.
  return structuredClone(fields); // `migrate` may have used constants that instances would share.
}

/**
 * Returns why a field does not fit the class, if one does not. A nested object may be a map, so it
 * may have further keys. But it is saved with all keys of its default, so one that also lacks such
 * a key is from before a rename.
 * @type {(Class: StateClass, fields: Fields, initial: Fields, path?: string) => string | undefined}
 */
function whyUnfit(Class, fields, initial, path = "state") {
  const lacking = Object.keys(initial)
    .find((name) => initial[name] !== undefined && !Object.hasOwn(fields, name));
  for (const [name, value] of Object.entries(fields)) {
    if (value === undefined) continue;
    const [place, given] = [`${path}.${name}`, own(initial, name)];
    if (!Object.hasOwn(initial, name)) {
      if (path === "state") return `${place} is not a field of ${Class.name}`;
      if (lacking !== undefined) return `${place} is unknown, and ${path}.${lacking} is missing`;
    }
    if (value === null || given == null) continue;
    const [kind, wanted] = [kindOf(value), kindOf(given)];
    if (kind !== wanted) {
      return `${place} has the type ${kind}, but its default has the type ${wanted}`;
    }
    const why = kind === "Object" && whyUnfit(Class, value, given, place);
    if (why) return why;
  }
  return undefined;
}

/** The object on which one run of a method works. */
class State {
  #Class;
  #initial;

  /**
   * Throws if the class cannot read the stored state.
   * @param {StateClass} Class
   * @param {Fields | null} stored
   * @param {Fields} [recorded] The defaults that earlier runs of this request have used.
   */
  constructor(Class, stored, recorded = {}) {
    this.#Class = Class;
    this.object = new Class();
    this.#initial = { ...this.object };
    const fields = migrated(Class, stored, this.#initial);
    const why = whyUnfit(Class, fields, this.#initial);
    if (why) throw new TypeError(why);
    completed(fields, this.#initial, "state", recorded);
    for (const name of Object.keys(this.#initial)) this.object[name] = own(fields, name);
  }

  /** Returns the JSON to store, and throws unless the next request would get the same state. */
  save() {
    const stored = encodedFields(this.object, "state", this.#initial);
    const why = whyUnfit(this.#Class, revived(stored), this.#initial);
    if (why) throw new TypeError(`${why}: declare it with a default of this type, or with null`);
    if (!this.#Class.migrate) return stored;
    try {
      const next = encodedFields(new State(this.#Class, stored).object, "state", this.#initial);
      const changed = Object.keys({ ...stored, ...next })
        .find((name) => !isDeepStrictEqual(stored[name], next[name]));
      if (changed !== undefined) throw new TypeError(`migrate changes state.${changed}`);
    } catch (cause) {
      throw new TypeError(`${messageOf(cause)}; let migrate return a current state unchanged`,
        { cause });
    }
    return stored;
  }
}

/**
 * Throws for a class whose state would be lost. No reflection shows private fields, so this reads
 * the source of the class and of its bases.
 * @param {StateClass} Class
 */
function requireStorable(Class) {
  for (let each = Class; each.prototype; each = Object.getPrototypeOf(each)) {
    const source = Function.prototype.toString.call(each);
    const declared = source.matchAll(PRIVATE_FIELD)
      .find(([name]) => source.includes(`.${name}`))?.[0];
    const what = declared ? `the private field ${declared}` : COMPILED_PRIVATE.test(source)
      ? "a private field" : source.endsWith("[native code] }") && "internal state";
    if (!what) continue;
    throw new TypeError(`${each.name} has ${what}, which stepd cannot store: use an ordinary field `
      + "for state, and a static one for a constant");
  }
  encodedFields(new Class(), Class.name);
}

module.exports = { State, encodedFields, fieldsOf, requireStorable, revived };
