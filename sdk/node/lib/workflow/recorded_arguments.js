"use strict";
// An operation whose digest differs still fits its record if only the order of a Set has changed,
// or if it has new fields at their defaults.

const { parse } = require("../json.js");
const { whyUnreadable } = require("../worker/arguments.js");
const { MAP, digestOfRequest } = require("./operations.js");
const { Secret, canonical, pathOf, pointerOf, putAt } = require("./values.js");

/**
 * @typedef {object} Mismatch
 * @property {import("./operations.js").Operation} operation
 * @property {string} name A wait that starts again gets another name and number.
 * @property {number} number
 * @property {string} text The operation's JSON.
 * @property {string} digest The recorded one.
 * @property {object | undefined} schema That of the step's arguments, if this worker knows it.
 * @property {Record<string, unknown>} defaults Those filled into the function's own arguments.
 */

const textOf = (/** @type {unknown} */ value) => canonical("args", value);
/** @type {(value: unknown) => boolean} */
const isContainer = (value) => typeof value === "object" && value !== null;

/**
 * Returns a copy of the arguments with each Set in the record's order, and without the fields that
 * the record lacks, which it lists as `dropped`.
 * @param {unknown} args
 * @param {unknown} record
 * @param {Set<string>} sets Their JSON pointers.
 */
function reshaped(args, record, sets) {
  /** @type {{ path: string[], value: unknown }[]} */
  const dropped = [];
  /** @type {(value: any, recorded: any, path: string[]) => any} */
  const visit = (value, recorded, path) => {
    if (!isContainer(value) || !isContainer(recorded)) return value;
    if (Array.isArray(value) !== Array.isArray(recorded)) return value;
    if (Array.isArray(value)) {
      const isSameSet = sets.has(pointerOf(path))
        && value.map(textOf).sort().join() === recorded.map(textOf).sort().join();
      return isSameSet ? recorded
        : value.map((item, index) => visit(item, recorded[index], [...path, `${index}`]));
    }
    return Object.fromEntries(Object.entries(value).flatMap(([name, item]) => {
      const below = [...path, name];
      if (Object.hasOwn(recorded, name)) return [[name, visit(item, recorded[name], below)]];
      dropped.push({ path: below, value: item });
      return [];
    }));
  };
  return { kept: visit(args, record, []), dropped };
}

/**
 * Returns the fields of an operation's JSON, with its secrets in `args` as stepd records them.
 * @param {string} request
 */
function argumentsOf(request) {
  const { args, secrets = {}, step } = parse(request);
  for (const [pointer, name] of Object.entries(secrets)) {
    putAt(args, pathOf(pointer), { $secret: name });
  }
  return { args, secrets, step };
}

/**
 * @param {Mismatch} mismatch
 * @param {unknown} record The arguments that the step got. stepd may have added defaults.
 */
function fitsRecord({ operation, text: request, digest, schema, defaults }, record) {
  const { args, secrets, step } = argumentsOf(request);
  const { kept, dropped } = reshaped(args, record, new Set(operation.sets));
  const text = textOf(kept);
  const [filled, original] = [parse(text), parse(text)];
  for (const [pointer, name] of Object.entries(secrets)) {
    if (dropped.some(({ path }) => `${pointer}/`.startsWith(`${pointerOf(path)}/`))) return false;
    putAt(filled, pathOf(pointer), name);
    putAt(original, pathOf(pointer), new Secret(name));
  }
  for (const each of operation.type.startsWith(MAP) ? filled.items : [filled]) {
    if (schema) whyUnreadable(each, schema);
  }
  const areDefaults = dropped.every(({ path, value }) => [
    path.reduce((inner, name) => inner?.[name], filled),
    ...Object.keys(defaults).filter((place) => place.endsWith(`.${path.at(-1)}`))
      .map((place) => defaults[place]),
  ].some((given) => given !== undefined && textOf(given) === textOf(value)));
  const kind = step ? "step" : "workflow";
  return areDefaults && (text === textOf(record)
    || digestOfRequest({ kind, target: operation.type, args: original, options: {} }) === digest);
}

module.exports = { argumentsOf, fitsRecord };
