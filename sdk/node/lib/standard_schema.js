"use strict";
// Schemas of zod and other libraries, through the interfaces of https://standardschema.dev.

const { Retry } = require("./outcomes.js");

/** @type {WeakMap<object, any>} The library's interface for each JSON Schema that it has made. */
const libraries = new WeakMap();
/** @type {WeakSet<object>} Only the library knows the defaults of these schemas. */
const defaulted = new WeakSet();
const OPTIONS = { target: "draft-2020-12", libraryOptions: { unrepresentable: "any" } };

/** @param {any} schema The result of `z.toJSONSchema` has a hidden `~standard`, but is JSON. */
function isStandard(schema) {
  if (!schema?.["~standard"]) return false;
  return Object.getPrototypeOf(schema) !== Object.prototype
    || Object.keys(schema).includes("~standard");
}

/** @type {(type: string, schema: any, side: "input" | "output") => any} */
function jsonSchemaOf(type, schema, side) {
  const { jsonSchema } = schema["~standard"];
  if (jsonSchema) return jsonSchema[side](OPTIONS);
  throw new TypeError(`a schema of ${type} cannot convert itself to JSON Schema: use zod 4.2 or `
    + "later, or pass a JSON Schema");
}

/**
 * A library strips unknown arguments, but an old worker must leave such a call to a newer one.
 * @type {(schema: any, root: any) => void}
 */
function forbidUnknownFields(schema, root) {
  if (schema?.properties) schema.additionalProperties ??= false;
  const named = root.$defs?.[schema?.$ref?.replace("#/$defs/", "")];
  for (const choice of named ? [named] : schema?.anyOf ?? schema?.oneOf ?? []) {
    forbidUnknownFields(choice, root);
  }
}

/**
 * A default may be computed, as a time or an id is, so stepd must not fill in its first value.
 * @param {any} schema
 */
function removeDefaults(schema) {
  if (typeof schema !== "object" || !schema) return;
  if ("default" in schema) defaulted.add(schema);
  delete schema.default;
  const { properties, $defs, ...rest } = schema;
  for (const parts of [properties, $defs, rest]) Object.values(parts ?? {}).forEach(removeDefaults);
}

/** @param {any} schema */
function hasDefault(schema) {
  return schema?.default !== undefined || defaulted.has(schema);
}

/**
 * Returns the JSON Schemas that replace the definition's standard schemas, if it has any.
 * @param {string} type
 * @param {any} definition
 * @param {{ recordsDefaults: boolean }} kind A workflow function must see the same in each replay.
 */
function convertedSchemas(type, definition, { recordsDefaults }) {
  let { argsSchema, outputSchema } = definition ?? {};
  if (!isStandard(argsSchema) && !isStandard(outputSchema)) return undefined;
  if (isStandard(outputSchema)) outputSchema = jsonSchemaOf(type, outputSchema, "output");
  if (!isStandard(argsSchema)) return { outputSchema };
  argsSchema = JSON.parse(JSON.stringify(jsonSchemaOf(type, argsSchema, "input")));
  forbidUnknownFields(argsSchema, argsSchema);
  if (!recordsDefaults) removeDefaults(argsSchema);
  libraries.set(argsSchema, definition.argsSchema["~standard"]);
  return { argsSchema, outputSchema };
}

/**
 * Returns the library's value for the arguments or why it has none, and nothing for plain JSON.
 * @type {(args: unknown, schema?: object) => { value?: unknown, why?: string } | undefined}
 */
function validated(args, schema) {
  const library = schema && libraries.get(schema);
  return library && validatedBy(library, args, "args");
}

/** @type {(library: any, value: unknown, root: string) => { value?: unknown, why?: string }} */
function validatedBy(library, value, root) {
  let result;
  try {
    result = library.validate(value);
  } catch (error) {
    return { why: `the schema threw ${error}` };
  }
  if (result instanceof Promise) {
    result.catch(() => {});
    return { why: "the schema is asynchronous or has thrown: move that check into the step" };
  }
  if (!result?.issues) return result;
  const [{ path = [], message }] = result.issues;
  const names = path.map((/** @type {any} */ part) => String(part?.key ?? part));
  return { why: `${[root, ...names].join(".")}: ${message}` };
}

/**
 * Returns the arguments as the function takes them. A worker has checked them before the call.
 * @type {(args: unknown, schema?: object) => unknown}
 */
function parsedArguments(args, schema) {
  const result = validated(args, schema);
  if (result?.why) throw new Retry("step_unavailable", `the arguments are invalid: ${result.why}`);
  return result ? result.value : args;
}

module.exports = {
  convertedSchemas, hasDefault, isStandard, parsedArguments, validated, validatedBy,
};
