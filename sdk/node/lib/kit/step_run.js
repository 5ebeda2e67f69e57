"use strict";
// The calls of one phase of a step in the test kit, under stepd's retry policy.

const { Call } = require("../call.js");
const { runAsCall } = require("../current_call.js");
const { Failed, Outcome, Refused, Retry, Suspend, returned } = require("../outcomes.js");
const { invoke } = require("../registry.js");
const { encode } = require("../transport.js");
const { millisecondsOf } = require("../workflow/values.js");
const { copyOf, exactCopyOf } = require("./replays.js");

/** @typedef {import("./world.js").Ending} Ending */

const SAGA_ATTEMPTS = 20;
const INITIAL_MS = 1000;
const BACKOFF_MS_MAX = 300_000;
const CALLS_MAX = 1000;

/** @param {import("../workflow/errors.js").Recorded} error */
function recorded({ code, message, details }) {
  return { code, message, details: details && copyOf(details) };
}

/**
 * @param {import("../registry.js").Entry} entry
 * @param {import("./world.js").Body} body
 */
function isReadOnly({ step: { readOnly } }, { args }) {
  if (typeof readOnly !== "object") return readOnly === true;
  return Object.entries(readOnly).every(([name, values]) => values.includes(args[name]));
}

class StepRun {
  /** Whether a call that has not succeeded may have had an effect. */
  isInDoubt = false;
  /** @type {Outcome | undefined} What the last call has thrown. */
  error;
  /** @type {Set<string>} */
  #savedJobs = new Set();
  #calls = 0;
  /** @type {any} */
  #request;
  #world;
  #entry;
  #body;
  #policy;

  /**
   * @param {import("./world.js").World} world
   * @param {import("../registry.js").Entry} entry
   * @param {import("./world.js").Body} body
   * @param {{ name: string, phase?: "compensate", output?: unknown, isCleanup?: boolean,
   *   request?: object }} place
   */
  constructor(world, entry, body, { name, phase, output, isCleanup, request }) {
    this.#world = world;
    this.#entry = entry;
    this.#body = body;
    this.isReadOnly = isReadOnly(entry, body);
    const key = `${world.job}/${name}`;
    this.#request = { step_type: body.step ?? body.workflow, phase: phase ?? "execute", output,
      tenant: world.tenant, job: world.job, step: name, attempt: 1, execute_key: key,
      idempotency_key: phase ? `${key}/${phase}` : key, ...request };
    const [given, declared] = phase ? [] : [body.retry, entry.step.retry];
    const attempts = declared?.attemptsMax
      ?? (entry.step.compensate || body.compensate ? SAGA_ATTEMPTS : Infinity);
    this.#policy = {
      attempts: Number(given?.attempts_max ?? (isCleanup ? Infinity : attempts)) || Infinity,
      initialMs: millisecondsOf(given?.initial ?? declared?.initialMs ?? INITIAL_MS),
      maxMs: millisecondsOf(given?.max ?? declared?.maxMs ?? BACKOFF_MS_MAX),
      multiplier: given?.multiplier ?? declared?.multiplier ?? 2,
    };
  }

  /**
   * Calls the step once. Resolves to its end, or to the milliseconds until the next call.
   * @returns {Promise<Ending | number>}
   */
  async call() {
    try {
      return { state: "succeeded", output: await this.#invoke() };
    } catch (error) {
      if (!(error instanceof Outcome)) throw error;
      this.error = error;
      const next = this.#after(error);
      if (typeof next !== "number" || ++this.#calls < CALLS_MAX) return next;
      throw new Error(`${this.#request.step} has not ended after ${CALLS_MAX} calls `
        + `(${error.code}), and stepd would go on: limit it with retry or within, or stub it`,
      { cause: error });
    }
  }

  /** Calls the step until it ends, and lets no time pass. */
  async finish() {
    for (;;) {
      const next = await this.call();
      if (typeof next !== "number") return next;
    }
  }

  /**
   * @param {Outcome} error
   * @returns {Ending | number}
   */
  #after(error) {
    const request = this.#request;
    if (error instanceof Suspend) {
      request.checkpoint = copyOf(error.checkpoint) ?? request.checkpoint;
    }
    const hasNoEffect = error instanceof Refused || (error instanceof Retry && error.noEffect);
    this.isInDoubt ||= !hasNoEffect && !this.isReadOnly;
    if (error instanceof Suspend) return Math.max(error.afterMs ?? INITIAL_MS, 0);
    const { attempts, initialMs, maxMs, multiplier } = this.#policy;
    if (error instanceof Refused || error instanceof Failed || request.attempt >= attempts) {
      return { state: this.isInDoubt ? "in_doubt" : "failed", error: recorded(error) };
    }
    const backoffMs = Math.min(initialMs * multiplier ** (request.attempt++ - 1) || 0, maxMs);
    return Math.round(Math.max(backoffMs, (error instanceof Retry && error.afterMs) || 0));
  }

  async #invoke() {
    const [world, request] = [this.#world, this.#request];
    const args = world.argsOf(this.#entry, this.#body, request.step);
    /** @type {any[]} */
    const messages = [];
    /** @type {any[]} */
    const jobs = [];
    /** @param {any} job */
    const submit = (job) => {
      const { error } = world.submit(job);
      if (error) throw new Error(`${request.step}: call.submit would park: ${error.message}`);
    };
    let hasSent = false;
    // What precedes a call's first checkpoint is sent once, though each attempt repeats it.
    const commitSends = () => {
      const isNew = (/** @type {unknown} */ each, /** @type {number} */ position) => {
        const name = `${position} ${encode(each)}`;
        return hasSent || (!this.#savedJobs.has(name) && this.#savedJobs.add(name));
      };
      const count = messages.length + jobs.length;
      world.report.messages.push(...messages.splice(0).filter(isNew));
      jobs.splice(0).filter(isNew).forEach(submit);
      hasSent ||= count > 0;
    };
    /** @type {(checkpoint: unknown, named?: object) => void} */
    const save = (checkpoint, named = {}) => {
      for (const [name, job] of Object.entries(named)) {
        if (!this.#savedJobs.has(name)) submit(copyOf(job));
        this.#savedJobs.add(name);
      }
      if (checkpoint === undefined) return;
      commitSends();
      request.checkpoint = copyOf(checkpoint);
      world.checkpoints?.push(request.checkpoint);
    };
    /** @type {any} */
    const running = { stopReason() {}, signal() {}, log: world.log, save,
      files: world.setup.files,
      stream: (/** @type {unknown} */ chunk) => world.report.chunks.push(copyOf(chunk ?? null)),
      beat: (/** @type {any} */ { checkpoint }) => save(checkpoint),
      submit: (/** @type {object} */ job) => jobs.push(copyOf(job)),
      publish: (/** @type {object} */ message) => messages.push(copyOf(message)) };
    const isLast = request.attempt >= this.#policy.attempts;
    const call = new Call(exactCopyOf({ last_attempt: isLast, ...request }), running);
    try {
      const result = await runAsCall(call, () => invoke(this.#entry, args, call, this.#body.typed));
      const { output } = returned(request.phase, result);
      world.limits.checkOutput(output, request.step);
      commitSends();
      return copyOf(output);
    } catch (error) {
      if (error instanceof Suspend && error.checkpoint !== undefined) commitSends();
      throw error;
    }
  }
}

module.exports = { StepRun, isReadOnly, recorded };
