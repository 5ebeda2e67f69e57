"use strict";
// The cancel of one run of a function, from the moment at which it is raised.

const { replace, whenHandled } = require("./awaiting.js");
const { FunctionCancelled } = require("./errors.js");

/** @typedef {import("./operations.js").Operation} Operation */
/**
 * @typedef {object} Cancel
 * @property {number} after The function had had so many results.
 * @property {number} operations So many had been recorded.
 * @property {boolean} [more] The last answer had kept operations back.
 * @property {number} at_ms
 * @property {string} code
 * @property {string} message
 */

const RAISES_MAX = 1000;
const SKIPPED_MAX = 10;

class Cancellation {
  /** @type {Set<string>} The refused steps, and the operations that a clean-up has lost. */
  skipped = new Set();
  /** Whether the function has swallowed the cancel so often that its run ends. */
  isIgnored = false;
  #raises = 0;
  #never = new Promise(() => {});
  #after;

  /** @param {Pick<Cancel, "after" | "code" | "message">} cancel */
  constructor(cancel) {
    this.error = new FunctionCancelled(cancel);
    this.#after = cancel.after;
  }

  /** Returns the promise for a new wait. */
  raise() {
    return this.#countRaise() ? Promise.reject(this.error) : this.#never;
  }

  /** @param {Operation} operation It is not over, and will get no result. */
  stop(operation) {
    if (operation.cleansUp && !operation.over) this.skip(operation);
    operation.state = "stopped";
    operation.value = this.error;
    operation.order = this.#after + 0.5; // The cancel stands between two results.
    if (operation.over) operation.markOver(Promise.reject(this.error));
    operation.reject(this.error);
    let awaits = 0;
    whenHandled(operation.promise, () => {
      if (++awaits !== RAISES_MAX) return;
      this.isIgnored = true;
      replace(operation.promise, this.#never);
    });
  }

  /** @param {Operation} operation It is requested after the cancel, and must not start. */
  refuse(operation) {
    if (this.#countRaise()) this.stop(operation);
  }

  /** @param {{ name: string }} operation */
  skip({ name }) {
    if (this.skipped.size < SKIPPED_MAX) this.skipped.add(name);
  }

  /** Returns whether the cancel may be raised once more. */
  #countRaise() {
    this.isIgnored ||= ++this.#raises > RAISES_MAX;
    return !this.isIgnored;
  }
}

module.exports = { Cancellation };
