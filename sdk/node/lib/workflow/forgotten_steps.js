"use strict";
// The steps that a function has started, but never awaited or raced. Its return waits for them.

const { chainOf, hasAwait, hasHandler, isPending } = require("./awaiting.js");
const { FunctionCancelled, explained, gravestOf, isPermanent } = require("./errors.js");
const { unwatched } = require("./rejections.js");

/** @typedef {import("./operations.js").Operation} Operation */
/** @typedef {Pick<Operation, "promise"> & Partial<Operation>} Work An operation or a clean-up. */

/** @param {Work} work */
function isForgotten({ isWait, over, promise }) {
  return !isWait && !over && !chainOf(promise).some(hasAwait);
}

class ForgottenSteps {
  /** @type {unknown} The first failure that no handler has taken. */
  error;
  /** @type {Operation[]} */
  failed = [];

  /** @param {Work} work It is not over. If all its followers have settled, it has lost. */
  static holdsReturn(work) {
    return isForgotten(work) && !chainOf(work.promise, isPending).every(hasHandler);
  }

  /** Examines the new failures. If this returns true, microtasks may still set `error`. */
  examine() {
    const ends = this.failed.splice(0).filter(isForgotten).flatMap(({ name, promise }) =>
      chainOf(promise).filter((end) => !hasHandler(end)).map((end) => ({ name, end })));
    unwatched(() => ends.forEach(({ name, end }) => end.catch((thrown) => {
      const error = gravestOf(thrown);
      if (!isPermanent(error) || error instanceof FunctionCancelled) return;
      this.error ??= explained(error, name);
    })));
    return ends.length > 0;
  }
}

module.exports = { ForgottenSteps };
