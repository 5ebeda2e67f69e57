"use strict";
// Compares the operations that a replayed function requests with those of its history (rule H3).

const { WorkflowChanged } = require("./errors.js");

/** @typedef {import("./operations.js").Operation} Operation */

/** @param {string} fact */
function changed(fact) {
  return new WorkflowChanged(`${fact}; restore the code, guard the change with flow.patched, or `
    + "move what varies between runs into a step");
}

class Replay {
  #onMismatch;
  #recorded;
  /** @type {Map<string, number>} The recorded operations that the function has not requested. */
  #missing;
  /** @type {Operation[]} */
  #matched = [];

  /**
   * @param {import("./execution.js").History["operations"]} recorded
   * @param {(operation: Operation, number: number, digest: string) => void} onMismatch It gets each
   *   operation whose arguments have another digest, and the recorded one.
   * @param {number} from The function has requested the operations before this number.
   */
  constructor(recorded, onMismatch, from) {
    this.#onMismatch = onMismatch;
    this.#recorded = recorded;
    this.#missing = new Map(recorded.map(({ name }, number) => [name, number]));
    for (const { name } of recorded.slice(0, from)) this.#missing.delete(name);
  }

  /** Whether the function has requested all recorded operations. */
  get isComplete() {
    return this.#missing.size === 0;
  }

  /** This is the first recorded operation that the function has not requested. */
  get nextRecord() {
    return this.#recorded.at(this.#missing.values().next().value ?? Infinity);
  }

  /**
   * Returns the operation's recorded number.
   * @param {Operation} operation
   */
  match(operation) {
    const { name, digest } = operation;
    const number = this.#missing.get(name);
    if (number === undefined) {
      throw changed(`the function starts ${name}, where the history has ${this.#next()}`);
    }
    const recorded = this.#recorded[number].digest;
    if (recorded !== digest && !name.includes("#")) {
      throw changed(`the function starts ${name}, where the history has ${name} with another step `
        + "type or workflow");
    }
    if (recorded !== digest && !operation.recordedKey) {
      this.#onMismatch(operation, number, recorded);
    }
    this.#missing.delete(name);
    operation.text = ""; // A history may have gigabytes of arguments.
    this.#matched.push(operation);
    return number;
  }

  /** @param {number} number An operation whose result the function does not wait for. */
  unexpected(number) {
    const name = this.#recorded[number]?.name ?? `operation ${number}`;
    if (!this.#missing.has(name)) return changed(`the history discards ${name}, the function not`);
    return changed(`the function waits for ${this.#awaited()}, where the history has ${name}`);
  }

  /** @param {"returns" | "fails"} verb */
  endedEarly(verb) {
    const next = this.#missing.size > 0 ? `has ${this.#next()}` : `waits for ${this.#awaited()}`;
    return changed(`the function ${verb}, where the history ${next}`);
  }

  /** Checks that nothing is left over, once the function has had the history's last result. */
  finish() {
    for (const number of this.#missing.values()) throw this.unexpected(number);
    for (const { name, number, state, over, isWidening } of this.#matched) {
      // An operation may have failed before its discard arrived, which then was not recorded.
      const isDiscarded = Boolean(this.#recorded[number].discarded);
      if (state === "failed" || isDiscarded === Boolean(over || isWidening)) continue;
      throw isDiscarded ? this.unexpected(number)
        : changed(`the function discards ${name}, the history not`);
    }
  }

  #next() {
    return this.nextRecord?.name ?? "no further operation";
  }

  #awaited() {
    return this.#matched.findLast(({ state }) => state === "open" || state === "stopped")?.name
      ?? "a later result";
  }
}

module.exports = { Replay, changed };
