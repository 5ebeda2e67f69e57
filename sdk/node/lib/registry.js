"use strict";
// The steps and hooks of a step server or a worker.

const { guardGetters, toSend } = require("./inferred.js");
const { checkOptions, limitArguments } = require("./options.js");
const { convertedSchemas, parsedArguments } = require("./standard_schema.js");
const { JOB_SETTINGS, Step, settingsOf } = require("./workflow/handles.js");

/** @typedef {import("../types/steps.js").ActiveCall} ActiveCall */
/** @typedef {import("../types/steps.js").StepDefinition<any, any, ActiveCall>} StepDefinition */
/** @typedef {import("../types/steps.js").Hook} Hook */
/** @typedef {(flow: any, args: any) => unknown} WorkflowFunction */
/**
 * @typedef {{ step: StepDefinition & { workflow?: WorkflowFunction, hasParameters?: boolean },
 *   hooks: Hook[], hasHandle?: boolean }} Entry
 */

const STEP_TYPE = /^[a-z][a-z0-9_]*(\.[a-z][a-z0-9_]*)+$/;
// This is the key of a step server's request listener, for servers that listen on loopback.
const HANDLE = Symbol("handle");
const FUNCTIONS = ["execute", "compensate", "probe"];
const SETTINGS = ["title", "description", "argsSchema", "outputSchema", "timeoutMs", "retry",
  "notRepeatable", "readOnly", "heartbeatMs", "outageMs"];
// These count only as own fields, because a step's class may have a method such as `delay`.
const OWN_SETTINGS = ["limit", ...JOB_SETTINGS];
const STEP_FIELDS = [...FUNCTIONS, ...SETTINGS, ...OWN_SETTINGS];
const RETRY_SETTINGS = ["attemptsMax", "initialMs", "maxMs", "multiplier", "jitter"];

/** @param {StepDefinition} step */
function described(step) {
  const { attemptsMax, initialMs, maxMs, multiplier, jitter } = step.retry ?? {};
  return {
    title: step.title,
    description: step.description,
    compensate: step.compensate !== undefined,
    probe: step.probe !== undefined,
    not_repeatable: step.notRepeatable,
    read_only: step.readOnly,
    timeout_ms: step.timeoutMs,
    args_schema: step.argsSchema,
    output_schema: step.outputSchema,
    retry: { attempts_max: attemptsMax, initial_ms: initialMs, max_ms: maxMs, multiplier, jitter },
  };
}

/**
 * Whether a workflow function takes arguments. Its `length` omits a parameter with a default.
 * @param {{ execute: Function, argsSchema?: any }} step
 */
function hasParameters({ execute, argsSchema: schema }) {
  if (schema) {
    return Boolean(Object.keys({ ...schema.properties }).length || schema.additionalProperties);
  }
  const source = `${execute}`.replace(/\/\*[^]*?\*\/|\/\/.*/g, "");
  return execute.length > 1 || /^[^(=]*\(\s*[^\s,()]+\s*,\s*[^\s)]/.test(source);
}

/** @param {any} definition It may be an instance of a class. */
function copyOfDefinition(definition) {
  const own = typeof definition === "function" ? { execute: definition } : definition;
  const step = { ...own };
  for (const name of SETTINGS) if (own[name] !== undefined) step[name] = own[name];
  for (const name of FUNCTIONS) if (own[name]) step[name] = own[name].bind?.(own) ?? own[name];
  return step;
}

/**
 * Returns one definition for a definition and the options after it, whose names the caller checks.
 * @type {(type: string, definition: any, options: any) => any}
 */
function withOptions(type, definition, options) {
  if (options === undefined || options === null || !definition) return definition;
  if (typeof options !== "object") {
    throw new TypeError(`the options of ${type} must be an object, as in { compensate }`);
  }
  /** @type {(part: any) => any} */
  const fieldsOf = (part) => (part.constructor === Object ? part : copyOfDefinition(part));
  const step = { ...typeof definition === "function" ? { execute: definition }
    : fieldsOf(definition) };
  for (const [name, value] of Object.entries(fieldsOf(options))) {
    if (value === undefined) continue;
    if (step[name] !== undefined) {
      throw new TypeError(`${type} has ${name} in its definition and in its options: remove one`);
    }
    step[name] = value;
  }
  return step;
}

/**
 * Returns the definition with a worker's defaults. `Registry.step` then refuses an invalid one.
 * @param {any} definition
 * @param {import("../types/worker.js").StepDefaults} defaults
 * @returns {StepDefinition}
 */
function withDefaults(definition, { timeoutMs, retry }) {
  if (!definition || (timeoutMs === undefined && !retry)) return definition;
  const step = copyOfDefinition(definition);
  if (!step.heartbeatMs) step.timeoutMs ??= timeoutMs;
  if (typeof (step.retry ?? {}) !== "object") return step;
  step.retry = { ...step.retry };
  for (const [name, value] of Object.entries(retry ?? {})) step.retry[name] ??= value;
  return step;
}

/**
 * The function decides the outcome. A hook can replace its exception, but cannot suppress it.
 * @param {Hook[]} hooks
 * @param {ActiveCall} call
 * @param {() => unknown} run
 * @returns {Promise<unknown>}
 */
async function hooked([hook, ...inner], call, run) {
  if (!hook) return run();
  /** @type {Promise<unknown> | undefined} */
  let result;
  try {
    await hook(call, () => {
      result ??= hooked(inner, call, run);
      result.catch(() => {}); // A hook that does not await it must not end the process.
      return result;
    });
  } finally {
    await result?.catch(() => {}); // No answer may overtake the function.
  }
  if (!result) throw new TypeError("a hook has returned without calling next()");
  return result;
}

/**
 * Calls the step's function for the phase of `call`, inside its hooks. It may throw at once,
 * because `async` would add two promises to each call.
 * @param {Entry} entry
 * @param {unknown} args
 * @param {ActiveCall} call
 * @param {boolean} [isTyped] A function has run the step by its handle.
 */
function invoke({ step, hooks, hasHandle }, args, call, isTyped) {
  const log = (/** @type {string} */ message) => call.log.warn(message);
  guardGetters("arguments", call.stepType, args);
  guardGetters("result", call.stepType, call.output);
  const parsed = parsedArguments(args, step.argsSchema);
  const run = () => step[call.phase]?.(parsed, call);
  // A lazy thenable must start here, where its requests and programs count as the call's.
  const running = Promise.resolve(hooks.length > 0 ? hooked(hooks, call, run) : run());
  // Only a handle and a compensation infer the type of the result.
  if (!(isTyped || hasHandle || step.compensate) || call.phase === "compensate") return running;
  return running.then((/** @type {any} */ result) => {
    const isProbe = call.phase === "probe";
    if (isProbe && result?.tookEffect !== true) return result;
    const output = toSend("result", call.stepType, isProbe ? result.output : result,
      { form: () => (isTyped ? "notes" : "json"), log });
    return isProbe ? { tookEffect: true, output } : output;
  });
}

class Registry {
  /** @type {Map<string, Entry>} These entries have only the hooks that `include` has brought. */
  #steps = new Map();
  /** @type {Hook[]} */
  #hooks = [];

  /**
   * @param {string} stepType
   * @param {StepDefinition | StepDefinition["execute"]} definition
   * @param {unknown} [options]
   */
  step(stepType, definition, options) {
    definition = withOptions(stepType, definition, options);
    if (!STEP_TYPE.test(stepType)) {
      throw new TypeError(
        `"${stepType}" is not a step type: write lowercase words with dots, as in "shop.charge"`);
    }
    if (this.#steps.has(stepType)) throw new TypeError(`the step ${stepType} is defined twice`);
    let step = typeof definition === "function" ? { execute: definition } : definition;
    if (typeof step?.execute !== "function") {
      throw new TypeError(`the step ${stepType} needs a function, or an object with execute`);
    }
    for (const [name, value] of Object.entries(step)) {
      if (SETTINGS.includes(name) || OWN_SETTINGS.includes(name) || value === undefined) continue;
      if (!FUNCTIONS.includes(name)) {
        const known = STEP_FIELDS.join(", ");
        throw new TypeError(`the step ${stepType} has the unknown field ${name}; use ${known}`);
      }
      if (typeof value !== "function") {
        throw new TypeError(`${name} of the step ${stepType} is not a function`);
      }
    }
    checkOptions(`the retry policy of ${stepType}`, step.retry, RETRY_SETTINGS);
    if (typeof ({ ...step }.limit ?? {}) !== "object") {
      throw new TypeError(`the limit of ${stepType} must be an object, as in { concurrency: 5 }`);
    }
    const schemas = convertedSchemas(stepType, step, { recordsDefaults: false });
    if (schemas) step = { ...copyOfDefinition(step), ...schemas };
    this.#steps.set(stepType, { step, hooks: [] });
    return this;
  }

  /**
   * @param {string} stepType
   * @param {StepDefinition | StepDefinition["execute"]} definition
   * @param {unknown} [options]
   */
  define(stepType, definition, options) {
    this.step(stepType, definition, options);
    const entry = /** @type {Entry} */ (this.#steps.get(stepType));
    entry.hasHandle = true;
    return new Step(stepType, this, entry.step);
  }

  /**
   * A Worker overrides this.
   * @type {(name: string, definition: any) => import("./workflow/handles.js").Workflow}
   */
  workflow(name) {
    throw new TypeError(`a step server cannot serve the workflow function ${name}: define it on `
      + "a Worker");
  }

  /** @param {Hook} hook */
  around(hook) {
    if (typeof hook !== "function") throw new TypeError("a hook is a function of (call, next)");
    this.#hooks.push(hook);
    return this;
  }

  /** The step types, in the order of their definition. */
  get types() {
    return [...this.#steps.keys()];
  }

  /** @param {object} other */
  include(other) {
    if (!(other instanceof Registry)) throw new TypeError("include takes a Steps or a Worker");
    for (const [type, entry] of Registry.entries(other)) {
      if (entry.step.workflow) this.workflow(type, entry.step.workflow);
      else this.step(type, entry.step);
      const added = entry.step.workflow ? entry : /** @type {Entry} */ (this.#steps.get(type));
      this.#steps.set(type, { ...entry, step: added.step });
    }
    return this;
  }

  /**
   * Turns a step that has just been added into a workflow function, and returns its definition.
   * @param {Registry} registry
   * @param {string} type
   */
  static markWorkflow(registry, type) {
    const entry = /** @type {Entry} */ (registry.#steps.get(type));
    const { execute, argsSchema } = entry.step;
    /** @type {WorkflowFunction} */
    const workflow = (flow, args) => execute(flow, /** @type {any} */ (
      parsedArguments(args, argsSchema)));
    return (entry.step = { ...entry.step, workflow: argsSchema ? workflow : execute,
      hasParameters: hasParameters(entry.step) });
  }

  /**
   * A step with all its hooks. This is static so that it is no method of Steps or Worker.
   * @param {Registry} registry
   * @param {string} type
   * @returns {Entry | undefined}
   */
  static entry(registry, type) {
    const found = registry.#steps.get(type);
    return found && { ...found, hooks: [...registry.#hooks, ...found.hooks] };
  }

  /**
   * @param {Registry} registry
   * @returns {[string, Entry][]}
   */
  static entries(registry) {
    return registry.types.map((type) =>
      [type, /** @type {Entry} */ (Registry.entry(registry, type))]);
  }
}

limitArguments(Registry, ["steps.step(type, definition, options)",
  "worker.define(type, definition, options)", "steps.around(hook)", "steps.include(other)"]);

/**
 * Returns the schema of an operation's arguments, if its handle or `find` knows the step.
 * @param {import("./workflow/operations.js").Operation} operation
 * @param {(type: string) => Entry | undefined} find
 */
function schemaOf({ handles: [target] }, find) {
  const [type, registry] = [target.stepType ?? target, Step.registryOf(target)];
  return (registry ? Registry.entry(registry, type) : find(type))?.step.argsSchema;
}

/**
 * Returns what the step declares for stepd to apply.
 * @param {string} type
 * @param {StepDefinition} step
 */
function definitionsOf(type, step) {
  const { limit, queue } = { ...step };
  const settings = settingsOf(type, step);
  return { limit: limit ?? undefined, queue: (typeof queue === "object" && queue) || undefined,
    job: settings.length > 0 ? Object.fromEntries(settings) : undefined };
}

module.exports = {
  FUNCTIONS, HANDLE, RETRY_SETTINGS, Registry, STEP_FIELDS, definitionsOf, described, invoke,
  schemaOf, withDefaults, withOptions,
};
