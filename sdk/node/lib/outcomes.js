"use strict";
// What a step returns or throws, and the answer that stepd gets for it.

const errors = require("./errors.js");
const { checkOptions } = require("./options.js");

/** @typedef {import("../types/steps.js").OutcomeOptions} OutcomeOptions */
/** @typedef {Record<string, unknown>} Answer */

const ERROR_CODE = /^[a-z][a-z0-9_]{0,63}$/;
const OPTIONS = Symbol("options");

class Outcome extends Error {
  static [OPTIONS] = ["details", "cause"];

  /**
   * @param {string} code
   * @param {string} [message]
   * @param {OutcomeOptions} [options]
   */
  constructor(code, message, options = {}) {
    const { name } = new.target;
    if (typeof message === "object" && Object(message).constructor === Object && message) {
      throw new TypeError(`the options of ${name} follow its message: write `
        + `new ${name}(code, message, { ${Object.keys(message).join(", ")} })`);
    }
    checkOptions(name, options, new.target[OPTIONS]);
    super(message || code, options);
    this.name = name;
    this.code = code;
    this.details = options.details;
  }
}

class Retry extends Outcome {
  static [OPTIONS] = ["afterMs", "details", "noEffect", "cause"];

  /**
   * @param {string} code
   * @param {string} [message]
   * @param {OutcomeOptions & { afterMs?: number, noEffect?: boolean }} [options]
   */
  constructor(code, message, options = {}) {
    super(code, message, options);
    this.afterMs = options.afterMs;
    this.noEffect = options.noEffect;
  }
}

class Refused extends Outcome {}
class Failed extends Outcome {}
class EffectUnknown extends Outcome {}

class Suspend extends Outcome {
  /** @param {{ afterMs?: number, checkpoint?: unknown }} [options] */
  constructor(options = {}) {
    super("suspended");
    checkOptions("Suspend", options, ["afterMs", "checkpoint"]);
    this.afterMs = options.afterMs;
    this.checkpoint = options.checkpoint;
  }
}

class Cancelled extends Error {
  /** @param {import("../types/steps.js").StopReason} reason */
  constructor(reason) {
    super(`the call was stopped: ${reason}`);
    this.name = "Cancelled";
    this.reason = reason;
  }
}

/** @param {number | undefined} ms */
function wholeMs(ms) {
  return ms === undefined ? undefined : Math.max(0, Math.round(ms));
}

/**
 * Libraries also throw plain objects, and Node.js an AggregateError without a message if it cannot
 * connect. `fetch` gives its reason only in `cause`, so the text includes that error's code.
 * Other fields stay out of the journal, because they may hold credentials.
 * @param {any} error
 */
function textOfThrown(error) {
  try {
    if (error instanceof AggregateError && !error.message) return error.errors.join("; ");
    const isPlain = [undefined, Object.prototype.toString].includes(error?.toString);
    const text = String(isPlain ? error?.message ?? error : error);
    const code = error?.cause instanceof Error && error.cause.code;
    return typeof code === "string" && !text.includes(code) ? `${text} (${code})` : text;
  } catch {
    return "the thrown value cannot be converted to a string";
  }
}

/**
 * Returns the fields by which a line of the process's own log names a call.
 * @param {any} request
 */
function namesOf({ step_type: type, job, step, attempt }) {
  return `type=${type} job=${job} step=${step} attempt=${attempt}`;
}

/**
 * Returns what the process's own log may show of an error. The job's log hides a call's secrets.
 * @param {any} error
 * @param {{ has_secrets?: boolean }} [request]
 */
function printable(error, request) {
  return request?.has_secrets ? `${error?.name}; the job has the text, without secrets` : error;
}

/**
 * @param {unknown} error what a step has thrown
 * @param {object} [request]
 * @returns {Answer}
 */
function thrown(error, request) {
  const names = request ? ` ${namesOf(request)}` : "";
  if (error instanceof errors.Refused) {
    // A retry cannot help, and the step may have had an effect before this request.
    console.error(`stepd: a step threw the client's Refused${names}:`, printable(error, request));
    const code = [error.code, error.message].find((word) => ERROR_CODE.test(word)) ?? "refused";
    return thrown(new Failed(code, error.message));
  }
  if (!(error instanceof Outcome)) {
    console.error(`stepd: a step threw an exception${names}:`, printable(error, request));
    return { outcome: "retry", code: "exception", message: textOfThrown(error) };
  }
  const answer = { code: error.code, message: error.message, details: error.details };
  if (error instanceof Suspend) {
    return { outcome: "suspended", after_ms: wholeMs(error.afterMs), checkpoint: error.checkpoint };
  }
  if (error instanceof Retry) {
    const { afterMs, noEffect } = error;
    return { outcome: "retry", after_ms: wholeMs(afterMs), no_effect: noEffect, ...answer };
  }
  if (error instanceof Refused) return { outcome: "refused", ...answer };
  if (error instanceof Failed) return { outcome: "failed", ...answer };
  return { outcome: error instanceof EffectUnknown ? "effect_unknown" : "retry", ...answer };
}

/**
 * @param {string} phase
 * @param {any} result what the function of this phase has returned
 * @returns {Answer}
 */
function returned(phase, result) {
  if (result instanceof Error) {
    throw new Failed("bad_output", `${phase} has returned an error (${result}); throw it instead`);
  }
  if (phase === "execute") return { outcome: "succeeded", output: result };
  if (phase === "compensate") return { outcome: "succeeded" };
  if (result?.tookEffect === true) return { outcome: "succeeded", output: result.output };
  if (result?.tookEffect === false) return { outcome: "no_effect" };
  throw new TypeError("a probe must return { tookEffect: true, output } or { tookEffect: false }");
}

module.exports = {
  Outcome, Retry, Refused, Failed, EffectUnknown, Suspend, Cancelled, namesOf, printable, returned,
  textOfThrown, thrown,
};
