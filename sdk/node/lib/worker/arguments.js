"use strict";
// During a deploy, a call's arguments may have been accepted by another version's schema (U4).
// A worker checks only their shape (types, required fields and unknown fields), and the patterns
// that stepd cannot compile. A sender also checks the values.

const { isDeepStrictEqual } = require("node:util");
const { hasDefault } = require("../standard_schema.js");

const DEPTH_MAX = 200;
const UNMET = "does not meet its";
const BEYOND_RE2 = /\(\?<?[=!]|(?<!\\)\\([1-9ku]|[pP]\{\w+[_=])/;
const NOT_CHECKED = ["multipleOf", "uniqueItems", "not", "minProperties", "maxProperties"];
/** @type {(value: unknown) => boolean} */
const isNumber = (value) => typeof value === "number" || typeof value === "bigint";
/** @type {Record<string, (value: any, bound: any) => boolean>} Whether the value breaks a rule. */
const BREAKS = {
  const: (value, only) => !isDeepStrictEqual(value, only),
  enum: (value, all) => ![...all].some((each) => isDeepStrictEqual(value, each)),
  minimum: (value, bound) => isNumber(value) && value < bound,
  maximum: (value, bound) => isNumber(value) && value > bound,
  exclusiveMinimum: (value, bound) => isNumber(value) && value <= bound,
  exclusiveMaximum: (value, bound) => isNumber(value) && value >= bound,
  minLength: (value, bound) => typeof value === "string" && [...value].length < bound,
  maxLength: (value, bound) => typeof value === "string" && [...value].length > bound,
  minItems: (value, bound) => Array.isArray(value) && value.length < bound,
  maxItems: (value, bound) => Array.isArray(value) && value.length > bound,
};

/**
 * @typedef {object} Gap An object in the arguments whose fields are not those of its schema.
 * @property {any} object
 * @property {any} schema
 * @property {string} path
 * @property {string} place
 * @property {string[]} unknown The schema lacks these fields.
 * @property {string[]} defaulted The object lacks these fields, and they have defaults.
 * @property {boolean} isChoice The schema is one of several that the object may meet.
 */
/**
 * @typedef {object} Context
 * @property {any} root The whole schema.
 * @property {string} path
 * @property {string} place Like `path`, but the same for all items that share a schema.
 * @property {Record<string, unknown>} [defaults] These go before the schema's, and gain the used.
 * @property {Gap[]} [gaps] It gets those that are found.
 * @property {number} depth
 * @property {boolean} fills Whether missing fields get their defaults.
 * @property {{ isComplete: boolean }} [sender] It learns whether a rule was skipped.
 */

/** @param {unknown} value */
function typeOf(value) {
  if (value === null) return "null";
  if (Array.isArray(value)) return "array";
  return typeof value === "bigint" || Number.isInteger(value) ? "integer" : typeof value;
}

/**
 * @param {any} root
 * @param {string} reference
 */
function referenced(root, reference) {
  return reference.split("/").slice(1)
    .reduce((schema, name) => schema?.[name.replaceAll("~1", "/").replaceAll("~0", "~")], root);
}

/** @type {(pattern: string, text: string) => boolean | undefined} */
function matches(pattern, text) {
  try {
    return new RegExp(pattern, "u").test(text);
  } catch {
    return undefined; // JavaScript cannot read this pattern.
  }
}

/** @type {(value: unknown, schema: any, context: Context) => string | undefined} */
function brokenRule(value, schema, { sender }) {
  const { pattern, format } = schema;
  const isText = typeof value === "string";
  const fits = isText && pattern && (sender || BEYOND_RE2.test(pattern))
    ? matches(pattern, value) : undefined;
  if (fits === false) return "pattern";
  if (!sender) return undefined;
  if ((isText && (pattern || format) && !fits) || NOT_CHECKED.some((name) => name in schema)) {
    sender.isComplete = false;
  }
  return Object.keys(BREAKS).find((name) => schema[name] !== undefined
    && BREAKS[name](value, schema[name]));
}

/** @type {(object: any, schema: any, context: Context) => void} */
function noteGap(object, schema, { gaps, path, place, fills }) {
  const { properties } = schema;
  if (!gaps || !properties) return;
  const unknown = Object.keys(object).filter((name) => !Object.hasOwn(properties, name));
  if (unknown.length === 0 && fills) return;
  const defaulted = Object.keys(properties)
    .filter((name) => !Object.hasOwn(object, name) && hasDefault(properties[name]));
  gaps.push({ object, schema, path, place, unknown, defaulted, isChoice: !fills });
}

/** @type {(value: any, schema: any, context: Context) => string | undefined} */
function fieldMismatch(value, schema, context) {
  noteGap(value, schema, context);
  const { properties = {}, required = [], additionalProperties } = schema;
  const patterned = Object.entries(schema.patternProperties ?? {});
  for (const name of context.fills ? Object.keys(properties) : []) {
    if (Object.hasOwn(value, name)) continue;
    const [defaults, place] = [context.defaults ?? {}, `${context.place}.${name}`];
    const given = place in defaults ? defaults[place] : properties[name]?.default;
    if (given === undefined) continue;
    defaults[place] = given;
    value[name] = structuredClone(given);
  }
  for (const name of required) {
    if (Object.hasOwn(value, name) || properties[name]?.default !== undefined) continue;
    return `${context.path}.${name} is missing`;
  }
  for (const name of Object.keys(value)) {
    const isListed = Object.hasOwn(properties, name);
    const own = isListed ? properties[name]
      : patterned.find(([pattern]) => matches(pattern, name))?.[1] ?? additionalProperties;
    const inner = { ...context, path: `${context.path}.${name}`,
      place: `${context.place}.${isListed ? name : "*"}` };
    const found = mismatch(value[name], own, inner) ?? mismatch(name, schema.propertyNames, inner);
    if (found) return found;
  }
  return undefined;
}

/** @type {(value: unknown[], schema: any, context: Context) => string | undefined} */
function itemMismatch(value, schema, context) {
  const [prefixItems, items] = Array.isArray(schema.items)
    ? [schema.items, schema.additionalItems] : [schema.prefixItems, schema.items];
  for (const [index, item] of value.entries()) {
    const found = mismatch(item, prefixItems?.[index] ?? items,
      { ...context, path: `${context.path}[${index}]`,
        place: `${context.place}[${prefixItems?.[index] ? index : ""}]` });
    if (found) return found;
  }
  return undefined;
}

/** @type {(value: any, schema: any, context: Context) => string | undefined} */
function mismatch(value, schema, outer) {
  if (schema === false) return `${outer.path} is unknown`;
  if (!schema || schema === true || outer.depth > DEPTH_MAX) return undefined;
  const context = { ...outer, depth: outer.depth + 1 };
  const type = typeOf(value);
  const types = Array.isArray(schema.type) ? schema.type : [schema.type ?? type];
  if (!types.includes(type) && !(type === "integer" && types.includes("number"))) {
    return `${context.path} has the type ${type}, not ${types.join(" or ")}`;
  }
  const rule = brokenRule(value, schema, context);
  if (rule) return `${context.path} ${UNMET} ${rule}`;
  const own = type === "object" ? fieldMismatch(value, schema, context)
    : type === "array" && itemMismatch(value, schema, context);
  if (own) return own;
  const target = schema.$ref && referenced(context.root, schema.$ref);
  for (const part of [target, ...schema.allOf ?? []]) {
    const found = mismatch(value, part, context);
    if (found) return found;
  }
  for (const choices of /** @type {unknown[][]} */ ([schema.anyOf, schema.oneOf])) {
    const found = choices?.map((choice) => {
      const count = context.gaps?.length ?? 0;
      const why = mismatch(value, choice, { ...context, fills: false });
      if (why) context.gaps?.splice(count);
      return why;
    });
    if (found?.every(Boolean)) return found[0];
  }
  return undefined;
}

/**
 * Adds the schema's defaults to the arguments, and returns why they are unreadable, if they are.
 * The reason quotes no value, because a value may be a secret.
 * @param {unknown} args
 * @param {object} schema
 * @param {Pick<Context, "defaults" | "gaps" | "sender">} [options]
 */
function whyUnreadable(args, schema, { defaults, gaps, sender } = {}) {
  return mismatch(args, schema,
    { root: schema, path: "args", place: "args", defaults, gaps, depth: 0, fills: true, sender });
}

/** @type {(args: unknown, schema: object) => { why?: string, isComplete: boolean }} */
function checkedFully(args, schema) {
  const sender = { isComplete: true };
  return { why: whyUnreadable(args, schema, { sender }), ...sender };
}

module.exports = { UNMET, checkedFully, whyUnreadable };
