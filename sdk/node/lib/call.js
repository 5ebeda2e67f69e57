"use strict";
// The `call` that a step's function receives. types/steps.d.ts documents it.

const { setTimeout: sleep } = require("node:timers/promises");
const { checkOptions, limitArguments } = require("./options.js");
const { Cancelled, Failed } = require("./outcomes.js");
const { escaped } = require("./references.js");
const { originOf } = require("./workflow/handles.js");

/** @typedef {import("../types/steps.js").ActiveCall} Declared */
/** @typedef {keyof Declared["log"]} Level */

/** @type {(method: string, job: any) => object} */
function checkedJob(method, job) {
  if (!job?.steps && !job?.workflow) {
    throw new TypeError(`call.${method} takes a job: pass step.job(args), or an object with steps`);
  }
  const why = originOf(job)?.whyInvalid;
  if (why) throw new TypeError(why); // stepd trusts a step to have checked them.
  return escaped(job);
}

class Call {
  #running;
  /** @type {AbortSignal | undefined} */
  #signal;

  /**
   * @param {any} request
   * @param {import("./worker/running_call.js").RunningCall} [running] A step server has none.
   */
  constructor(request, running) {
    this.#running = running;
    this.stepType = request.step_type;
    this.phase = request.phase;
    this.tenant = request.tenant;
    this.job = request.job;
    this.outermostJob = request.outermost_job ?? request.job;
    this.firstJob = request.first_job ?? this.outermostJob;
    this.labels = request.labels ?? [];
    this.step = request.step;
    this.attempt = request.attempt;
    this.lastAttempt = request.last_attempt ?? false;
    this.outcomeUnknown = request.outcome_unknown ?? false;
    this.fencingToken = request.fencing_token ?? 0;
    this.idempotencyKey = request.idempotency_key;
    this.executeKey = request.execute_key;
    this.timeLeftMs = request.time_left_ms ?? Infinity;
    this.output = request.output;
    this.checkpoint = request.checkpoint;
    this.traceparent = request.traceparent ?? undefined;
    this.tracestate = request.tracestate ?? undefined;
    this.correlation = request.correlation ?? undefined;
  }

  get cancelled() {
    return this.#running?.stopReason() !== undefined;
  }

  get signal() {
    return this.#running?.signal() ?? (this.#signal ??= new AbortController().signal);
  }

  get files() {
    return this.#onWorker("files").files();
  }

  get log() {
    /** @type {(level: Level) => Declared["log"][Level]} */
    const at = (level) => (message, fields) => {
      if (this.#running) return this.#running.log(level, message, fields);
      console[level]("%s", message, { job: this.job, step: this.step, ...fields });
    };
    return { debug: at("debug"), info: at("info"), warn: at("warn"), error: at("error") };
  }

  /** @type {Declared["heartbeat"]} */
  heartbeat(heartbeat = {}) {
    if (typeof heartbeat !== "object") {
      throw new TypeError("heartbeat takes an object, as in heartbeat({ progress: 0.5 })");
    }
    checkOptions("heartbeat", heartbeat, ["progress", "note", "checkpoint"]);
    this.#running?.beat(heartbeat);
    const reason = this.#running?.stopReason();
    if (reason) throw new Cancelled(reason);
  }

  /** @type {Declared["stream"]} */
  stream(chunk) {
    this.#running?.stream(chunk);
  }

  /** @type {Declared["sleep"]} */
  async sleep(milliseconds) {
    const { signal } = this;
    try {
      await sleep(milliseconds, undefined, { signal });
    } catch (error) {
      if (signal.reason) Error.captureStackTrace(signal.reason); // It shows where the step waited.
      throw signal.reason ?? error;
    }
  }

  /** @type {Declared["save"]} */
  async save(checkpoint, options = {}) {
    checkOptions("save", options, ["jobs"]);
    const { jobs = {} } = options;
    if (Array.isArray(jobs) || jobs instanceof Map || Object(jobs).steps instanceof Array) {
      throw new TypeError("call.save takes an object of named jobs, as in { jobs: { [id]: job } }");
    }
    const named = Object.entries(jobs).map(([name, job]) => [name, checkedJob("save", job)]);
    await this.#onWorker("save")
      .save(checkpoint, named.length > 0 ? Object.fromEntries(named) : undefined);
  }

  /** @type {Declared["publish"]} */
  publish(type, body = {}, options = {}) {
    checkOptions("publish", options, ["id", "correlation", "headers"]);
    this.#onWorker("publish").publish({ type, body, ...options });
  }

  /** @type {Declared["submit"]} */
  submit(job) {
    const sent = checkedJob("submit", job);
    this.#onWorker("submit").submit(sent);
  }

  /** @param {string} method */
  #onWorker(method) {
    if (this.#running) return this.#running;
    throw new Failed("needs_worker",
      `a step server has no call.${method}: run ${this.stepType} on a Worker`);
  }
}

limitArguments(Call, ["call.heartbeat(options)", "call.sleep(milliseconds)",
  "call.save(checkpoint, options)", "call.publish(type, body, options)", "call.submit(job)"]);

module.exports = { Call };
