"use strict";
// The errors of workflow functions, and the answer that stepd gets for each.
// types/workflow.d.ts says what they mean.

const { Cancelled, Failed, Refused, textOfThrown, thrown } = require("../outcomes.js");

/** @typedef {{ code: string, message?: string, details?: Record<string, unknown> }} Recorded */

/** @type {WeakMap<Error, number>} The number of the operation that each error belongs to. */
const origins = new WeakMap();

class OperationError extends Error {
  /**
   * @param {string} operation
   * @param {Recorded} error
   */
  constructor(operation, { code, message, details }) {
    super(message || code);
    this.operation = operation;
    this.code = code;
    this.details = details ?? undefined;
  }
}

class StepFailed extends OperationError {
  name = /** @type {const} */ ("StepFailed");
}

class StepInDoubt extends OperationError {
  name = /** @type {const} */ ("StepInDoubt");
}

class FunctionCancelled extends Cancelled {
  /** @param {{ code: string, message: string }} cause */
  constructor({ code, message }) {
    super("turned_back");
    this.code = code;
    this.message = message || code;
  }
}

class WorkflowBug extends Error {
  name = "WorkflowBug";
}

/** The promise of a discarded operation rejects with this. */
class Discarded extends WorkflowBug {}

/** An operator's retry sets the event aside. */
class MistypedEvent extends WorkflowBug {
  /**
   * @param {string} wait
   * @param {string} message
   */
  constructor(wait, message) {
    super(message);
    this.details = { event: wait };
  }
}

class WorkflowChanged extends Error {
  name = "WorkflowChanged";
  /** @type {{ change: string } | undefined} An operator can accept the change under this name. */
  details;
}

/**
 * @param {string} name The operation's name.
 * @param {import("./execution.js").Result} result
 */
function errorOf(name, { operation, state, error = { code: state } }) {
  const made = state === "in_doubt" ? new StepInDoubt(name, error) : new StepFailed(name, error);
  origins.set(made, operation);
  return made;
}

/**
 * @param {unknown} error
 * @returns {error is OperationError | Refused | Failed | FunctionCancelled}
 */
function isPermanent(error) {
  return error instanceof OperationError || error instanceof Refused || error instanceof Failed
    || error instanceof FunctionCancelled;
}

/**
 * The step's own message stays at the end, where `rerun --failed` looks for it.
 * @type {(error: any, name: string) => unknown}
 */
function explained(error, name) {
  error.message = `the function has never awaited ${name} (await it, or catch its error), which `
    + `has failed: ${error.message}`;
  return error;
}

/**
 * Returns the gravest of the errors that Promise.any or `using` has collected, or else the error.
 * @param {unknown} error
 * @returns {unknown}
 */
function gravestOf(error) {
  if (error instanceof SuppressedError) {
    const both = [error.suppressed, error.error].map(gravestOf);
    const others = both.filter((each) => !(each instanceof FunctionCancelled));
    return gravestOf(new AggregateError(others.length > 0 ? others : both));
  }
  const errors = error instanceof AggregateError ? error.errors.map(gravestOf) : [];
  return errors.find((each) => !isPermanent(each))
    ?? errors.find((each) => each instanceof FunctionCancelled)
    ?? errors.find((each) => each instanceof StepInDoubt) ?? errors.at(-1) ?? error;
}

/**
 * @param {unknown} error What a turn has thrown.
 * @param {import("../call.js").Call} call
 * @returns {Record<string, unknown>} `failed` is the operation whose error this is.
 */
function answerTo(error, call) {
  if (error instanceof OperationError) {
    const { code, message, details } = error;
    return { outcome: "failed", code, message, details, failed: origins.get(error) };
  }
  if (error instanceof FunctionCancelled) {
    return { outcome: "failed", code: "cancelled", message: error.message };
  }
  if (isPermanent(error)) return thrown(error);
  if (error instanceof WorkflowChanged || error instanceof MistypedEvent) {
    const code = error instanceof WorkflowChanged ? "workflow_changed" : "bad_result";
    return { outcome: "retry", code, message: error.message, details: error.details };
  }
  console.error(`stepd: the workflow function ${call.stepType} has a bug:`, error);
  call.log.error("the workflow function has a bug", { stack: error });
  if (error instanceof WorkflowBug) {
    return { outcome: "retry", code: "workflow_bug", message: error.message };
  }
  return { outcome: "retry", code: "exception", message: textOfThrown(error) };
}

module.exports = {
  Discarded, FunctionCancelled, MistypedEvent, StepFailed, StepInDoubt, WorkflowBug,
  WorkflowChanged, answerTo, errorOf, explained, gravestOf, isPermanent,
};
