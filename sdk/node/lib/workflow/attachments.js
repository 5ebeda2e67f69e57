"use strict";
// What a turn's answer carries beside its operations, however the turn ends: values, deferred steps
// and the losers of `flow.first`. A turn that fails drops its replies after the last commit.

const { digestOf } = require("./operations.js");
const { jsonOf } = require("./values.js");

/** @typedef {import("./operations.js").Operation} Operation */

const NAME_BYTES_MAX = 200;
const VALUE_BYTES_MAX = 64 << 10;
const VALUES_BYTES_MAX = 256 << 10;
const REPLY_BYTES_MAX = 1 << 20;
const REPLIES_MAX = 1000;
const DEFERRED_MAX = 100;
const DEFERRED_BYTES_MAX = 1 << 20;

/** @type {(value: unknown, bytesMax: number) => string} */
function boundedJsonOf(value, bytesMax) {
  const text = jsonOf("value", value);
  if (Buffer.byteLength(text) <= bytesMax) return text;
  throw new RangeError(`the value has ${Buffer.byteLength(text)} bytes, and the limit is `
    + `${bytesMax}: store it elsewhere, and set a reference`);
}

/** @type {(field: string, texts: Map<string, string>) => string} It empties `texts`. */
function takeObject(field, texts) {
  const members = [...texts].map(([name, text]) => `${JSON.stringify(name)}:${text}`);
  texts.clear();
  return members.length > 0 ? `,"${field}":{${members.join(",")}}` : "";
}

class Attachments {
  /** @type {Operation[]} */
  deferred = [];
  #deferredSent = 0;
  #deferredBefore = 0;
  /**
   * They cover the deferred steps and the arguments of the operations that have an id. With them,
   * stepd tells a reverted patch from a dropped one.
   */
  checksums = { before: 0, after: 0 };
  deferredBytes = 1;
  /** @type {Map<string, string>} The JSON of the values that no answer has carried yet. */
  #values = new Map();
  /** @type {Map<string, number>} */
  #bytesByName = new Map();
  #valuesBytes = 0;
  /** @type {Map<string, string>} The JSON of this turn's replies, by event. */
  #replies = new Map();
  /** @type {Map<string, string>} */
  #errorReplies = new Map();
  /** @type {{ results: number, replies: number } | undefined} No answer has carried it yet. */
  #commit;
  /** @type {string[]} No answer has carried these removals yet. */
  #unset = [];
  /** @type {Record<"lost" | "lost_to_timer", number[]>} */
  #losers = { lost: [], lost_to_timer: [] };

  /**
   * Throws for bad input.
   * @param {unknown} name
   * @param {unknown} value
   * @param {boolean} isInstance There stepd removes a value that is too large, with a notice.
   */
  set(name, value, isInstance) {
    if (typeof name !== "string" || !/^[^\p{Cc}\p{Surrogate}]+$/u.test(name)
      || Buffer.byteLength(name) > NAME_BYTES_MAX) {
      throw new TypeError(`the name must be a string of 1 to ${NAME_BYTES_MAX} bytes without `
        + "control characters");
    }
    const text = boundedJsonOf(value, isInstance ? Infinity : VALUE_BYTES_MAX);
    const size = Buffer.byteLength(text);
    const bytes = size > VALUE_BYTES_MAX ? 0 : Buffer.byteLength(name) + size;
    this.#valuesBytes += bytes - (this.#bytesByName.get(name) ?? 0);
    if (this.#valuesBytes > VALUES_BYTES_MAX) {
      throw new RangeError(`the function's values have more than ${VALUES_BYTES_MAX} bytes: reuse `
        + "names, or remove old ones with flow.unset");
    }
    this.#bytesByName.set(name, bytes);
    this.#values.set(name, text);
  }

  /** @param {string} name */
  unset(name) {
    this.#valuesBytes -= this.#bytesByName.get(name) ?? 0;
    this.#bytesByName.delete(name);
    this.#values.delete(name);
    this.#unset.push(name);
  }

  /** @param {number} results The function has had so many. */
  commit(results) {
    this.#commit = { results, replies: this.#replies.size };
  }

  /** @type {(id: unknown, value: unknown, kind?: "error") => void} It throws for bad input. */
  reply(id, value, kind) {
    if (typeof id !== "string" || !/^\P{Surrogate}+$/u.test(id)) {
      throw new TypeError("this is not an event: pass what flow.event has returned, or its id");
    }
    const text = boundedJsonOf(value, REPLY_BYTES_MAX);
    if (this.#replies.has(id) || this.#errorReplies.has(id)) return;
    (kind === "error" ? this.#errorReplies : this.#replies).set(id, text);
    if (this.#replies.size + this.#errorReplies.size > REPLIES_MAX) {
      throw new RangeError(`one turn has more than ${REPLIES_MAX} replies: await an operation `
        + "between them");
    }
  }

  /** @type {(id: string, code: string, message: string) => void} The package refuses an event. */
  refuse(id, code, message) {
    if (this.#replies.size + this.#errorReplies.size === REPLIES_MAX) return;
    this.reply(id, { code, message }, "error");
  }

  /** The function has done what earlier turns have recorded. */
  endHistory() {
    this.checksums.before = this.checksums.after;
    this.#deferredBefore = this.deferred.length;
  }

  /** @param {Operation} operation */
  addToChecksum({ name, fullDigest }) {
    const hash = Number.parseInt(digestOf(`${name} ${fullDigest}`).slice(0, 8), 16);
    this.checksums.after = (this.checksums.after + hash) % 2 ** 32;
  }

  /**
   * Throws beyond the limits.
   * @param {Operation} step
   */
  defer(step) {
    this.addToChecksum(step);
    this.deferredBytes += Buffer.byteLength(step.text) + 1;
    if (this.deferred.push(step) > DEFERRED_MAX || this.deferredBytes > DEFERRED_BYTES_MAX) {
      throw new RangeError(`a function can defer ${DEFERRED_MAX} steps, with 1 MiB together: move `
        + "some of the work into a sub-workflow");
    }
  }

  /**
   * @param {Operation} winner
   * @param {Operation[]} losers
   */
  lose(winner, losers) {
    const numbers = this.#losers[winner.isTimer ? "lost_to_timer" : "lost"];
    for (const { number, isWait, state } of losers) {
      if (number >= 0 && !isWait && state !== "stopped") numbers.push(number);
    }
  }

  /**
   * Returns the JSON fields of what is new, each after a comma.
   * @param {boolean} hasFailed
   */
  take(hasFailed) {
    if (hasFailed) this.#replies = new Map([...this.#replies].slice(0, this.#commit?.replies ?? 0));
    let fields = takeObject("replies", this.#replies);
    if (this.#errorReplies.size > 0) fields += takeObject("error_replies", this.#errorReplies);
    if (this.#commit) fields += `,"commit":${this.#commit.results}`;
    this.#commit = undefined;
    if (this.#unset.length > 0) fields += `,"unset":${JSON.stringify(this.#unset.splice(0))}`;
    fields += takeObject("values", this.#values);
    if (this.#deferredSent < this.deferred.length) {
      fields += `,"defer":[${this.deferred.map(({ text }) => text).join(",")}]`;
      fields += `,"deferred_before":${this.#deferredBefore}`;
      this.#deferredSent = this.deferred.length;
    }
    for (const [name, numbers] of Object.entries(this.#losers)) {
      if (numbers.length > 0) fields += `,"${name}":[${numbers.splice(0).join(",")}]`;
    }
    return fields;
  }
}

module.exports = { Attachments };
