"use strict";
// One call on the main thread, from its start to the text of its result.

const { inspect } = require("node:util");
const { createJobFolder, shareContents } = require("../job_files.js");
const { Cancelled, Failed, Outcome, Retry, namesOf, printable, thrown } = require("../outcomes.js");
const { encode, messageOf } = require("../transport.js");
const { OpenRequests } = require("./open_requests.js");

const TEXT_LENGTH_MAX = 8192;
const LOG_FIELDS_MAX = 64;
const CHUNK_BYTES_MAX = 64 << 10;
const JOBS_BYTES_MAX = 16 << 20;
const PENDING_BYTES_MAX = 14 << 20; // It leaves room in a frame for named jobs and a checkpoint.
const ROLLBACKS = ["abandon", "cancel", "turned_back"];
const TIMEOUTS = ["timed_out", "silent"];

/**
 * Text for people is shortened and repaired, because it must never fail a call.
 * @param {unknown} value
 */
function textOf(value) {
  const text = typeof value === "string" ? value : inspect(value);
  return text.slice(0, TEXT_LENGTH_MAX).toWellFormed();
}

/** @param {unknown} value */
function logValue(value) {
  if (typeof value === "number" && Math.abs(value) <= Number.MAX_SAFE_INTEGER) return value;
  if (typeof value === "boolean") return value;
  return textOf(typeof value === "bigint" ? `${value}` : value);
}

/** @param {object} given Those who are used to the console also pass an error or a string. */
function logFields(given) {
  const fields = typeof given !== "object" || given instanceof Error ? { detail: given } : given;
  return Object.fromEntries(Object.entries(fields).slice(0, LOG_FIELDS_MAX)
    .map(([name, value]) => [textOf(name), logValue(value)]));
}

/** @type {(text: string, bytesMax: number) => boolean} */
function exceeds(text, bytesMax) {
  return 3 * text.length > bytesMax && Buffer.byteLength(text) > bytesMax;
}

/**
 * @param {string} what
 * @param {string} text
 * @param {number} bytesMax
 */
function limited(what, text, bytesMax) {
  if (!exceeds(text, bytesMax)) return text;
  throw new Failed("bad_output", `${what} has ${Buffer.byteLength(text)} bytes, and the limit is `
    + `${bytesMax}: store the data elsewhere, and pass a reference`);
}

/**
 * Whether the step may have stopped waiting for an answer, as at its HTTP client's timeout.
 * @param {unknown} error
 */
function mayBeHangUp(error) {
  if (!(error instanceof Outcome)) return !(error instanceof Cancelled);
  /** @type {Record<string, unknown>} */
  const answer = thrown(error);
  return (answer.outcome === "retry" || answer.outcome === "effect_unknown") && !answer.no_effect;
}

class RunningCall {
  /** @type {import("../current_call.js").Holder["call"]} */
  call;
  #runner;
  #place;
  #hasEnded = false;
  #hasWarned = false;
  #chunks = 0;
  /** @type {import("../../types/steps.js").StopReason | undefined} */
  #reason;
  /** @type {AbortController | undefined} It is costly, and most calls never ask for it. */
  #controller;
  /** @type {string | undefined} */
  #checkpoint;
  /** @type {string[]} A checkpoint closes a batch of jobs and messages. These lack confirmation. */
  #batches = [];
  #confirmed = 0;
  #pendingBytes = 0;
  #sent = 0;
  /** @type {string | undefined} This checkpoint of a heartbeat waits for the open asks. */
  #unsaved;
  #openAsks = 0;
  #isSavingJobs = false;
  /** @type {string[] | undefined} */
  #messages;
  /** @type {string[] | undefined} */
  #jobs;
  /** @type {OpenRequests | undefined} */
  #requests;
  /** @type {string | undefined} */
  #files;

  /**
   * @param {import("./runner.js").Runner} runner
   * @param {import("./runner.js").Waiting} place
   */
  constructor(runner, place) {
    this.#runner = runner;
    this.#place = place;
    this.number = place.request.call;
  }

  /** @param {() => unknown} step It has a compensation, which must not overtake its requests. */
  trackRequests(step) {
    this.#requests = new OpenRequests();
    return this.#requests.track(step);
  }

  /** Looks for a stop, and has the signal aborted when it first finds one. */
  stopReason() {
    if (this.#reason || this.#hasEnded) return this.#reason;
    this.#reason = this.#runner.cells.stopReason(this.#place);
    if (this.#reason && TIMEOUTS.includes(this.#reason)) {
      console.warn(`stepd: a step has timed out ${namesOf(this.#place.request)}`);
    }
    if (this.#reason && ROLLBACKS.includes(this.#reason) && this.#requests?.count) {
      this.#requests.whenAnswered(this.#runner.answerWaitMs, () => this.abort());
      if (this.#controller) this.#runner.excuse?.(this.number, this.#runner.answerWaitMs);
    } else {
      this.abort();
    }
    return this.#reason;
  }

  /** Aborts the signal of a stopped call, even if a request is open. */
  abort() {
    if (!this.#reason || !this.#controller || this.#controller.signal.aborted) return;
    if (this.#requests?.count) {
      this.#hasWarned = true;
      this.log("warn", "call.signal was aborted during an HTTP request, which may still take "
        + "effect: if the step is compensated, check the service");
    }
    this.#controller.abort(new Cancelled(this.#reason));
  }

  signal() {
    const reason = this.stopReason();
    if (!this.#controller) {
      this.#controller = new AbortController();
      if (reason) this.#controller.abort(new Cancelled(reason));
    }
    return this.#controller.signal;
  }

  /** @param {import("../../types/steps.js").Heartbeat} heartbeat */
  beat({ progress, note, checkpoint }) {
    if (this.#hasEnded) return;
    /** @type {Record<string, string>} */
    const fields = {};
    if (Number.isFinite(progress)) fields.progress = `${Math.min(Math.max(progress ?? 0, 0), 1)}`;
    if (note !== undefined) fields.note = JSON.stringify(textOf(note));
    if (checkpoint !== undefined) this.#unsaved = this.#keep(checkpoint);
    // A beat gets no confirmation, so it cannot carry jobs or messages.
    if (this.#unsaved && this.#batches.length === 0) {
      [fields.checkpoint, this.#unsaved] = [this.#unsaved, undefined];
    }
    if (this.#unsaved && this.#openAsks === 0) void this.#ask(this.#unsaved);
    this.#runner.post({ type: "beat", call: this.number, fields });
  }

  /** @type {(checkpoint: unknown, jobs?: object) => Promise<void>} */
  async save(checkpoint, jobs) {
    const isSaved = !this.#hasEnded
      && await (jobs ? this.#saveJobs(checkpoint, jobs) : this.#ask(this.#keep(checkpoint)));
    if (isSaved) return;
    const reason = this.stopReason();
    throw reason ? new Cancelled(reason)
      : new Retry("not_saved", "stepd has not saved the checkpoint; see its log");
  }

  /** @type {(checkpoint: string, jobs?: string) => Promise<boolean>} */
  async #ask(checkpoint, jobs) {
    const end = this.#confirmed + this.#batches.length;
    this.#unsaved = undefined;
    this.#openAsks++;
    const more = `${jobs ? `,"jobs":${jobs}` : ""}${this.#pending()}`;
    const answer = await this.#runner.ask(this.number, { checkpoint, more });
    this.#openAsks--;
    if (JSON.parse(answer).saved !== true) return false;
    for (const batch of this.#batches.splice(0, end - this.#confirmed)) {
      this.#pendingBytes -= Buffer.byteLength(batch);
      this.#confirmed++;
    }
    if (this.#unsaved && this.#openAsks === 0 && !this.#hasEnded) void this.#ask(this.#unsaved);
    return true;
  }

  #pending() {
    return this.#batches.length > 0 ? `,"pending":[${this.#batches.join(",")}]` : "";
  }

  /** @type {(checkpoint: unknown, jobs: object) => Promise<boolean>} */
  #saveJobs(checkpoint, jobs) {
    if (this.#isSavingJobs) throw new TypeError("an earlier call.save has jobs: await it first");
    const text = limited("the list of jobs", encode(jobs), JOBS_BYTES_MAX);
    const answer = this.#ask(this.#keep(checkpoint), text);
    this.#checkpoint = undefined; // The result would save it even if its jobs are lost.
    this.#isSavingJobs = true;
    return answer.finally(() => (this.#isSavingJobs = false));
  }

  /**
   * @param {string} level
   * @param {unknown} message
   * @param {Record<string, unknown>} [given]
   */
  log(level, message, given) {
    if (this.#hasEnded) return;
    const fields = given ? logFields(given) : undefined;
    const line = JSON.stringify({ type: "log", call: this.number,
      level: level === "warn" ? "warning" : level, message: textOf(message), fields });
    this.#runner.post({ type: "log", call: this.number, line });
  }

  /** @param {unknown} chunk */
  stream(chunk) {
    if (this.#hasEnded) return;
    let line = `{"type":"chunk","call":${this.number},"index":${this.#chunks++}`;
    try {
      line += `,"data":${limited("the chunk", encode(chunk ?? null), CHUNK_BYTES_MAX)}`;
    } catch {
      // stepd shows a gap, and writes a warning to the job's log.
    }
    this.#runner.post({ type: "chunk", call: this.number, line: `${line}}` });
  }

  /** @param {object} message */
  publish(message) {
    if (this.#hasEnded) throw new Error("the call has ended: publish before the step returns");
    (this.#messages ??= []).push(encode(message));
  }

  /** @param {object} job */
  submit(job) {
    if (this.#hasEnded) throw new Error("the call has ended: submit before the step returns");
    (this.#jobs ??= []).push(encode(job));
  }

  files() {
    return this.#files = createJobFolder(this.#place.request);
  }

  /**
   * Libraries wrap an abort in errors of their own, so after a stop any exception counts as it.
   * @param {unknown} error
   */
  answerTo(error) {
    const reason = this.stopReason();
    if (!reason && !(error instanceof Outcome)) {
      this.log("error", "a step threw an exception", { stack: error });
    }
    if (this.#requests?.count === 0 && mayBeHangUp(error)) this.#warnOfRequest("threw an error");
    if (!reason || error instanceof Outcome) return thrown(error, this.#place.request);
    if (TIMEOUTS.includes(reason)) {
      this.log("warn", "a step has timed out", { stack: error });
      console.warn(`stepd: a step threw after its timeout ${namesOf(this.#place.request)}:`,
        printable(error, this.#place.request));
    }
    return { outcome: reason === "interrupted" ? "interrupted" : "cancelled" };
  }

  /**
   * Returns the line of the `result`.
   * @param {Record<string, unknown>} answer
   * @param {number} milliseconds
   */
  end(answer, milliseconds) {
    // A success would override the abandon, and the step has only got so far to be undone in order.
    const wasSpared = this.#reason === "abandon" && this.#controller?.signal.aborted === false;
    if (wasSpared && answer.outcome === "succeeded") answer = { outcome: "cancelled" };
    if (this.#requests?.count) this.#warnOfRequest("ended without a response");
    this.#hasEnded = true;
    if (this.#files && this.#place.request.files_user === undefined) shareContents(this.#files);
    this.#requests?.close();
    this.abort();
    try {
      return this.#result(this.#fields(answer), milliseconds);
    } catch (error) {
      return this.#result(this.#refusal(textOf(messageOf(error))), milliseconds);
    }
  }

  /** @type {(message: string, code?: string) => string} Returns the fields that park the step. */
  #refusal(message, code) {
    const names = namesOf(this.#place.request);
    console.error(`stepd: a step's result cannot be recorded ${names}: ${message}`);
    return this.#fields({ outcome: "bad_answer", code, message });
  }

  /** @param {string} fact */
  #warnOfRequest(fact) {
    if (!this.#reason || this.#hasWarned) return;
    this.log("warn", `the step ${fact} after its stop, and a request of it may still take effect: `
      + "if the step is compensated, check the service");
  }

  /** @param {Record<string, unknown>} answer */
  #fields(answer) {
    const turn = answer.workflow ? `,"workflow":{${answer.workflow}}` : "";
    if (turn && answer.outcome === "suspended") return `"outcome":"suspended"${turn}`;
    if (answer.outcome !== "succeeded") {
      const { checkpoint, message, ...rest } = answer;
      if (checkpoint !== undefined) this.#keep(checkpoint);
      const fields = { ...rest, message: message && textOf(message), workflow: undefined };
      return encode(fields).slice(1, -1) + turn;
    }
    const output = answer.output === undefined ? "null" : encode(answer.output);
    const bytesMax = this.#runner.limits.output;
    if (exceeds(output, bytesMax)) {
      return this.#refusal(`the output has ${Buffer.byteLength(output)} bytes, and the limit is `
        + bytesMax, "output_too_large");
    }
    const messages = this.#messages ? `,"messages":[${this.#messages.join(",")}]` : "";
    const jobs = this.#jobs ? `,"jobs":[${this.#jobs.join(",")}]` : "";
    return `"outcome":"succeeded","output":${output}${messages}${jobs}${turn}`;
  }

  /**
   * @param {string} fields
   * @param {number} milliseconds
   */
  #result(fields, milliseconds) {
    const checkpoint = (this.#checkpoint ? `,"checkpoint":${this.#checkpoint}` : "")
      + this.#pending();
    return limited("the result", `{"type":"result","call":${this.number},${fields}${checkpoint},`
      + `"duration_us":${Math.round(milliseconds * 1000)}}`, this.#runner.limits.message);
  }

  /**
   * Encodes a checkpoint at once, because the step may go on to change the object. It also closes
   * the batch of jobs and messages that the checkpoint commits.
   * @param {unknown} value
   */
  #keep(value) {
    const text = limited("the checkpoint", encode(value), this.#runner.limits.checkpoint);
    const [jobs, messages] = [this.#jobs ?? [], this.#messages ?? []];
    if (jobs.length + messages.length > 0) {
      const batch = `{"after":${this.#sent},"jobs":[${jobs}],"messages":[${messages}]}`;
      const bytes = this.#pendingBytes + Buffer.byteLength(batch);
      if (bytes > PENDING_BYTES_MAX) {
        throw new Failed("bad_output", "the jobs and messages that are not saved yet exceed "
          + "14 MiB: use call.save more often");
      }
      this.#batches.push(batch);
      this.#pendingBytes = bytes;
      this.#sent += jobs.length + messages.length;
      this.#jobs = this.#messages = undefined;
    }
    return this.#checkpoint = text;
  }
}

module.exports = { RunningCall };
