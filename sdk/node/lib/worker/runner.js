"use strict";
// Runs calls on the main thread. It has no timers: the link keeps every deadline.

const { setImmediate: nextTurn } = require("node:timers/promises");
const { Call } = require("../call.js");
const { calls } = require("../current_call.js");
const { returned } = require("../outcomes.js");
const { FUNCTIONS, invoke } = require("../registry.js");
const { validated } = require("../standard_schema.js");
const { classOf } = require("../workflow/handles.js");
const { UNMET, whyUnreadable } = require("./arguments.js");
const { parseCall } = require("./call_line.js");
const { now } = require("./cells.js");
const { whyRenamed } = require("./renamed_fields.js");
const { RunningCall } = require("./running_call.js");
const { notStarted } = require("./session.js");
const { Turns } = require("./turns.js");

/** @typedef {import("./cells.js").Place & { request: any, size: number }} Waiting */
/** @typedef {import("../registry.js").Entry} Entry */
/** @typedef {import("./arguments.js").Gap} Gap */
/** @typedef {{ free: number, waiting: Waiting[], ahead: Waiting[] }} Lane */
/**
 * `checkpoint` is JSON, and `more` has the fields that follow it. With `operations`, the history
 * has only their arguments.
 * @typedef {{ checkpoint?: string, more?: string, operations?: number[] }} Subject
 */
/**
 * @typedef {{ type: "beat", call: number, fields: Record<string, string> }
 *   | { type: "ask", call: number, ask: number } & Subject
 *   | { type: "wake", job: string, step: string }
 *   | { type: "log" | "chunk", call: number, line: string }} AboutCall
 */
/**
 * @typedef {AboutCall
 *   | { type: "results", lines: string }
 *   | { type: "pulse" }
 *   | { type: "leave", graceMs?: number }} FromRunner
 */
/**
 * `places` has two numbers for each of the `lines`: the call's cell and its ticket.
 * @typedef {{ type: "welcome", limits: import("./link.js").Limits }
 *   | { type: "calls", lines: string[], places: number[] }
 *   | { type: "stop" | "interrupt", call: number }
 *   | { type: "answer", ask: number, line: string }
 *   | { type: "forget", key: string }
 *   | { type: "probe" }} ToRunner
 */
/**
 * @typedef {object} Programs It knows which call has started which programs.
 * @property {(call: RunningCall, step: () => unknown) => unknown} track Runs the step.
 * @property {(call: RunningCall, began: number, failure?: string) => Promise<void>} ended Waits
 *   for its programs. `failure` is the result of a call that has failed without a stop.
 */
/**
 * @typedef {object} Channel It connects a runner to the connection's thread or to a supervisor.
 * @property {import("./cells.js").Cells} cells
 * @property {(message: FromRunner) => void} post
 * @property {(call: number, milliseconds: number) => void} [excuse] Tells a supervisor that a
 *   stopped call waits for an answer, and so does not ignore its stop.
 * @property {Promise<void>} ended
 * @property {Programs} [programs]
 */
/**
 * @typedef {(settings: import("./link.js").Settings, receive: (message: ToRunner) => void)
 *   => Channel} OpenChannel
 */

const SETTLED = Promise.resolve(); // Awaiting another value would make one more promise.
const QUICK_MS = 1;
const BATCH_LENGTH = 16_384;
const ANSWER_WAIT_MS_MAX = 30_000;
// A refusal has had no effect, so nothing has to wait for its programs.
const HAS_NOT_FAILED = /^\{"type":"result","call":\d+,"outcome":"(succeeded|suspended|refused)"/;
/** @type {Programs} */
const UNTRACKED = { track: (call, step) => calls.storage.run(call, step), ended: async () => {} };

/**
 * @param {Entry | undefined} entry
 * @param {{ step_type: string, phase: "execute", args: unknown, workflow?: any }} request
 * @param {Record<string, unknown> | undefined} defaults
 * @param {Gap[]} gaps It gets those of the arguments.
 */
function whyUnavailable(entry, { step_type: type, phase, args, workflow }, defaults, gaps) {
  if (!entry) return `this worker has no step ${type}`;
  if (!FUNCTIONS.includes(phase) || !entry.step[phase]) return `${type} has no ${phase} function`;
  if (Boolean(workflow) !== Boolean(entry.step.workflow)) {
    return `${type} is ${workflow ? "not " : ""}a workflow function on this worker, unlike when `
      + "the job was accepted";
  }
  const { argsSchema } = entry.step;
  const unreadable = argsSchema && whyUnreadable(args, argsSchema, { defaults, gaps });
  const why = whyRenamed(args, argsSchema, gaps, workflow) ?? unreadable;
  return why && `this worker cannot read the arguments of ${type}: ${why}`;
}

/** @param {Lane} lane */
function nextOf({ free, waiting, ahead }) {
  return free > 0 ? waiting.shift() ?? ahead.shift() : undefined;
}

class Runner {
  limits = { message: Infinity, output: Infinity, checkpoint: Infinity };
  #entries;
  #programs;
  #turns;
  /** @type {Lane} */
  #stepLane;
  /** @type {Lane} Turns have slots of their own, so a timeout acts while steps fill the worker. */
  #turnLane;
  #isStarting = false;
  /** @type {Map<number, RunningCall>} */
  #running = new Map();
  /** @type {Map<string, boolean>} Whether the last call of each type was quick. */
  #wasQuick = new Map();
  #results = "";
  /** @type {Map<number, (answer: string) => void> | undefined} It is gone once the thread is. */
  #asks = new Map();
  #lastAsk = 0;

  /**
   * @param {Map<string, Entry>} entries
   * @param {import("./link.js").Settings} settings
   * @param {Channel} channel
   */
  constructor(entries, settings, { cells, post, excuse, programs = UNTRACKED }) {
    this.#entries = entries;
    this.#programs = programs;
    this.#stepLane = { free: settings.hello.slots, waiting: [], ahead: [] };
    this.#turnLane = { free: settings.hello.slots, waiting: [], ahead: [] };
    this.#turns = new Turns(entries, settings.workflowCache, this);
    this.answerWaitMs = Math.min(settings.hello.stop_limit_ms / 2, ANSWER_WAIT_MS_MAX);
    this.cells = cells;
    this.post = post;
    this.excuse = excuse;
  }

  /** @param {ToRunner} message */
  receive(message) {
    if (message.type === "calls") this.#offer(message);
    else if (message.type === "stop") this.#running.get(message.call)?.stopReason();
    else if (message.type === "interrupt") this.#running.get(message.call)?.abort();
    else if (message.type === "answer") this.#answer(message);
    else if (message.type === "forget") this.#turns.forget(message.key);
    else if (message.type === "welcome") this.limits = message.limits;
    else this.post({ type: "pulse" });
  }

  /** @param {{ lines: string[], places: number[] }} calls */
  #offer({ lines, places }) {
    // Withdrawn calls would pile up while all slots stay busy.
    for (const { waiting, ahead } of [this.#stepLane, this.#turnLane]) {
      for (const queue of [waiting, ahead]) {
        while (queue.length > 0 && !this.cells.waits(queue[0])) queue.shift();
      }
    }
    lines.forEach((line, index) => {
      const request = parseCall(line);
      const lane = this.#laneOf(request);
      (request.ahead ? lane.ahead : lane.waiting).push(
        { cell: places[2 * index], ticket: places[2 * index + 1], request, size: line.length });
    });
    if (!this.#isStarting) this.#startWaiting();
  }

  /** @param {{ workflow?: object }} request */
  #laneOf({ workflow }) {
    return workflow ? this.#turnLane : this.#stepLane;
  }

  /**
   * Asks stepd to save the checkpoint, or without one for the history of a workflow function.
   * @param {number} call
   * @param {Subject} subject
   * @returns {Promise<string>} The JSON of the answer, which is "{}" if stepd is out of reach.
   */
  ask(call, subject) {
    const ask = ++this.#lastAsk;
    this.post({ type: "ask", call, ask, ...subject });
    return new Promise((resolve) => this.#asks?.set(ask, resolve) ?? resolve("{}"));
  }

  /** @param {{ ask: number, line: string }} answer */
  #answer({ ask, line }) {
    this.#asks?.get(ask)?.(line);
    this.#asks?.delete(ask);
  }

  /** The thread has ended, so no call may start and no checkpoint will be saved. */
  close() {
    this.cells.startsUntil = 0;
    this.#asks?.forEach((resolve) => resolve("{}"));
    this.#asks = undefined;
  }

  async #startWaiting() {
    this.#isStarting = true;
    for (let next; (next = nextOf(this.#turnLane) ?? nextOf(this.#stepLane));) {
      // A call that may block first lets earlier results out, and the application have its turn.
      // Before a quick one, the previous call only gets to end, so that its duration is its own.
      await (this.#wasQuick.get(next.request.step_type) ? SETTLED : nextTurn());
      if (this.cells.begin(next)) this.#run(next);
    }
    this.#isStarting = false;
  }

  /** @param {Waiting} waiting */
  async #run(waiting) {
    const { request } = waiting;
    const running = new RunningCall(this, waiting);
    const entry = this.#entries.get(request.step_type);
    const defaults = request.workflow && { ...request.workflow.memo?.defaults };
    /** @type {Gap[]} */
    const gaps = [];
    const message = whyUnavailable(entry, request, defaults, gaps);
    const invalid = validated(request.args, entry?.step.argsSchema)?.why;
    if ((message || invalid) && classOf(entry?.step) && request.workflow?.operations === 0) {
      // A request that waited for another worker would block its instance.
      return this.#end(waiting, running.end(
        { outcome: "refused", code: "bad_arguments", message: message ?? invalid }, 0));
    }
    if (!entry || message || invalid) {
      const isBadInput = Boolean(invalid) || message?.endsWith(`${UNMET} pattern`) || undefined;
      return this.#end(waiting, running.end({ outcome: "not_started", code: "step_unavailable",
        message: message ?? invalid, bad_input: isBadInput }, 0));
    }
    const began = now();
    if (began >= this.cells.startsUntil) return this.#end(waiting, notStarted(request.call));
    this.#running.set(running.number, running);
    this.#laneOf(request).free -= 1;
    const mayBeUndone = request.phase === "execute"
      && (entry.step.compensate || request.has_compensation);
    const call = new Call(request, running);
    if (!request.workflow) running.call = call;
    let answer;
    try {
      const step = () => invoke(entry, request.args, call, request.typed);
      answer = request.workflow ? await this.#turns.take(waiting, call, defaults, gaps)
        : returned(request.phase, await this.#programs.track(running,
          mayBeUndone ? () => running.trackRequests(step) : step));
    } catch (error) {
      answer = running.answerTo(error);
    }
    if (!request.workflow) running.call = undefined; // A timer may outlive its call.
    const milliseconds = now() - began;
    const wasStopped = running.stopReason() !== undefined;
    const result = running.end(answer, milliseconds);
    const hasFollower = mayBeUndone || request.precedes_cleanup;
    if (!request.workflow && (wasStopped || (hasFollower && !HAS_NOT_FAILED.test(result)))) {
      await this.#programs.ended(running, began, wasStopped ? undefined : result);
    }
    this.#wasQuick.set(request.step_type, milliseconds < QUICK_MS);
    this.#running.delete(running.number);
    this.#laneOf(request).free += 1;
    this.#end(waiting, result);
    if (!this.#isStarting) this.#startWaiting();
  }

  /**
   * @param {Waiting} place
   * @param {string} result
   */
  #end(place, result) {
    this.cells.end(place);
    if (!this.#results) process.nextTick(this.#flush);
    this.#results += `${result}\n`;
    if (this.#results.length >= BATCH_LENGTH) this.#flush();
  }

  #flush = () => {
    if (!this.#results) return;
    this.post({ type: "results", lines: this.#results });
    this.#results = "";
  };
}

module.exports = { Runner };
