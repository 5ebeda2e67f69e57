"use strict";
// The steps that a function has started, but never awaited or raced. Its return waits for them.

const { chainOf, hasAwait, hasHandler, isPending } = require("./awaiting.js");
const { gravestOf, isPermanent } = require("./errors.js");
const { unwatched } = require("./rejections.js");

/** @typedef {import("./operations.js").Operation} Operation */

/** @param {Operation} operation */
function isForgotten({ isWait, over, promise }) {
  return !isWait && !over && !chainOf(promise).some(hasAwait);
}

class ForgottenSteps {
  /** @type {unknown} The first failure that no handler has taken. */
  error;
  /** @type {Operation[]} */
  failed = [];

  /** @param {Operation} operation It is open. If all its followers have settled, it has lost. */
  static holdsReturn(operation) {
    return isForgotten(operation) && !chainOf(operation.promise, isPending).every(hasHandler);
  }

  /** Examines the new failures. If this returns true, microtasks may still set `error`. */
  examine() {
    const ends = this.failed.splice(0).filter(isForgotten)
      .flatMap(({ promise }) => chainOf(promise).filter((each) => !hasHandler(each)));
    unwatched(() => ends.forEach((end) => end.catch((error) => {
      if (isPermanent(gravestOf(error))) this.error ??= gravestOf(error);
    })));
    return ends.length > 0;
  }
}

module.exports = { ForgottenSteps };
