"use strict";
// Keeps the replies of an instance's own function true: an answered request stands, a deploy cannot
// rewrite an answer, and a request that `continueAsNew` cuts short gets an error.

const { WorkflowChanged } = require("./errors.js");
const { isAwaited } = require("./lost_waits.js");
const { digestOf } = require("./operations.js");
const { isRead } = require("./reading.js");
const { canonical } = require("./values.js");

/** @typedef {import("./operations.js").Operation} Operation */
/** @typedef {import("./replaced_waits.js").Event} Event */
/** @typedef {{ results: number, digest: number }} Record It holds after so many results. */
/**
 * JavaScript has no tasks, so a line of causes stands for one: the code that goes on after this
 * wait has had these events, and before them those of `parent`.
 * @typedef {{ wait: Operation, events: Event[], parent: Cause | undefined }} Cause
 */

class Replies {
  /** @type {Record | undefined} It covers the replies so far, in any order. */
  record;
  /** @type {Cause | undefined} That of the code which runs now. */
  cause;
  /** @type {Cause | undefined} That of the code which has called `continueAsNew`. */
  lastCause;
  /** @type {Set<string>} Events of these keys have had a value since the last commit. */
  answeredKeys = new Set();
  /** @type {Map<string, string>} */
  #keysById = new Map();
  /** @type {Set<string>} */
  #answered = new Set();
  /**
   * @type {string | undefined} It names the recorded replies if this run has given others. It
   * leaves out the new ones, which a real clock would change in each replay.
   */
  change;

  /**
   * @param {boolean} hasState The function has parameters, or has read `shouldContinue`.
   * @param {Record | null} [recorded] That of the earlier runs, until this one is compared with it.
   */
  constructor(hasState, recorded) {
    this.hasState = hasState;
    this.recorded = recorded;
  }

  /** @type {(operation: Operation, events: Event[]) => void} The operation has a result. */
  noteResult(operation, events) {
    for (const { id, key } of events) this.#keysById.set(id, key);
    if (events.length > 0) operation.cause = { wait: operation, events, parent: operation.cause };
    this.cause = operation.cause;
  }

  /**
   * Only the first reply to an event counts, and of an error only the code.
   * @type {(id: string, value: any, kind: "error" | undefined, results: number) => void}
   */
  noteReply(id, value, kind, results) {
    if (this.#answered.has(id)) return;
    this.#answered.add(id);
    const key = this.#keysById.get(id);
    if (!kind && key !== undefined) this.answeredKeys.add(key);
    const text = `${id} ${kind ? `error ${value.code}` : canonical("value", value)}`;
    const hash = Number.parseInt(digestOf(text).slice(0, 12), 16);
    this.record = { results, digest: ((this.record?.digest ?? 0) + hash) % 2 ** 48 };
  }

  /**
   * Whether only waits are unfinished, and the code awaits one for an answered key (I18).
   * @param {() => IteratorObject<Operation>} unfinished
   */
  isBetweenRequests(unfinished) {
    return this.hasState && this.answeredKeys.size > 0 && unfinished().every(({ isWait }) => isWait)
      && unfinished().some((wait) => !wait.over
        && wait.keys?.some((key) => this.answeredKeys.has(key)) && isAwaited(wait));
  }

  /**
   * Call this whenever the function blocks. The history may have replies that the record lacks,
   * from turns on a worker of 1.4.
   * @param {number} results
   */
  compare(results) {
    if (!this.recorded || results < this.recorded.results) return;
    this.change = this.recorded.digest.toString(16);
    if (this.recorded.digest === this.record?.digest) this.recorded = this.change = undefined;
  }

  /** @param {string[]} [accepted] The name of changed arguments may also end with `change`. */
  requireSame(accepted = []) {
    const { change } = this;
    if (!change || accepted.some((each) => each.endsWith(` ${change}`))) return;
    const error = new WorkflowChanged("the function gives other replies to earlier events than it "
      + "has sent; restore the code, guard the change with flow.patched, or accept it with stepctl "
      + "job retry --accept-arguments. If the code is unchanged, a reply depends on a real clock "
      + "or on chance: use flow.now() and flow.random()");
    error.details = { change: `replies ${change}` };
    throw error;
  }

  /**
   * Returns the ids of the unanswered events that other tasks are serving.
   * @param {{ cause?: Cause, keys?: string[] }[]} awaited The tasks wait for these.
   */
  underWay(awaited) {
    const main = new Set();
    for (let cause = this.lastCause; cause; cause = cause.parent) main.add(cause);
    /** @type {Set<string>} */
    const ids = new Set();
    for (const { cause: last, keys } of awaited) {
      // Code that waits for an event's key again has finished with that event.
      const later = new Set(keys);
      for (let cause = last; cause && !later.has(cause.events[0].key); cause = cause.parent) {
        const { wait, events } = cause;
        if (!wait.over && isRead(wait.promise)) for (const { id } of events) ids.add(id);
        if (main.has(cause)) break;
        for (const key of wait.keys ?? []) later.add(key);
      }
    }
    return [...ids.difference(this.#answered)];
  }
}

module.exports = { Replies };
