"use strict";
// During a deploy, a call's arguments may have been accepted by another version's schema (U4).
// Only their shape is checked here: types, required fields and unknown fields.

const DEPTH_MAX = 200;

/**
 * @typedef {object} Context
 * @property {any} root The whole schema.
 * @property {string} path
 * @property {number} depth
 * @property {boolean} fills Whether missing fields get their defaults.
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

/** @type {(value: any, schema: any, context: Context) => string | undefined} */
function fieldMismatch(value, schema, context) {
  const { properties = {}, required = [], additionalProperties } = schema;
  for (const name of context.fills ? Object.keys(properties) : []) {
    const given = properties[name]?.default;
    if (given !== undefined && !Object.hasOwn(value, name)) value[name] = structuredClone(given);
  }
  for (const name of required) {
    if (Object.hasOwn(value, name) || properties[name]?.default !== undefined) continue;
    return `${context.path}.${name} is missing`;
  }
  for (const name of Object.keys(value)) {
    const field = Object.hasOwn(properties, name) ? properties[name] : additionalProperties;
    const found = mismatch(value[name], field, { ...context, path: `${context.path}.${name}` });
    if (found) return found;
  }
  return undefined;
}

/** @type {(value: unknown[], schema: any, context: Context) => string | undefined} */
function itemMismatch(value, { prefixItems, items }, context) {
  for (const [index, item] of value.entries()) {
    const found = mismatch(item, prefixItems?.[index] ?? items,
      { ...context, path: `${context.path}[${index}]` });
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
  const own = type === "object" ? fieldMismatch(value, schema, context)
    : type === "array" && itemMismatch(value, schema, context);
  if (own) return own;
  const target = schema.$ref && referenced(context.root, schema.$ref);
  for (const part of [target, ...schema.allOf ?? []]) {
    const found = mismatch(value, part, context);
    if (found) return found;
  }
  for (const choices of /** @type {unknown[][]} */ ([schema.anyOf, schema.oneOf])) {
    const found = choices?.map((choice) => mismatch(value, choice, { ...context, fills: false }));
    if (found?.every(Boolean)) return found[0];
  }
  return undefined;
}

/**
 * Adds the schema's defaults to the arguments, and returns why they are unreadable, if they are.
 * The reason quotes no value, because a value may be a secret.
 * @param {unknown} args
 * @param {object} schema
 */
function whyUnreadable(args, schema) {
  return mismatch(args, schema, { root: schema, path: "args", depth: 0, fills: true });
}

module.exports = { whyUnreadable };
