"use strict";
// The calls of `flow.condition` and `flow.next` in which one run of a function waits.

class Conditions {
  /** @type {Set<{ test: () => unknown, resolve: Function, reject: Function }>} */
  #waiting = new Set();

  /** @param {() => unknown} test */
  until(test) {
    return new Promise((resolve, reject) => this.#waiting.add({ test, resolve, reject }));
  }

  /**
   * Ends the oldest wait whose test is true or throws, and returns whether there was one. The code
   * that then goes on may make the other tests false again.
   */
  endOne() {
    for (const each of this.#waiting) {
      try {
        if (!each.test()) continue;
        each.resolve();
      } catch (error) {
        each.reject(error);
      }
      return this.#waiting.delete(each);
    }
    return false;
  }
}

module.exports = { Conditions };
