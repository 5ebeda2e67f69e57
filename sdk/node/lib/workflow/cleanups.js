"use strict";
// The calls of `flow.cleanup` in one run of a function.

const { AsyncLocalStorage } = require("node:async_hooks");
const { follow } = require("./awaiting.js");
const { FunctionCancelled, gravestOf } = require("./errors.js");
const { unwatched } = require("./rejections.js");

/** @type {AsyncLocalStorage<Cleanups>} */
const current = new AsyncLocalStorage();

class Cleanups {
  /** @type {Set<{ promise: Promise<unknown> }>} */
  running = new Set();
  /** @type {Set<unknown>} These have left a clean-up. The cancel is not among them. */
  errors = new Set();

  /** Whether the code that runs is inside one of them. */
  get isCurrent() {
    return current.getStore() === this;
  }

  /** @param {() => Promise<unknown>} work */
  run(work) {
    const promise = current.run(this, work);
    const cleanup = { promise };
    this.running.add(cleanup);
    unwatched(() => promise.catch((error) => {
      if (!(gravestOf(error) instanceof FunctionCancelled)) this.errors.add(gravestOf(error));
    }).then(() => this.running.delete(cleanup)));
    follow(promise);
    return promise;
  }
}

module.exports = { Cleanups };
