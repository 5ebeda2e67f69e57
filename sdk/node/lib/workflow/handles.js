"use strict";
// What defining a step or a workflow function returns.

const { Refused } = require("../errors.js");
const { toSend } = require("../inferred.js");
const { isPlain } = require("../json.js");
const { encode } = require("../transport.js");

/** @typedef {import("../registry.js").Registry} Registry */
/** @typedef {import("../../types/workflow.js").StartOptions} StartOptions */

/** @type {WeakMap<object, Step>} It has the steps from `job` whose arguments are not plain. */
const handlesByJobStep = new WeakMap();

/**
 * Keeps stepd from reading the application's data as references or secrets.
 * @param {object} args
 */
function literal(args) {
  return /[{,]"\$/.test(encode(args)) ? { $literal: args } : args;
}

class Step {
  #registry;

  /**
   * @param {string} stepType
   * @param {Registry} registry
   */
  constructor(stepType, registry) {
    this.stepType = stepType;
    this.#registry = registry;
  }

  /**
   * The test kit finds the real code through this.
   * @param {unknown} handle
   */
  static registryOf(handle) {
    return handle instanceof Step ? handle.#registry : undefined;
  }

  /**
   * The job names a function as a step type too, which stepd accepts while no worker offers it.
   * @param {any} [args]
   * @param {StartOptions} [options]
   */
  job(args = {}, options = {}) {
    const { stepType } = this;
    const id = this instanceof Workflow ? stepType.slice(stepType.lastIndexOf(".") + 1) : "task";
    const step = { id, step: stepType, args: literal(args) };
    if (!isPlain(args)) {
      // A repeated key must match the job's content. A note would change it; an exponent does not.
      step.args = toSend("arguments", stepType, step.args, { form: () => "numbers" });
      handlesByJobStep.set(step, this);
    }
    return { name: stepType, ...options, steps: [step] };
  }
}

class Workflow extends Step {}

/**
 * @param {any} workflow A handle, which may come from another copy of this package, or a name.
 * @param {object} [args]
 * @param {StartOptions} [options]
 * @returns {import("../../types/index.js").JobToSubmit}
 */
function jobToStart(workflow, args = {}, options = {}) {
  if (typeof workflow === "string") return { ...options, workflow, args };
  if (typeof workflow?.job === "function") return workflow.job(args, options);
  throw new Refused("start takes the name of a workflow, or what worker.define() or "
    + "worker.workflow() has returned", "not_a_job");
}

module.exports = { Step, Workflow, handlesByJobStep, jobToStart };
