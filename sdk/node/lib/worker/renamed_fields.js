"use strict";
// Finds a field that a deploy has renamed: the stored arguments have the old name, and the schema
// would give the new one its default.

const { validated } = require("../standard_schema.js");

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
    const { path, isChoice, schema: { additionalProperties: others } } = gap;
    const [lost, gained] = [gap.unknown, gap.defaulted]
      .map((names) => names.filter((name) => !earlier.has(placeOf(gap, name))));
    // Without a record, an open object may have fields that its type never had.
    const isRecorded = isChoice ? earlier.has(placeOf(gap, "")) : turn?.operations;
    if (gained.length === 0 || (!isRecorded && others !== false)) continue;
    const old = lost.find((name) => others !== undefined || !isRead(args, schema, gap, name));
    if (old === undefined) continue;
    return `${path}.${old} is unknown, and ${path}.${gained.join(" or ")} would get its default: `
      + `if the field was renamed, keep ${old} in the schema until its jobs have settled`;
  }
  return undefined;
}

/** @param {Gap[]} gaps Returns them for a memo, where "" marks a recorded choice. */
function placesOf(gaps) {
  const places = gaps.flatMap((gap) =>
    [...gap.isChoice ? ["", ...gap.defaulted] : [], ...gap.unknown].map((it) => placeOf(gap, it)));
  return [...new Set(places)].slice(0, PLACES_MAX);
}

module.exports = { placesOf, whyRenamed };
