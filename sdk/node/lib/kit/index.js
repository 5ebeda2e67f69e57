"use strict";
// Tests workflow functions without a daemon. types/testing.d.ts documents it.

const { temporaryFiles } = require("../job_files.js");
const { parse } = require("../json.js");
const { checkOptions, limitArguments, refuseExtra } = require("../options.js");
const { toSend, warnProcess } = require("../inferred.js");
const { Registry, STEP_FIELDS, schemaOf, withOptions } = require("../registry.js");
const { whyUnreadable } = require("../worker/arguments.js");
const { whyRenamed } = require("../worker/renamed_fields.js");
const { WorkflowChanged } = require("../workflow/errors.js");
const { Step } = require("../workflow/handles.js");
const { EVENT_WAITS, SUBMIT, WAITS, eventKeys, typeOf } = require("../workflow/operations.js");
const { millisecondsOf } = require("../workflow/values.js");
const { FunctionRun } = require("./function_run.js");
const { Limits } = require("./limits.js");
const { SILENT, copyOf, exactCopyOf, executionOf, takeTurn } = require("./replays.js");
const { World, emptyReport } = require("./world.js");

/** @typedef {import("./world.js").Setup} Setup */
/** @typedef {import("../../types/testing.js").WorkflowRun<any>} Report */

/** @param {any} workflow */
function entryOf(workflow) {
  const registry = Step.registryOf(workflow);
  const entry = registry && Registry.entry(registry, workflow.stepType);
  if (entry?.step.workflow) return { entry, run: entry.step.workflow };
  /** @type {import("../registry.js").WorkflowFunction} A task is run as the only operation. */
  const run = (flow, args) => flow.run(workflow, args);
  if (entry) return { entry, run };
  throw new TypeError("this is not a workflow function: pass what worker.workflow() has returned");
}

/**
 * @param {any} workflow
 * @param {unknown} given
 * @param {Setup} setup
 */
async function simulate(workflow, given, setup) {
  const { entry, run } = entryOf(workflow);
  const world = new World(setup);
  const [type, startedAt] = [workflow.stepType, world.time];
  world.learn(workflow);
  /** @type {Partial<Report> | undefined} */
  let end;
  const sent = toSend("arguments", type, given ?? {},
    { form: () => "numbers", log: (message) => world.log("warn", message) });
  const args = world.argsOf(entry, { args: copyOf(sent) }, type);
  const root = new FunctionRun(world, run, { type, args, path: [] }, ({ output }, error) => {
    end = { succeeded: !error, output: world.report.continued ? undefined : output,
      error: /** @type {any} */ (error) };
  });
  const { operations } = world.report;
  const stopAt = startedAt + (setup.stopAfterMs ?? Infinity);
  if (setup.cancel?.afterMs !== undefined) world.cancelAfter(setup.cancel.afterMs);
  while (!end) {
    if (world.isCancelled) {
      await root.rollBack();
      end = { succeeded: false, cancelled: true };
      break;
    }
    if (await world.advance(stopAt)) continue;
    if (stopAt !== Infinity) {
      world.time = Math.max(world.time, stopAt);
      end = { succeeded: false, stopped: true };
      break;
    }
    root.requireNoLostError();
    const keys = operations
      .filter((one) => one.state === "running" && EVENT_WAITS.includes(one.type))
      .flatMap((one) => eventKeys(one.args)).map((key) => `"${key}"`);
    const problem = `${type} waits forever for the event ${keys.join(" or ")}: call kit.event, or `
      + "end the run with kit.stop";
    return { root, problem };
  }
  root.requireNoLostError();
  root.exported.workflow.arguments = root.recordedArguments();
  /** @type {Report} */
  const report = { .../** @type {Report} */ (end), ...world.report, injected: setup.injected,
    elapsedMs: world.time - startedAt, history: exactCopyOf(root.exported) };
  // A later rollback of this run must not change its report.
  world.report = emptyReport();
  return { report, root };
}

class WorkflowKit {
  /** @type {Setup} */
  #setup;

  /**
   * @param {unknown} [worker]
   * @param {import("../../types/testing.js").KitOptions} [options]
   * @param {never[]} extra
   */
  constructor(worker, options = {}, ...extra) {
    refuseExtra("new WorkflowKit(worker, options)", extra);
    if (worker !== undefined && !(worker instanceof Registry)) {
      throw new TypeError("WorkflowKit takes a Worker, and then its options");
    }
    checkOptions("WorkflowKit", options, ["secrets", "now", "tenant", "instance", "limits",
      "continueAfter"]);
    this.#setup = { ...options, worker, stubs: new Map(), delays: new Map(), events: [],
      files: temporaryFiles(), limits: new Limits(options.limits) };
  }

  get files() {
    return this.#setup.files();
  }

  /**
   * @param {unknown} step
   * @param {any} definition
   * @param {unknown} [options]
   */
  stub(step, definition, options) {
    definition = withOptions(typeOf(step), definition, options);
    const stub = typeof definition === "function" ? { execute: definition } : definition;
    if (typeof stub?.execute !== "function") {
      throw new TypeError("a stub is a function, or an object with execute");
    }
    // The instance of a class may have fields of its own, such as the calls that it has noted.
    if (stub.constructor === Object) checkOptions(`the stub of ${typeOf(step)}`, stub, STEP_FIELDS);
    this.#setup.stubs.set(typeOf(step), stub);
    return this;
  }

  /**
   * @param {unknown} step
   * @param {unknown} duration
   */
  takes(step, duration) {
    this.#setup.delays.set(typeOf(step), millisecondsOf(duration));
    return this;
  }

  /** @type {(key: string, data?: unknown, options?: { after?: unknown, id?: string }) => this} */
  event(key, data, options = {}) {
    checkOptions("event", options, ["after", "id"]);
    const { after, id } = options;
    this.#setup.events.push({ key, data, id, afterMs: millisecondsOf(after ?? 0) });
    return this;
  }

  /** @param {{ after: unknown }} options */
  stop(options) {
    checkOptions("stop", options, ["after"]);
    this.#setup.stopAfterMs = millisecondsOf(options.after);
    return this;
  }

  /** @param {{ after?: unknown, during?: unknown }} options */
  cancel(options) {
    checkOptions("cancel", options, ["after", "during"]);
    const { after, during } = options ?? {};
    if ((after === undefined) === (during === undefined)) {
      throw new TypeError('cancel takes one option, as in { after: "1h" } or { during: step }');
    }
    this.#setup.cancel = after === undefined ? { during: typeOf(during) }
      : { afterMs: millisecondsOf(after) };
    return this;
  }

  /** @type {(workflow: unknown, args?: unknown) => Promise<Report>} */
  async run(workflow, args) {
    const { report, problem } = await simulate(workflow, args, this.#setup);
    if (!report) throw new Error(problem);
    return report;
  }

  /** @type {(workflow: unknown, args?: unknown) => AsyncGenerator<Report>} */
  async* failEach(workflow, args) {
    const { report, root, problem } = await simulate(workflow, args, this.#setup);
    if (!report) throw new Error(problem);
    await root.rollBack(); // The first run only finds the operations, and must leave nothing.
    const setup = { ...this.#setup, plainNames: report.operations.map(({ name }) => name) };
    for (const { name, type } of report.operations) {
      if (type === SUBMIT || /(^|\/)deferred /.test(name)) continue;
      const failure = await simulate(workflow, args, { ...setup, injected: name });
      // Without its timer, `first(event, sleep)` never ends. But stepd never fails a timer.
      if (failure.report) yield failure.report;
      else if (!WAITS.includes(type)) throw new Error(failure.problem);
      await failure.root.rollBack(); // The function may have caught the failure, and succeeded.
    }
  }

  /** @param {string | object} history */
  async replay(history) {
    const exported = typeof history === "string" ? parse(history) : exactCopyOf(history);
    if (!exported?.workflow?.history) {
      throw new TypeError("this is not a history: pass what `stepctl job operations` prints");
    }
    const { worker } = this.#setup;
    const find = (/** @type {string} */ type) => worker && Registry.entry(worker, type);
    const { workflow: run, argsSchema } = find(exported.step_type)?.step ?? {};
    if (!run) {
      throw new TypeError(`the history is of ${exported.step_type}: give WorkflowKit the worker `
        + "that has this function");
    }
    const { workflow: turn } = exported;
    const defaults = { ...turn.memo?.defaults };
    // An export hides secrets, so the arguments only get their defaults, and are not checked.
    /** @type {import("../worker/arguments.js").Gap[]} */
    const gaps = [];
    if (argsSchema) whyUnreadable(exported.args, argsSchema, { defaults, gaps });
    const renamed = whyRenamed(exported.args, argsSchema, gaps, turn);
    if (renamed) throw new WorkflowChanged(renamed);
    const execution = executionOf(run, exported,
      { defaults, schemaOf: (operation) => schemaOf(operation, find) });
    await takeTurn(execution, turn, SILENT);
    for (const name of execution.patches.missed) {
      warnProcess(`the history has the patch "${name}", which ${exported.step_type} does not `
        + "reach: check that the code still takes the patched branch");
    }
  }
}

limitArguments(WorkflowKit, ["kit.stub(step, stub, options)", "kit.takes(step, duration)",
  "kit.event(key, data, options)", "kit.stop(options)", "kit.run(workflow, args)",
  "kit.cancel(options)", "kit.failEach(workflow, args)", "kit.replay(history)"]);

module.exports = { WorkflowKit };
