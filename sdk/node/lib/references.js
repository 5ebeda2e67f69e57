"use strict";
// Makes the references in a job, and keeps all other data from being read as one.

const { Refused } = require("./errors.js");
const { pointerOf } = require("./workflow/values.js");

/** @typedef {"step" | "template" | "setting" | "data"} Place */

// No parsed JSON has a symbol. These two are shared with other copies of this package.
const FIELDS = Symbol.for("stepd.reference");
const IS_OWN = Symbol.for("stepd.own");
const DEPTH_MAX = 1000;
const STEP_FIELDS = new Set(["steps", "race", "else", "catch", "finally", "compensate"]);
const TEMPLATES = new Set(["args", "output", "tags", "initial", "fail", "for_each"]);
const PLACEHOLDER = /\$\{[${ ]*(\w*)/g;
/** stepd passes other placeholders on, such as a shell's ${HOME}. */
const VARIABLES = ["args", "steps", "job", "tenant", "now", "secret", "item", "index", "previous",
  "error", "output", "outcome", "execute_key", "scheduled_at", "previous_at", "previous_run_at"];

class Reference {
  /** @param {Record<string, unknown>} fields */
  constructor(fields) {
    Object.defineProperty(this, FIELDS, { value: fields });
  }

  /** @returns {never} */
  toJSON() {
    throw new TypeError("a reference stands where stepd takes only data, so it would arrive as "
      + "text: pass the value itself, or move the reference into the args of a job's step");
  }

  [Symbol.toPrimitive]() {
    throw new TypeError("a reference cannot be part of a string: write text(...) for the whole");
  }
}

/** @type {(pointer: string, fallback?: unknown) => Reference} */
const ref = (pointer, fallback) => new Reference({ $ref: pointer, $default: fallback });
const secret = (/** @type {string} */ name) => new Reference({ $secret: name });
const cel = (/** @type {string} */ expression) => new Reference({ $cel: expression });
const text = (/** @type {string} */ template) => new Reference({ $text: template });
const literal = (/** @type {unknown} */ value) => new Reference({ $literal: value ?? null });

/**
 * Marks an object in the job format that this package has written, and that needs no check.
 * @param {object} fields
 */
function own(fields) {
  return Object.defineProperty(fields, IS_OWN, { value: true });
}

/** @type {(field: string, value: unknown) => Place} */
function placeOf(field, value) {
  if (STEP_FIELDS.has(field)) return "step";
  const isExpression = field === "for_each" && typeof value === "string";
  return TEMPLATES.has(field) && !isExpression ? "template" : "setting";
}

/** @type {(value: any, name: string) => any} */
function jsonOf(value, name) {
  if (value instanceof String) return value.valueOf();
  return typeof value?.toJSON === "function" && !value[FIELDS] ? value.toJSON(name) : value;
}

/** Walks through the fields of a job, and copies only the parts that change. */
class Escaper {
  /** @type {boolean | undefined} */
  expressions;
  hasExpression = false;
  #variables = VARIABLES;
  /** @type {string[]} */
  #path = [];

  /** @type {(name: string, value: any, place: Place) => unknown} */
  visit(name, value, place) {
    if (typeof value === "string") {
      const hasPlaceholder = this.expressions && place === "template" && value.includes("${")
        && value.matchAll(PLACEHOLDER).some(([, each]) => this.#variables.includes(each));
      return hasPlaceholder ? own({ $literal: value }) : value;
    }
    if (typeof value !== "object" || !value || value[IS_OWN] || ArrayBuffer.isView(value)) {
      return value;
    }
    if (this.#path.push(name) > DEPTH_MAX) {
      throw new Refused("the job cannot be sent as JSON: it contains itself", "not_json");
    }
    const data = jsonOf(value, name);
    const sent = data?.[FIELDS] ? this.#reference(data[FIELDS], place)
      : typeof data !== "object" || !data ? this.visit(name, data, place)
        : Array.isArray(data) || data instanceof Set ? this.#list(data, place)
          : this.#object(data, place);
    this.#path.pop();
    return sent === data ? value : sent;
  }

  /** @type {(fields: Record<string, unknown>, place: Place) => object} */
  #reference({ $default: fallback, ...fields }, place) {
    if (place === "data") {
      throw this.#refusal("is a reference inside literal data, so it would arrive as text: move it "
        + "out of stepd.literal(...), or out of the object that has a field with $");
    }
    if ("$cel" in fields || "$text" in fields) {
      this.hasExpression = true;
      if (this.expressions === false) {
        throw this.#refusal("is an expression, but the job has expressions: false; remove that");
      }
    }
    this.visit("$literal", fields.$literal, "data");
    if (fallback !== undefined) fields.$default = this.visit("$default", fallback, place);
    return own(fields);
  }

  /** @type {(list: unknown[] | Set<unknown>, place: Place) => unknown} */
  #list(list, place) {
    const given = Array.isArray(list) ? list : [...list];
    const items = given.map((item, index) =>
      (typeof item === "number" ? item : this.visit(`${index}`, item, place)));
    return items.every((item, index) => Object.is(item, given[index])) ? list : items;
  }

  /** @type {(object: any, place: Place) => unknown} */
  #object(object, place) {
    const fields = object instanceof Map ? Object.fromEntries(object) : object;
    const names = Object.keys(fields);
    const isWrapped = place !== "data" && names.some((name) => name[0] === "$")
      && this.#needsLiteral(fields);
    if (place === "step" && fields.as) this.#variables = [...this.#variables, fields.as];
    let copy;
    for (const name of names) {
      const item = fields[name];
      const inner = place === "step" ? placeOf(name, item) : place;
      const sent = this.visit(name, item, isWrapped ? "data" : inner);
      if (!Object.is(sent, item)) (copy ??= { ...fields })[name] = sent;
    }
    return isWrapped ? own({ $literal: object }) : copy ?? object;
  }

  /**
   * Whether stepd would interpret or refuse a plain object. Throws if it may be meant so.
   * @param {object} object
   */
  #needsLiteral(object) {
    const fields = Object.entries(object).map(([name, item]) => [name, jsonOf(item, name)])
      .filter(([, item]) => !["undefined", "function", "symbol"].includes(typeof item));
    return fields.filter(([name, item]) => {
      const [isSource, isText] = [name === "$cel" || name === "$text", typeof item === "string"];
      const takesText = name === "$secret" || (isSource && this.expressions !== false);
      if ((name === "$ref" && isText && /^(\/|$)/.test(item))
        || (fields.length === 1 && (name === "$literal" || (takesText && isText)))) {
        throw this.#refusal(`is a plain object with ${name}: write stepd.${name.slice(1)}(...), or `
          + "wrap data from outside in stepd.literal(...)");
      }
      return name === "$ref" || name === "$literal" || (isSource && this.expressions);
    }).length > 0;
  }

  /** @param {string} fact */
  #refusal(fact) {
    return new Refused(`${pointerOf(this.#path)} ${fact}`, "bad_reference");
  }
}

/**
 * Returns the job as stepd must get it: only the program's references are references.
 * @param {any} given
 * @param {boolean} [isScheduled] The job's `args` are data, unless a schedule submits it.
 * @returns {any}
 */
function escaped(given, isScheduled) {
  const data = jsonOf(given, "");
  if (typeof data !== "object" || !data || Array.isArray(data)) return given;
  const job = data instanceof Map ? Object.fromEntries(data) : { ...data };
  const expressions = Boolean(job.workflow) || (job.expressions ?? isScheduled);
  const escaper = new Escaper();
  for (const name of Object.keys(job)) {
    if (name === "args" && !isScheduled) continue;
    escaper.expressions = (isScheduled && (name === "args" || name === "tags")) || expressions;
    job[name] = escaper.visit(name, job[name], placeOf(name, job[name]));
  }
  return escaper.hasExpression && expressions === undefined
    ? escaped({ ...data, expressions: true }) : job;
}

module.exports = { cel, escaped, literal, own, ref, secret, text };
