"use strict";
// The client. types/index.d.ts documents it.

const { submitMany } = require("./batch.js");
const { NotFound, Refused } = require("./errors.js");
const { newId } = require("./ids.js");
const { fieldsOf } = require("./instances/state.js");
const { checkDefaults, checkOptions, limitArguments, refuseExtra } = require("./options.js");
const { escaped } = require("./references.js");
const { prepare, transact, warnOfUnknownTypes, withKey } = require("./transactions.js");
const { Transport, jobPath } = require("./transport.js");
const { jobOf, replyTo, valueOf, wait, watch } = require("./watch.js");
const { CLASS, addressOf, isChecked, jobToStart, originOf } = require("./workflow/handles.js");

/** @typedef {import("../types/index.js").Client} Declared */

const HOLD_MILLISECONDS = 1000; // short, because the job's warnings arrive only with the response
const ACTION_OPTIONS = ["reason", "actor", "requestId"];
/** @type {Record<string, string[]>} Some actions have further options. */
const OWN_OPTIONS = { cancel: ["force"], retry: ["step", "acceptArguments"], skip: ["output"],
  resolve: ["output"], rerun: ["from", "latest", "failed", "again", "repeatCleanups"] };
const SCHEDULE_OPTIONS = ["zone", "description", "start", "end", "overlap", "catch_up",
  "catch_up_window", "jitter"];

/** @param {string} name */
const snakeCase = (name) => name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);

/** @param {any} workflow */
function instancesPath(workflow) {
  const name = workflow?.stepType ?? workflow;
  if (typeof name === "string" && name) return `/v1/sagas/${encodeURIComponent(name)}`;
  throw new Refused("this is not a workflow function or a class: pass its name, or what "
    + "worker.workflow() or worker.instance() has returned", "not_a_workflow");
}

class Client {
  #transport;

  /**
   * @param {string | import("../types/index.js").ClientOptions} [options]
   * @param {never[]} extra
   */
  constructor(options = {}, ...extra) {
    refuseExtra("new Client(options)", extra);
    const given = typeof options === "string" ? { server: options } : options;
    checkOptions("Client", given,
      ["server", "tenant", "token", "tokenFile", "caFile", "timeout", "defaults"]);
    checkDefaults(given.defaults);
    this.#transport = new Transport(given);
  }

  close() {
    this.#transport.close();
  }

  /** @type {Declared["run"]} */
  async run(job, options = {}) {
    checkOptions("run", options, ["timeout"]);
    const { timeout = Infinity } = options;
    const deadline = performance.now() + timeout;
    const body = withKey(job);
    // Repeating an interrupted wait could start another rerun.
    const hold = body.on_settled === "rerun_unsuccessful"
      ? 0 : Math.round(Math.min(Math.max(timeout, 0), HOLD_MILLISECONDS));
    const found = await this.#transport.call("POST", `/v1/jobs?wait=${hold}ms`, body,
      { key: body.key, hold, isChecked: isChecked(body) });
    if (found.settled_at) return jobOf(found);
    warnOfUnknownTypes(found);
    const settled = await wait(this.#transport, found.id, deadline - performance.now());
    return Object.assign(settled, { existing: found.existing, warnings: found.warnings });
  }

  /** @type {Declared["submit"]} */
  async submit(job) {
    const body = withKey(job);
    const { key } = body;
    const options = { key, isChecked: isChecked(body) };
    return { ...await this.#transport.call("POST", "/v1/jobs", body, options), key };
  }

  /**
   * @param {unknown} workflow
   * @param {object} [args]
   * @param {import("../types/workflow.js").StartOptions} [options]
   */
  async start(workflow, args, options) {
    return this.submit(jobToStart(workflow, args, options));
  }

  /** @type {Declared["submitMany"]} */
  submitMany(jobs) {
    return submitMany(this.#transport, jobs);
  }

  /** @type {Declared["schedule"]} */
  schedule(name, when, job, options) {
    checkOptions("schedule", options, SCHEDULE_OPTIONS);
    const timing = typeof when === "number" ? { every: `${when}ms` } : { cron: when };
    // A schedule says when its jobs start, so the task's own delay does not apply.
    if (job?.delay && originOf(job)?.settings.delay === job.delay) {
      job = { ...job, delay: undefined };
    }
    const documents = [{ ...options, kind: "schedule", name, ...timing, job: escaped(job, true) }];
    return this.#transport.call("POST", "/v1/definitions:apply", { documents }, { key: name });
  }

  /** @type {Declared["unschedule"]} */
  async unschedule(name) {
    const path = `/v1/schedules/${encodeURIComponent(name)}`;
    await this.#transport.call("DELETE", path, undefined, { key: name }).catch((error) => {
      if (!(error instanceof NotFound)) throw error;
    });
  }

  /** @type {Declared["job"]} */
  job(id) {
    return this.#transport.call("GET", jobPath(id)).then(jobOf);
  }

  /** @type {Declared["wait"]} */
  async wait(id, options = {}) {
    checkOptions("wait", options, ["timeout"]);
    const { timeout = Infinity } = options;
    return wait(this.#transport, id, timeout);
  }

  /** @type {Declared["value"]} */
  async value(id, name, options = {}) {
    checkOptions("value", options, ["wait"]);
    const { wait: timeout = 0 } = options;
    const isValid = typeof timeout === "number" && timeout >= 0;
    if (!isValid || typeof name !== "string") {
      throw new TypeError('write client.value(id, "name", { wait: milliseconds })');
    }
    return valueOf(this.#transport, { id, name }, timeout);
  }

  /**
   * @param {string} id
   * @param {{ timeout?: number, values?: boolean, chunks?: boolean, after?: string }} [options]
   */
  async* follow(id, options = {}) {
    checkOptions("follow", options, ["timeout", "values", "chunks", "after"]);
    const { timeout = Infinity, values = false, chunks = false, after } = options;
    if (after && !(chunks && after.includes("."))) {
      throw new TypeError("follow takes after only with chunks: true; pass an update's cursor");
    }
    const start = after || (chunks ? "0.0" : "0");
    for await (const update of watch(this.#transport, id, start, timeout)) {
      if (values || update.kind !== "values") yield update;
    }
  }

  /** @type {Declared["search"]} */
  async* search(options = {}) {
    if (typeof options !== "object") throw new TypeError("search takes an object, as in { name }");
    // stepd refuses unknown filters, but the client sets these two parameters itself.
    if ("limit" in options) throw new TypeError("search has no option limit: leave its loop early");
    if ("tag" in options) throw new TypeError("search has no option tag: use tags");
    const { tags = {}, ...filter } = options;
    if (!filter.body) {
      filter.body = false;
      filter.successfulUndo ??= false;
    }
    const tag = Object.entries(tags).map(([name, value]) => `${name}=${value}`);
    const query = Object.entries({ ...filter, tag, limit: 200 })
      .flatMap(([name, values]) => [values ?? []].flat()
        // An invalid Date has no JSON; stepd's refusal then names the parameter.
        .map((value) => (value instanceof Date ? value.toJSON() ?? String(value) : value))
        .map((value) => `${encodeURIComponent(snakeCase(name))}=${encodeURIComponent(value)}`))
      .join("&");
    for (let before = ""; ;) {
      const page = await this.#transport.call("GET", `/v1/jobs?${query}${before}`);
      yield* page.jobs;
      if (page.next === null) return;
      before = `&before=${encodeURIComponent(page.next)}`;
    }
  }

  /** @type {Declared["sendEvent"]} */
  async sendEvent(key, data, options = {}) {
    checkOptions("sendEvent", options, ["id", "job"]);
    const { id = newId(), job } = options;
    return this.#transport.call("POST", "/v1/events", { id, key, data, job }, { key: id });
  }

  /** @type {(...given: any[]) => Promise<any>} */
  async send(...given) {
    const { recipient, instance, key, data, options } = addressOf("client.send", given);
    checkOptions("send", options, ["id"]);
    const { id = newId() } = options;
    return this.#transport.call("POST", `${instancesPath(recipient)}:send`,
      { id, instance, key, data }, { key: id });
  }

  /** @type {(...given: any[]) => Promise<any>} */
  async call(...given) {
    const { recipient, instance, key, data, options } = addressOf("client.call", given);
    checkOptions("call", options, ["id", "wait"]);
    const { id, wait: timeout = Infinity } = options;
    if (typeof timeout !== "number" || !(timeout >= 0)) {
      throw new TypeError("the option wait of client.call must be a number of milliseconds");
    }
    return this.reply(await this.send(recipient, instance, key, data, { id }), { wait: timeout });
  }

  /** @type {(sent: any, options?: { wait?: number }) => Promise<any>} */
  async reply(sent, options = {}) {
    const id = sent?.id ?? sent;
    checkOptions("reply", options, ["wait"]);
    const { wait: timeout = 0 } = options;
    const isValid = typeof timeout === "number" && timeout >= 0;
    if (!isValid || typeof id !== "string") {
      throw new TypeError("write client.reply(sent.id, { wait: milliseconds })");
    }
    return replyTo(this.#transport, id, timeout, sent.job);
  }

  /** @type {(workflow: any, instance: string) => Promise<any>} */
  async instance(workflow, instance) {
    const found = await this.#transport.call("GET",
      `${instancesPath(workflow)}?correlation=${encodeURIComponent(instance)}`);
    return workflow[CLASS] ? { ...found, saved: fieldsOf(workflow[CLASS], found.saved) } : found;
  }

  /** @type {Declared["publish"]} */
  async publish(type, body, options = {}) {
    checkOptions("publish", options, ["id", "correlation", "to", "headers"]);
    const { id = newId(), ...rest } = options;
    const message = { id, type, body, ...rest };
    return this.#transport.call("POST", "/v1/messages", message, { key: id });
  }

  /** @type {Declared["cancel"]} */
  cancel(id, options) {
    return this.#act(id, "cancel", options);
  }

  /** @type {Declared["pause"]} */
  pause(id, options) {
    return this.#act(id, "pause", options);
  }

  /** @type {Declared["resume"]} */
  resume(id, options) {
    return this.#act(id, "resume", options);
  }

  /** @type {Declared["retry"]} */
  retry(id, options) {
    const accepts = options?.acceptArguments || undefined;
    return this.#act(id, "retry", options,
      { acceptArguments: undefined, accept_arguments: accepts });
  }

  /** @type {Declared["abandon"]} */
  abandon(id, step, options) {
    return this.#act(id, "abandon", options, { step });
  }

  /** @type {Declared["skip"]} */
  skip(id, step, options) {
    return this.#act(id, "skip", options, { step });
  }

  /** @type {Declared["resolve"]} */
  resolve(id, step, truth, options) {
    return this.#act(id, "resolve", options, { step, truth });
  }

  /** @type {Declared["setPriority"]} */
  setPriority(id, priority, options) {
    return this.#act(id, "priority", options, { priority });
  }

  /** @type {Declared["reschedule"]} */
  reschedule(id, start, options) {
    checkOptions("the start of reschedule", start, ["runAt", "delay"]);
    const { runAt, delay } = start;
    // An invalid Date has no JSON; stepd's refusal then names the field.
    const time = runAt instanceof Date ? runAt.toJSON() ?? String(runAt) : runAt;
    return this.#act(id, "reschedule", options, { run_at: time, delay });
  }

  /** @type {Declared["rerun"]} */
  rerun(id, options) {
    return this.#act(id, "rerun", options,
      { repeatCleanups: undefined, repeat_cleanups: options?.repeatCleanups });
  }

  /** @type {Declared["undo"]} */
  undo(id, options) {
    return this.#act(id, "undo", options);
  }

  /** @type {Declared["delete"]} */
  async delete(id) {
    await this.#transport.call("DELETE", jobPath(id), undefined, { key: id });
  }

  /**
   * @param {unknown} connection
   * @param {string} database
   * @param {import("../types/index.js").AnyJob} job
   * @param {(connection: any) => unknown} callback
   */
  transaction(connection, database, job, callback) {
    return transact(this.#transport, connection, database, job, callback);
  }

  /** @type {Declared["prepare"]} */
  prepare(database, job) {
    return prepare(this.#transport, database, job);
  }

  /** @type {Declared["request"]} */
  request(method, path, body) {
    return this.#transport.call(method, path, body);
  }

  /**
   * @param {string} id
   * @param {string} verb
   * @param {import("../types/index.js").ActionOptions} [given]
   * @param {object} [fields]
   */
  async #act(id, verb, given = {}, fields = {}) {
    checkOptions(verb, given, [...ACTION_OPTIONS, ...OWN_OPTIONS[verb] ?? []]);
    const { requestId = newId(), ...options } = given;
    return this.#transport.call("POST", `${jobPath(id)}:${verb}`,
      { ...options, ...fields, request_id: requestId }, { key: requestId });
  }
}

limitArguments(Client, ["client.run(job, options)", "client.submit(job)",
  "client.start(target, args, options)", "client.submitMany(jobs)",
  "client.schedule(name, when, job, options)", "client.unschedule(name)", "client.job(id)",
  "client.wait(id, options)", "client.value(id, name, options)", "client.follow(id, options)",
  "client.search(options)", "client.sendEvent(key, data, options)",
  "client.send(workflow, instance, key, data, options)", "client.reply(id, options)",
  "client.call(name, instance, key, data, options)",
  "client.instance(workflow, instance)", "client.publish(type, body, options)",
  "client.cancel(id, options)", "client.pause(id, options)", "client.resume(id, options)",
  "client.retry(id, options)", "client.abandon(id, step, options)",
  "client.skip(id, step, options)", "client.resolve(id, step, truth, options)",
  "client.setPriority(id, priority, options)", "client.reschedule(id, start, options)",
  "client.rerun(id, options)", "client.undo(id, options)", "client.delete(id)",
  "client.transaction(connection, database, job, callback)", "client.prepare(database, job)",
  "client.request(method, path, body)"]);

module.exports = { Client };
