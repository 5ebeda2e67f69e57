"use strict";
// A worker's turns of workflow functions, and its cache of the blocked ones.

const { randomBytes } = require("node:crypto");
const { parse } = require("../json.js");
const { schemaOf } = require("../registry.js");
const { answerTo, isPermanent } = require("../workflow/errors.js");
const { Execution } = require("../workflow/execution.js");
const { isolated } = require("../workflow/isolation.js");
const { placesOf } = require("./renamed_fields.js");

/** @typedef {import("../workflow/execution.js").Turn} Turn */
/** @typedef {import("../registry.js").WorkflowFunction} WorkflowFunction */
/**
 * `size` is the length of the JSON that the function has received and sent. It stands for the
 * function's memory, which cannot be measured.
 * `name` is the `cache` of its last answer, and `bug` has occurred since then.
 * @typedef {{ execution: Execution, size: number, name?: string, bug?: Error,
 *   wakes?: NodeJS.Timeout }} Cached
 */

const SIZE_MAX = 128 << 20;
// One function with a very long history leaves room for small ones, so none displaces it.
const SHARE_MAX = 96 << 20;
const WAKE_EVERY_MS = 1000;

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
 * @param {import("../call.js").Call} call
 */
function failureOf(execution, error, call) {
  const { failed, ...answer } = answerTo(error, call);
  if (!isPermanent(error)) return answer;
  const fields = (failed === undefined ? "" : `,"failed":${failed}`) + execution.takeFields();
  return { ...answer, workflow: `"discard":[${execution.openNumbers().join(",")}]${fields}` };
}

class Turns {
  /** @type {Map<string, Cached>} The key is the idempotency key. The first entry is the oldest. */
  #cache = new Map();
  #size = 0;
  #prefix = randomBytes(12).toString("base64url");
  #answers = 0;
  #countMax;
  #entries;
  #runner;
  /** @type {import("../workflow/execution.js").Identity["schemaOf"]} */
  #schemaOf = (operation) => schemaOf(operation, (type) => this.#entries.get(type));

  /**
   * @param {Map<string, import("../registry.js").Entry>} entries
   * @param {number} countMax
   * @param {import("./runner.js").Runner} runner
   */
  constructor(entries, countMax, runner) {
    this.#entries = entries;
    this.#countMax = countMax;
    this.#runner = runner;
  }

  /**
   * Returns the answer to a call. Its field `workflow` is the text of JSON fields.
   * @param {{ request: { call: number, args: unknown, workflow: Turn, typed?: boolean },
   *   size: number }} waiting
   * @param {import("../call.js").Call} call
   * @param {Record<string, unknown>} defaults Those that the arguments have been given.
   * @param {import("./arguments.js").Gap[]} gaps
   * @returns {Promise<Record<string, unknown>>}
   */
  async take({ request, size }, call, defaults, gaps) {
    const { call: number, args, workflow: turn, typed } = request;
    const { stepType, job, outermostJob, firstJob, tenant, idempotencyKey } = call;
    let cached = this.#cache.get(idempotencyKey);
    if (cached?.name !== turn.cache || cached?.execution.sent !== turn.operations) {
      cached = undefined;
    }
    if (cached?.bug) {
      // The function stays cached, because a replay would hide its bug again.
      clearInterval(cached.wakes);
      return failureOf(cached.execution, cached.bug, call);
    }
    this.forget(idempotencyKey);
    if (!cached) {
      const { workflow, argsSchema, hasParameters } = this.#entries.get(stepType)?.step ?? {};
      const run = /** @type {WorkflowFunction} */ (workflow);
      const identity = { stepType, job, outermostJob, firstJob, tenant, idempotencyKey, defaults,
        schemaOf: this.#schemaOf, isTyped: typed, gaps: placesOf(gaps), argsSchema, hasParameters };
      cached = { execution: new Execution(run, args, identity), size: 0 };
      cached.execution.onStray = this.#wake.bind(this, cached, call.step);
      if (turn.operations > 0) {
        // After a `wake`, corrected code starts operations where the faulty code was blocked.
        turn.more ||= turn.results.length === 0;
        const answer = await this.#runner.ask(number, {});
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
      if (!end && !await this.#compare(execution, number)) return { outcome: "not_started" };
    }
    cached.size += execution.requestedBytes - requested + size;
    if ("error" in end) return failureOf(execution, end.error, call);
    if ("start" in end) return { outcome: "suspended", workflow: this.#suspend(cached, end) };
    const discard = end.open.length > 0 ? `,"discard":[${end.open.join(",")}]` : "";
    return { outcome: "succeeded", output: end.output,
      workflow: (discard + execution.takeFields()).slice(1) };
  }

  /**
   * Fetches the records of the operations with other digests. Resolves to false if that fails.
   * @param {Execution} execution
   * @param {number} call
   */
  async #compare({ changes }, call) {
    while (changes?.pending.length) {
      const operations = changes.pending.map(({ number }) => number);
      const records = parse(await this.#runner.ask(call, { operations })).history?.arguments;
      if (!records?.length) return false;
      changes.compare(records, records.length);
    }
    return true;
  }

  /**
   * Asks stepd for a turn in which to report a bug, for at most a minute.
   * @param {Cached} cached
   * @param {string} step
   * @param {Error} bug
   */
  #wake(cached, step, bug) {
    const { job, idempotencyKey } = cached.execution.identity;
    if (this.#cache.get(idempotencyKey) !== cached) return;
    const wake = () => this.#runner.post({ type: "wake", job, step });
    cached.bug = bug;
    cached.wakes = setInterval(wake, WAKE_EVERY_MS).unref();
    setTimeout(clearInterval, 60 * WAKE_EVERY_MS, cached.wakes).unref();
    wake();
  }

  /**
   * @param {Cached} cached
   * @param {import("../workflow/execution.js").Blocked} blocked
   */
  #suspend(cached, { start, discard, patches }) {
    const { execution, size } = cached;
    const cache = `${this.#prefix}${(this.#answers++).toString(36)}`;
    const text = `"start":[${start.map((operation) => operation.text).join(",")}],`
      + `"discard":[${discard.join(",")}],"patches":${JSON.stringify(patches)},"cache":"${cache}"`
      + `,"cleans_up":true${execution.takeFields()}`;
    cached.name = cache;
    this.forget(execution.identity.idempotencyKey);
    this.#cache.set(execution.identity.idempotencyKey, cached);
    this.#size += Math.min(size, SHARE_MAX);
    while (this.#cache.size > this.#countMax || this.#size > SIZE_MAX) {
      this.forget(this.#cache.keys().next().value ?? "");
    }
    return text;
  }

  /** @param {string} idempotencyKey */
  forget(idempotencyKey) {
    const cached = this.#cache.get(idempotencyKey);
    if (!cached) return;
    clearInterval(cached.wakes);
    this.#cache.delete(idempotencyKey);
    this.#size -= Math.min(cached.size, SHARE_MAX);
  }
}

module.exports = { Turns };
