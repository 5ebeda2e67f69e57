"use strict";
// What defining a step or a workflow function returns.

const { Refused } = require("../errors.js");
const { toSend } = require("../inferred.js");
const { isPlain, parse } = require("../json.js");
const { checkOptions, limitArguments, refuseExtra } = require("../options.js");
const { escaped, own } = require("../references.js");
const { validated } = require("../standard_schema.js");
const { encode } = require("../transport.js");
const { checkedFully } = require("../worker/arguments.js");
const { durationText } = require("./values.js");

/** @typedef {import("../registry.js").Registry} Registry */
/** @typedef {import("../../types/workflow.js").StartOptions} StartOptions */
/**
 * @typedef {object} Origin What `job` knows about the step that it has made.
 * @property {Step} handle
 * @property {Record<string, unknown>} settings The job has these fields from the definition.
 * @property {boolean} [isChecked] The arguments meet every rule of their schema.
 * @property {string} [whyInvalid]
 */

const JOB_SETTINGS = ["queue", "priority", "runsOn", "tags", "expectedErrors", "delay"];
/** These are the fields of a job other than `steps`, `workflow` and `args`. */
const START_OPTIONS = ["name", "key", "on_settled", "idempotency", "tags", "expressions", "output",
  "deadline", "queue", "run_at", "delay", "pin", "runs_on", "expected_errors", "priority",
  "transaction", "finally", "defaults"];
const NEVER_NULL = ["queue", "priority", "tags", "expected_errors", "delay"];
/** The handle of a class and the functions of its requests have the class under this key. */
const CLASS = Symbol.for("stepd.class");
/** @type {WeakMap<object, Origin>} */
const origins = new WeakMap();

/** @param {any} job */
function originOf(job) {
  return job?.steps?.length === 1 ? origins.get(job.steps[0]) : undefined;
}

/** @param {any} job Whether stepd may skip its check of all arguments in the job. */
function isChecked(job) {
  return Boolean(originOf(job)?.isChecked) && !job.finally;
}

/**
 * A deploy may change a definition's settings, so a function's digests must not cover them.
 * @param {any} job
 */
function withoutSettings(job) {
  const settings = originOf(job)?.settings ?? {};
  return Object.fromEntries(Object.entries(job).filter(([name, value]) =>
    !Object.hasOwn(settings, name) || settings[name] !== value));
}

/**
 * The caller may change a job's tags or list of errors. A deep copy would unmark their references.
 * @type {(name: string, value: any) => unknown}
 */
function copyOfSetting(name, value) {
  if (name === "tags" && value.constructor === Object) return { ...value };
  return name === "runs_on" ? value : structuredClone(value);
}

/**
 * Returns the fields that a step or function declares for its jobs.
 * @param {string} stepType
 * @param {import("../registry.js").StepDefinition} definition
 */
function settingsOf(stepType, definition) {
  const { queue, priority, runsOn, tags, expectedErrors, delay } = { ...definition };
  return Object.entries(escaped({ queue: queue && typeof queue === "object" ? stepType : queue,
    priority, runs_on: runsOn, tags, expected_errors: expectedErrors,
    delay: durationText(delay ?? undefined) })).filter(([, value]) => value != null);
}

class Step {
  #registry;
  #schema;
  /** @type {[string, any][]} */
  #settings;

  /**
   * @param {string} stepType
   * @param {Registry} registry
   * @param {import("../registry.js").StepDefinition} definition
   */
  constructor(stepType, registry, definition) {
    this.stepType = stepType;
    this.#registry = registry;
    this.#schema = definition.argsSchema;
    this.#settings = settingsOf(stepType, definition);
  }

  /** @param {unknown} handle */
  static runsOnOf(handle) {
    return handle instanceof Step
      ? handle.#settings.find(([name]) => name === "runs_on")?.[1] : undefined;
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
    checkOptions(`a job of ${stepType}`, options, [...START_OPTIONS, "args"]);
    const id = this instanceof Workflow ? stepType.slice(stepType.lastIndexOf(".") + 1) : "task";
    // stepd must not read the application's data as references or secrets.
    const hasDollarKey = /[{,]"\$/.test(encode(args));
    const step = { id, step: stepType, args: hasDollarKey ? { $literal: args } : args };
    if (!isPlain(args)) {
      // A repeated key must match the job's content. A note would change it; an exponent does not.
      step.args = toSend("arguments", stepType, step.args, { form: () => "numbers" });
    }
    if (hasDollarKey) own(step.args);
    /** @type {any} */
    const job = { name: stepType, ...options, steps: [step] };
    /** @type {Origin["settings"]} */
    const settings = {};
    for (const [name, value] of this.#settings) {
      if (job[name] !== undefined || (name === "delay" && job.run_at)) continue;
      job[name] = settings[name] = copyOfSetting(name, value);
    }
    for (const name of NEVER_NULL.filter((each) => job[each] === null)) {
      // Null keeps stepd from adding a declared setting.
      const isDeclared = this.#settings.some(([each]) => each === name);
      if (isDeclared && !(name === "delay" && job.run_at)) settings[name] = null;
      else delete job[name];
    }
    origins.set(step, { handle: this, settings, ...this.#check(step.args) });
    return job;
  }

  /**
   * Only a library's schema throws, because programs expect stepd to refuse what misses the others.
   * @param {unknown} sent
   */
  #check(sent) {
    if (!this.#schema) return undefined;
    const received = parse(encode(sent));
    const args = received?.$literal ?? received;
    const { why, isComplete } = checkedFully(args, this.#schema);
    const parsed = validated(args, this.#schema);
    const reason = why ?? parsed?.why;
    if (!reason) return { isChecked: isComplete || parsed !== undefined };
    const whyInvalid = `the arguments of ${this.stepType} do not fit its schema: ${reason}`;
    if (parsed) throw new TypeError(whyInvalid);
    return { whyInvalid };
  }
}

limitArguments(Step, ["step.job(args, options)"]);

class Workflow extends Step {}

/** The handle of a request. */
class Method extends Step {
  /**
   * @param {string} className
   * @param {string} key
   * @param {Registry} registry
   */
  constructor(className, key, registry) {
    super(`${className}.${key}`, registry, /** @type {any} */ ({}));
    this.className = className;
    this.key = key;
  }

  /** @returns {never} */
  job() {
    throw new Refused(`${this.stepType} is a request: use send or call`, "not_a_job");
  }
}

/**
 * Returns the class whose request a step is, if it is one.
 * @type {(step: { execute: any } | undefined) => import("../instances/state.js").StateClass}
 */
function classOf(step) {
  return step?.execute[CLASS];
}

/**
 * Reads the arguments of a send or a call, in which a request's handle also stands for the key.
 * @param {string} method Such as "flow.send".
 * @param {any[]} given
 */
function addressOf(method, [target, instance, ...rest]) {
  const isRequest = typeof target?.key === "string";
  if (isRequest) refuseExtra(`${method}(request, instance, args, options)`, rest.slice(2));
  const [key, data, options = {}] = isRequest ? [target.key, ...rest] : rest;
  return { recipient: isRequest ? target.className : target, instance, key, data, options };
}

/**
 * @param {any} workflow A handle, which may come from another copy of this package, or a name.
 * @param {object} [args]
 * @param {StartOptions} [options]
 * @returns {import("../../types/index.js").JobToSubmit}
 */
function jobToStart(workflow, args = {}, options = {}) {
  if (typeof workflow === "string") {
    checkOptions(`a job of ${workflow}`, options, START_OPTIONS);
    return { ...options, workflow, args };
  }
  if (typeof workflow?.job === "function") return workflow.job(args, options);
  throw new Refused("start takes the name of a workflow, or what worker.define() or "
    + "worker.workflow() has returned", "not_a_job");
}

module.exports = {
  CLASS, JOB_SETTINGS, Method, Step, Workflow, addressOf, classOf, isChecked, jobToStart, originOf,
  origins, settingsOf, withoutSettings,
};
