"use strict";
// A worker's turns of workflow functions, and its cache of the blocked ones.

const { randomBytes } = require("node:crypto");
const { parse } = require("../json.js");
const { schemaOf } = require("../registry.js");
const { answerTo, isPermanent } = require("../workflow/errors.js");
const { Execution } = require("../workflow/execution.js");
const { isolated } = require("../workflow/isolation.js");

/** @typedef {import("../workflow/execution.js").Turn} Turn */
/** @typedef {import("../registry.js").WorkflowFunction} WorkflowFunction */
/**
 * `size` is the length of the JSON that the function has received and sent. It stands for the
 * function's memory, which cannot be measured.
 * @typedef {{ execution: Execution, size: number }} Cached
 */

const SIZE_MAX = 128 << 20;

/**
 * Runs a turn to its end, or returns undefined where the turn pauses for a comparison.
 * @template End
 * @param {Generator<string | void, End>} work
 */
function* untilComparison(work) {
  for (;;) {
    const next = work.next();
    if (next.done) return next.value;
    if (next.value === "compare") return undefined;
    yield;
  }
}

/**
 * @param {Execution} execution
 * @param {unknown} error
 */
function failureOf(execution, error) {
  const { failed, ...answer } = answerTo(error, execution.identity.stepType);
  if (!isPermanent(error)) return answer;
  const fields = (failed === undefined ? "" : `,"failed":${failed}`) + execution.takeFields();
  return { ...answer, workflow: `"discard":[${execution.openNumbers().join(",")}]${fields}` };
}

class Turns {
  /** @type {Map<string, Cached>} The first entry has been blocked for longest. */
  #cache = new Map();
  #size = 0;
  #prefix = randomBytes(12).toString("base64url");
  #answers = 0;
  #countMax;
  #entries;
  #ask;
  /** @type {import("../workflow/execution.js").Identity["schemaOf"]} */
  #schemaOf = (operation) => schemaOf(operation, (type) => this.#entries.get(type));

  /**
   * @param {Map<string, import("../registry.js").Entry>} entries
   * @param {number} countMax
   * @param {import("./runner.js").Runner["ask"]} ask
   */
  constructor(entries, countMax, ask) {
    this.#entries = entries;
    this.#countMax = countMax;
    this.#ask = ask;
  }

  /**
   * Returns the answer to a call. Its field `workflow` is the text of JSON fields.
   * @param {{ request: { call: number, args: unknown, workflow: Turn, typed?: boolean },
   *   size: number }} waiting
   * @param {import("../call.js").Call} call
   * @param {Record<string, unknown>} defaults Those that the arguments have been given.
   * @returns {Promise<Record<string, unknown>>}
   */
  async take({ request: { call: number, args, workflow: turn, typed }, size }, call, defaults) {
    const { stepType, job, outermostJob, tenant, idempotencyKey } = call;
    let cached = this.#remove(turn.cache ?? "");
    if (!cached || cached.execution.identity.idempotencyKey !== idempotencyKey
      || cached.execution.sent !== turn.operations) {
      const run = /** @type {WorkflowFunction} */ (this.#entries.get(stepType)?.step.workflow);
      const identity = { stepType, job, outermostJob, tenant, idempotencyKey, defaults,
        schemaOf: this.#schemaOf, isTyped: typed };
      cached = { execution: new Execution(run, args, identity), size: 0 };
      if (turn.operations > 0) {
        const answer = await this.#ask(number, {});
        turn.history = parse(answer).history;
        if (!turn.history || call.cancelled) return { outcome: "not_started" };
        cached.size = answer.length;
      }
    }
    const { execution } = cached;
    const [work, requested] = [execution.take(turn, call), execution.requestedBytes];
    let end;
    while (!end) {
      try {
        end = await isolated(turn.history ? untilComparison(work) : work);
      } catch (error) {
        end = { error };
      }
      const refusal = execution.mismatches.length > 0 && await this.#compare(execution, number);
      if (refusal) return refusal;
    }
    cached.size += execution.requestedBytes - requested;
    if ("error" in end) return failureOf(execution, end.error);
    if ("start" in end) {
      return { outcome: "suspended", workflow: this.#suspend(execution, cached.size + size, end) };
    }
    const discard = end.open.length > 0 ? `,"discard":[${end.open.join(",")}]` : "";
    return { outcome: "succeeded", output: end.output,
      workflow: (discard + execution.takeFields()).slice(1) };
  }

  /**
   * Resolves to the call's answer, unless the operations with other digests fit their records.
   * @param {Execution} execution
   * @param {number} call
   */
  async #compare(execution, call) {
    try {
      while (execution.mismatches.length > 0) {
        const operations = execution.mismatches.map(({ operation }) => operation.number);
        const records = parse(await this.#ask(call, { operations })).history?.arguments;
        if (!records) return { outcome: "not_started" };
        execution.compare(records);
      }
      return undefined;
    } catch (error) {
      return failureOf(execution, error);
    }
  }

  /**
   * @param {Execution} execution
   * @param {number} size
   * @param {import("../workflow/execution.js").Blocked} blocked
   */
  #suspend(execution, size, { start, discard, patches }) {
    const cache = `${this.#prefix}${(this.#answers++).toString(36)}`;
    const text = `"start":[${start.map((operation) => operation.text).join(",")}],`
      + `"discard":[${discard.join(",")}],"patches":${JSON.stringify(patches)},"cache":"${cache}"`
      + execution.takeFields();
    this.#cache.set(cache, { execution, size });
    this.#size += size;
    while (this.#cache.size > this.#countMax || (this.#size > SIZE_MAX && this.#cache.size > 1)) {
      this.#remove(this.#cache.keys().next().value ?? "");
    }
    return text;
  }

  /** @param {string} cache */
  #remove(cache) {
    const cached = this.#cache.get(cache);
    this.#cache.delete(cache);
    this.#size -= cached?.size ?? 0;
    return cached;
  }
}

module.exports = { Turns };
