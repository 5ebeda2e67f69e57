"use strict";
// Tests tasks, and the code that enqueues them, without a daemon. types/testing.d.ts documents it.

const { randomUUID } = require("node:crypto");
const { databaseOf } = require("../databases.js");
const { KeyTaken } = require("../errors.js");
const { newId } = require("../ids.js");
const { parse } = require("../json.js");
const { checkOptions, limitArguments, refuseExtra } = require("../options.js");
const { Registry } = require("../registry.js");
const { JsonLines, Transport, encode } = require("../transport.js");
const { Step, Workflow } = require("../workflow/handles.js");
const { canonical } = require("../workflow/values.js");
const { WorkflowKit } = require("./index.js");
const { Limits } = require("./limits.js");
const { StepRun } = require("./step_run.js");
const { World } = require("./world.js");

/** @typedef {import("../registry.js").Entry} Entry */
/** @typedef {import("../../types/testing.js").Enqueued} Enqueued */
/** @typedef {import("../../types/testing.js").CallFields} CallFields */

const RUNS_MAX = 100_000;
const JSON_DEPTH_MAX = 100;

/** @type {(job: any) => Enqueued} */
function enqueuedOf(job) {
  if (!job.steps) return { ...job, stepType: job.workflow, args: job.args ?? {} };
  const [first, ...more] = job.steps;
  const { step: stepType, args = {}, ...rest } = first ?? {};
  const isLiteral = "$literal" in args || !/[{,]"\$/.test(encode(args));
  const isOne = isLiteral && more.length === 0 && !rest.for_each && rest.if === undefined;
  return { ...job, stepType: isOne ? stepType : undefined,
    args: isOne ? args.$literal ?? args : job.args };
}

class TaskKit {
  /** @type {unknown[]} */
  checkpoints = [];
  /** @type {unknown[]} */
  chunks = [];
  #worker;
  #options;
  #limits;
  /** @type {Enqueued[]} */
  #jobs = [];
  /** @type {object[]} */
  #messages = [];
  /** @type {Map<string, { id: string, job: any }>} */
  #keys = new Map();
  /** @type {Map<string, object>} These jobs wait for their transactions. */
  #prepared = new Map();
  /** @type {Map<string, { database: any, fields: any, content: any }>} */
  #outboxRows = new Map();

  /**
   * @param {unknown} worker
   * @param {import("../../types/testing.js").TaskKitOptions} [options]
   * @param {never[]} extra
   */
  constructor(worker, options = {}, ...extra) {
    refuseExtra("new TaskKit(worker, options)", extra);
    if (!(worker instanceof Registry)) throw new TypeError("TaskKit takes a Worker");
    checkOptions("TaskKit", options, ["outbox", "tenant", "limits"]);
    if (Transport.standIn) throw new TypeError("another TaskKit is active: close it first");
    this.#worker = worker;
    this.#options = options;
    this.#limits = new Limits(options.limits);
    this.workflows = new WorkflowKit(worker, { tenant: options.tenant, limits: options.limits });
    Transport.standIn = { kit: this, answer: this.#answer.bind(this),
      wroteOutbox: (id, row) => this.#outboxRows.set(id, row) };
  }

  get files() {
    return this.workflows.files;
  }

  close() {
    if (Transport.standIn?.kit === this) Transport.standIn = undefined;
  }

  async enqueued() {
    await this.#fetchOutbox();
    return [...this.#jobs];
  }

  async messages() {
    await this.#fetchOutbox();
    return [...this.#messages];
  }

  /** @type {(task: any, args?: object, call?: CallFields) => Promise<unknown>} */
  async run(task, args = {}, call = {}) {
    checkOptions("run", call, ["attempt", "lastAttempt", "checkpoint"]);
    if (task instanceof Workflow && Object.keys(call).length > 0) {
      throw new TypeError(`${task.stepType} is a workflow function, which has no call: remove `
        + Object.keys(call).join(", "));
    }
    const registry = this.#worker.types.includes(task?.stepType) ? this.#worker
      : Step.registryOf(task);
    if (registry) return this.#perform(registry, enqueuedOf(parse(encode(task.job(args)))), call);
    throw new TypeError("this is not a task: pass what worker.define() has returned");
  }

  async runEnqueued() {
    const ran = [];
    while (ran.length < RUNS_MAX) {
      await this.#fetchOutbox();
      const index = this.#jobs.findIndex((job) => this.#canRun(job));
      if (index < 0) return ran;
      const [job] = this.#jobs.splice(index, 1);
      ran.push({ ...job, output: await this.#perform(this.#worker, job, {}) });
    }
    throw new Error(`${this.#jobs[0]?.stepType} is still enqueued after ${RUNS_MAX} jobs: use `
      + "kit.run for a task that enqueues itself");
  }

  /** @param {Enqueued} job */
  #canRun({ stepType }) {
    return stepType !== undefined && Registry.entry(this.#worker, stepType) !== undefined;
  }

  /** @type {(registry: Registry, job: Enqueued, call: CallFields) => Promise<unknown>} */
  async #perform(registry, { stepType = "", args }, { lastAttempt, ...fields }) {
    const entry = /** @type {Entry} */ (Registry.entry(registry, stepType));
    if (entry.step.workflow) {
      const run = await this.workflows.run(new Workflow(stepType, registry, entry.step), args);
      this.#collect(run);
      if (run.succeeded) return run.output;
      throw run.error;
    }
    const world = new World({ ...this.#options, stubs: new Map(), delays: new Map(), events: [],
      files: () => this.files, limits: this.#limits });
    world.checkpoints = this.checkpoints;
    const request = { ...fields,
      last_attempt: lastAttempt ?? (fields.attempt ?? 1) === entry.step.retry?.attemptsMax };
    const run = new StepRun(world, entry, { step: stepType, args, retry: { attempts_max: 1 } },
      { name: "task", request });
    const { state, output } = await run.finish().finally(() => this.#collect(world.report));
    if (state === "succeeded") return output;
    throw run.error;
  }

  /** @param {{ submitted: object[], messages: object[], chunks: unknown[] }} report */
  #collect({ submitted, messages, chunks }) {
    for (const job of submitted) this.#enqueue(job);
    this.#messages.push(...messages);
    for (const chunk of chunks) this.chunks.push(chunk);
  }

  /** @type {(job: any, id?: string) => object} */
  #enqueue(job, id = randomUUID()) {
    this.#limits.checkJob(job);
    const earlier = this.#keys.get(job.key);
    /** @param {object} each */
    const content = (each) => canonical("job", { ...each, defaults: null, idempotency: null });
    if (earlier && content(earlier.job) !== content(job)) {
      throw new KeyTaken(`the key ${job.key} names another job`, "key_taken", { job: earlier.id });
    }
    if (!earlier) this.#jobs.push(enqueuedOf(job));
    if (!earlier && job.key) this.#keys.set(job.key, { id, job });
    return { id: earlier?.id ?? id, existing: Boolean(earlier), warnings: [] };
  }

  /** Like stepd, the kit takes the rows that exist, so those of a rollback never count. */
  async #fetchOutbox() {
    const { outbox } = this.#options;
    for (const [id, { database, fields, content }] of this.#outboxRows) {
      const isTaken = await (outbox ? databaseOf(outbox) : database).deleteOutbox(id)
        .catch((/** @type {unknown} */ cause) => Promise.reject(new Error("the kit cannot read "
          + "stepd_outbox: give TaskKit an open connection as { outbox }", { cause })));
      if (!isTaken) continue;
      this.#outboxRows.delete(id);
      if (fields.kind === "job") this.#enqueue(content);
      else this.#messages.push({ type: fields.type, body: content });
    }
  }

  /** @type {import("../transport.js").StandIn["answer"]} */
  async #answer(path, content) {
    if (content instanceof JsonLines) {
      return content.text.split("\n").map((line) => this.#enqueue(parse(line)));
    }
    const body = content && parse(content);
    if (body && path === "/v1/jobs") return this.#submit(body);
    if (body && path === "/v1/messages") {
      this.#messages.push(body);
      return { id: body.id, correlation: body.correlation ?? body.id, letters: 0, repeated: false };
    }
    if (path.startsWith("/v1/jobs?wait=") && this.#canRun(enqueuedOf(body))) {
      const output = await this.#perform(this.#worker, enqueuedOf(body), {});
      return { id: randomUUID(), state: "succeeded", output, settled_at: new Date().toJSON() };
    }
    const [, id, verb] = /^\/v1\/jobs\/(.+):(submit|check)$/.exec(path) ?? [];
    const job = this.#prepared.get(id);
    if (job && verb === "submit") this.#enqueue(job, id);
    const isCommitted = [...this.#keys.values()].some((each) => each.id === id);
    return job && { state: isCommitted ? "queued" : "discarded", accepted: isCommitted };
  }

  /** @param {any} job */
  #submit(job) {
    if (!job.transaction || this.#keys.has(job.key)) return this.#enqueue(job);
    const id = newId(); // The client reads the time from the id.
    this.#prepared.set(id, job);
    return { id, state: "prepared", execute_key: id, json_depth_max: JSON_DEPTH_MAX };
  }
}

limitArguments(TaskKit, ["kit.run(task, args, options)"]);

module.exports = { TaskKit };
