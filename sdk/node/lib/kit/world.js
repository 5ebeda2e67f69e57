"use strict";
// What the test kit has in place of stepd: a clock that skips, events, and calls of steps.

const { randomUUID } = require("node:crypto");
const { warnProcess } = require("../inferred.js");
const { Registry } = require("../registry.js");
const { validated } = require("../standard_schema.js");
const { whyUnreadable } = require("../worker/arguments.js");
const { Step } = require("../workflow/handles.js");
const { MULTI_WAIT, SEND, SUBMIT, eventKeys } = require("../workflow/operations.js");
const { canonical, millisecondsOf, pathOf, putAt, timeText } = require("../workflow/values.js");
const { exactCopyOf } = require("./replays.js");
const { States } = require("./states.js");

/**
 * @typedef {Omit<import("../../types/testing.js").KitOptions, "limits"> & { worker?: Registry,
 *   injected?: string, limits: import("./limits.js").Limits,
 *   stubs: Map<string, Entry["step"]>, delays: Map<string, number>, plainNames?: string[],
 *   files: () => string, states?: States,
 *   stopAfterMs?: number, cancel?: { afterMs?: number, during?: string },
 *   events: { key: string, data: unknown, afterMs: number, id?: string }[] }} Setup
 */
/** @typedef {import("../../types/testing.js").WorkflowRun} Report */
/** @typedef {import("../registry.js").Entry} Entry */
/** @typedef {import("../workflow/execution.js").Result} Result */
/** @typedef {Pick<Result, "state" | "output" | "error">} Ending */
/**
 * An operation or a compensation, as the function's answer has it.
 * @typedef {{ step?: string, workflow?: string, args: any, secrets?: Record<string, string>,
 *   retry?: import("../../types/jobs.js").RetryPolicy, within?: string, compensate?: Body,
 *   typed?: boolean, in_race?: boolean, map?: { parallel: number } }} Body
 */
/**
 * @typedef {{ key: string, data: unknown, id: string, at: number, isTaken: boolean }} SentEvent
 * @typedef {{ body: Body, isOpen: () => boolean,
 *   take: (events: SentEvent[], delayMs: number) => void }} Listener
 */

/**
 * @returns {Pick<Report, "operations" | "compensated" | "messages" | "logs" | "values"
 *   | "submitted" | "deferred" | "warnings" | "chunks" | "replies" | "errorReplies" | "continued"
 *   | "sent">}
 */
function emptyReport() {
  return { operations: [], compensated: [], messages: [], logs: [], values: {}, submitted: [],
    deferred: [], warnings: [], chunks: [], replies: {}, errorReplies: {}, sent: [] };
}

/** @type {(output: unknown) => Ending} */
const success = (output) => ({ state: "succeeded", output });
/** @type {(code: string, message: string) => Ending} */
const failure = (code, message) => ({ state: "failed", error: { code, message } });

class World {
  job = randomUUID();
  report = emptyReport();
  isCancelled = false;
  /** @type {unknown[] | undefined} It gets those of the steps. */
  checkpoints;
  /** @type {{ at: number, action: () => unknown }[]} The next action is the last. */
  #agenda = [];
  /** @type {Set<Registry>} */
  #registries = new Set();
  /** @type {SentEvent[]} These are in the order of their arrival. */
  #events;
  /** @type {Listener[]} */
  #listeners = [];

  /** @param {Setup} setup */
  constructor(setup) {
    this.setup = setup;
    this.limits = setup.limits;
    this.states = new States(setup.states);
    this.tenant = setup.tenant ?? "default";
    this.time = setup.now?.getTime() ?? Date.now();
    this.#events = setup.events.map(({ key, data, afterMs, id = randomUUID() }) => (
      { key, data, id, at: this.time + afterMs, isTaken: false }));
    this.#events.sort((left, right) => left.at - right.at);
    for (const { at } of this.#events) this.schedule(at - this.time, () => this.deliver());
    if (setup.worker) this.#registries.add(setup.worker);
  }

  /**
   * @param {number} delayMs
   * @param {() => unknown} action
   */
  schedule(delayMs, action) {
    const at = this.time + delayMs;
    let place = this.#agenda.length;
    while (place > 0 && this.#agenda[place - 1].at <= at) place -= 1;
    this.#agenda.splice(place, 0, { at, action });
  }

  /** @param {number} delayMs */
  cancelAfter(delayMs) {
    this.schedule(delayMs, () => (this.isCancelled = true));
  }

  /** Skips to the next action and runs it. Resolves to false if there is none until that time. */
  async advance(until = Infinity) {
    if ((this.#agenda.at(-1)?.at ?? 0) > Math.max(until, this.time)) return false;
    const next = this.#agenda.pop();
    if (!next) return false;
    this.time = Math.max(this.time, next.at);
    await next.action();
    return true;
  }

  /**
   * Runs only the actions that `begin` leads to, until `hasEnded` or none is left.
   * @param {() => void} begin
   * @param {() => boolean} hasEnded
   */
  async runApart(begin, hasEnded) {
    const others = this.#agenda.splice(0);
    for (const { at } of this.#events) this.schedule(at - this.time, () => this.deliver());
    begin();
    while (!hasEnded() && await this.advance());
    this.#agenda = [...this.#agenda, ...others].sort((left, right) => right.at - left.at);
  }

  /** @param {unknown} handle Its worker's steps can then also be run by name. */
  learn(handle) {
    const registry = Step.registryOf(handle);
    if (registry) this.#registries.add(registry);
  }

  /**
   * Returns a type's stub, or else its real code.
   * @param {string} type
   * @returns {Entry | undefined}
   */
  entry(type) {
    const stub = this.setup.stubs.get(type);
    const real = [...this.#registries].map((one) => Registry.entry(one, type)).find(Boolean);
    if (!stub) return real;
    // A stub must not lead to real code, but its step still counts as compensated.
    const compensate = real?.step.compensate || real?.step.workflow ? () => {} : undefined;
    const { retry, readOnly } = real?.step ?? {};
    const step = { compensate, retry, readOnly, ...stub };
    return { step, hooks: [], hasHandle: real?.hasHandle };
  }

  /**
   * Returns how long a bundled step takes, and what then gives its result. For a wait for an
   * event, this is its timeout.
   * @param {Body} body
   * @returns {[milliseconds: number, end: () => Ending] | undefined}
   */
  builtIn({ step, args }) {
    if (step === "wait.sleep") return [millisecondsOf(args.time), () => success({})];
    if (step === "wait.until") {
      return [Math.max(Date.parse(timeText(args.time)) - this.time, 0), () => success({})];
    }
    if (step === "message.publish") return [0, () => success(this.#publish(args))];
    if (step === SUBMIT) return [0, () => this.submit(args)];
    if (step === SEND) return [0, () => success(this.#send(args))];
    if (step !== "wait.event" && step !== MULTI_WAIT) return undefined;
    const timeout = args.timeout === undefined ? Infinity : millisecondsOf(args.timeout);
    if (step === MULTI_WAIT) return [timeout, () => success({ timed_out: true, events: [] })];
    return [timeout, () => (args.on_timeout === "go_on"
      ? success({ timed_out: true, id: null, data: null })
      : failure("timed_out", `the event "${args.key}" has not arrived in time`))];
  }

  /** @param {Listener} listener */
  listen(listener) {
    this.#listeners.push(listener);
    this.schedule(0, () => this.deliver());
  }

  /** Gives the events that have arrived to the open waits, the oldest first. */
  deliver() {
    this.#listeners = this.#listeners.filter(({ isOpen }) => isOpen());
    for (const event of this.#events) {
      if (event.isTaken || event.at > this.time) continue;
      const listener = this.#listeners
        .find(({ body, isOpen }) => eventKeys(body.args).includes(event.key) && isOpen());
      if (listener) this.#give(listener, event);
    }
  }

  /**
   * A wait that lingers takes its future events at once, and ends when it would have them.
   * @type {(listener: Listener, first: SentEvent) => void}
   */
  #give({ body: { args, in_race: isInRace }, take }, first) {
    const { limit = 1, linger = 0 } = args;
    let end = Math.max(this.time, first.at + millisecondsOf(linger));
    const events = this.#events.filter(({ isTaken, at, key }) => (
      !isTaken && at <= end && eventKeys(args).includes(key))).slice(0, limit);
    for (const event of events) event.isTaken = true;
    if (events.length === limit) end = Math.max(this.time, events[limit - 1].at);
    // stepd holds back the results that come during a racer's linger.
    if (isInRace) this.time = end;
    take(events, end - this.time);
  }

  /** @param {{ events?: SentEvent[] }} holder No function has seen its events. */
  putBack(holder) {
    if (!holder.events) return;
    for (const event of holder.events.splice(0)) event.isTaken = false;
    this.schedule(0, () => this.deliver());
  }

  /** @type {(level: string, message: string, fields?: Record<string, unknown>) => void} */
  log = (level, message, fields) => {
    this.report.logs.push({ level, message, fields });
  };

  /** @param {string} message */
  warn = (message) => {
    this.report.warnings.push(message);
    warnProcess(message);
  };

  /**
   * Returns a copy of the arguments, with their secrets and defaults.
   * @param {Entry} entry
   * @param {Body} body
   * @param {string} name
   */
  argsOf({ step: { argsSchema } }, { args, secrets = {} }, name) {
    this.limits.checkArguments(args, name);
    const copy = exactCopyOf(args);
    for (const [pointer, secret] of Object.entries(secrets)) {
      putAt(copy, pathOf(pointer), this.setup.secrets?.[secret] ?? `secret:${secret}`);
    }
    const why = argsSchema && (whyUnreadable(copy, argsSchema) ?? validated(copy, argsSchema)?.why);
    if (why) throw new TypeError(`the arguments of ${name} do not fit its schema: ${why}`);
    return copy;
  }

  /** @param {Report["submitted"][number]} job */
  submit(job) {
    this.limits.checkJob(job);
    const { submitted } = this.report;
    let index = job.key ? submitted.findIndex(({ key }) => key === job.key) : -1;
    if (index < 0) index = submitted.push(job) - 1;
    if (canonical("job", submitted[index]) !== canonical("job", job)) {
      return failure("key_taken", `the key ${job.key} names another job`);
    }
    return success({ id: `00000000-0000-4000-8000-${`${index + 1}`.padStart(12, "0")}` });
  }

  /** @param {Report["sent"][number]} event */
  #send(event) {
    this.report.sent.push(event);
    return { id: event.id ?? `sent-${this.report.sent.length}` };
  }

  /** @param {{ type: string, body: object, id?: string }} message */
  #publish(message) {
    this.report.messages.push(message);
    return { id: message.id ?? randomUUID() };
  }
}

module.exports = { World, emptyReport };
