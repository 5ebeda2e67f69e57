"use strict";
// The calls of `flow.condition` and `flow.next` in which one run of a function waits.

/** @typedef {import("./replies.js").Cause} Cause */

class Conditions {
  /** @type {Set<{ test: () => unknown, resolve: Function, reject: Function, cause?: Cause }>} */
  waiting = new Set();
  #running;

  /** @param {{ cause?: Cause }} [running] It has the cause of the code that runs. */
  constructor(running = {}) {
    this.#running = running;
  }

  /** @param {() => unknown} test */
  until(test) {
    const { cause } = this.#running;
    return new Promise((resolve, reject) => this.waiting.add({ test, resolve, reject, cause }));
  }

  /**
   * Ends the oldest wait whose test is true or throws, and returns whether there was one. The code
   * that then goes on may make the other tests false again.
   */
  endOne() {
    for (const each of this.waiting) {
      try {
        if (!each.test()) continue;
        each.resolve();
      } catch (error) {
        each.reject(error);
      }
      this.#running.cause = each.cause;
      return this.waiting.delete(each);
    }
    return false;
  }
}

module.exports = { Conditions };
