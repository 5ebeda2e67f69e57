"use strict";
// Finds a field that a deploy has renamed: the stored arguments have the old name, and the schema
// would give the new one its default.

const { validated } = require("../standard_schema.js");
const { whyUnreadable } = require("./arguments.js");

/** @typedef {import("./arguments.js").Gap} Gap */

// These keep a function's memo small.
const PLACES_MAX = 500;
const PLACE_LENGTH_MAX = 200;

/** @type {(gap: Gap, name: string) => string} */
const placeOf = ({ place }, name) => `${place}.${name}`.slice(0, PLACE_LENGTH_MAX);

/**
 * Returns whether the schema's library reads a field that its JSON Schema lacks, as for an alias.
 * @type {(args: unknown, schema: object, gap: Gap, name: string) => boolean}
 */
function isRead(args, schema, { object }, name) {
  const value = object[name];
  let hasRead = false;
  Object.defineProperty(object, name, { get: () => ((hasRead = true), value) });
  validated(args, schema);
  Object.defineProperty(object, name, { value, writable: true });
  return hasRead;
}

/**
 * Returns why the arguments must not get their defaults, if a field seems to be renamed.
 * @param {unknown} args
 * @param {any} schema
 * @param {Gap[]} gaps
 * @param {import("../workflow/execution.js").Turn} [turn] A function's memo has its earlier gaps.
 */
function whyRenamed(args, schema, gaps, turn) {
  if (gaps.length === 0) return undefined;
  const earlier = new Set([...turn?.memo?.gaps ?? [], ...Object.keys(turn?.memo?.defaults ?? {})]);
  for (const gap of gaps) {
    const { object, path, schema: { properties, additionalProperties: others } } = gap;
    const [lost, gained] = [gap.unknown, gap.defaulted]
      .map((names) => names.filter((name) => !earlier.has(placeOf(gap, name))));
    // Without a record, an open object may have fields that its type never had.
    const isRecorded = Boolean(turn?.operations) && !gap.isChoice;
    if (!isRecorded && others !== false) continue;
    for (const old of gained.length > 0 ? lost : []) {
      const name = gained.find((each) =>
        !whyUnreadable(structuredClone(object[old]), { ...properties[each], $defs: schema.$defs }));
      if (!name && !isRecorded) continue;
      if (others === undefined && isRead(args, schema, gap, old)) continue;
      return `${path}.${old} is unknown, and ${path}.${name ?? gained[0]} would get its default: `
        + `if the field was renamed, keep ${old} in the schema until its jobs have settled`;
    }
  }
  return undefined;
}

/** @param {Gap[]} gaps Returns them as a function's memo records them. */
function placesOf(gaps) {
  const places = gaps.flatMap((gap) => [...gap.isChoice ? gap.defaulted : [], ...gap.unknown]
    .map((name) => placeOf(gap, name)));
  return [...new Set(places)].slice(0, PLACES_MAX);
}

module.exports = { placesOf, whyRenamed };
