"use strict";
// Tests workflow functions without a daemon. types/testing.d.ts documents it.

const { temporaryFiles } = require("../job_files.js");
const { parse } = require("../json.js");
const { checkOptions, limitArguments, refuseExtra } = require("../options.js");
const { toSend, warnProcess } = require("../inferred.js");
const { encodedFields, revived } = require("../instances/state.js");
const { Registry, STEP_FIELDS, schemaOf, withOptions } = require("../registry.js");
const { whyUnreadable } = require("../worker/arguments.js");
const { whyRenamed } = require("../worker/renamed_fields.js");
const { WorkflowChanged } = require("../workflow/errors.js");
const { Step, classOf } = require("../workflow/handles.js");
const { EVENT_WAITS, SUBMIT, WAITS, eventKeys, typeOf } = require("../workflow/operations.js");
const { millisecondsOf } = require("../workflow/values.js");
const { FunctionRun } = require("./function_run.js");
const { Limits } = require("./limits.js");
const { SILENT, copyOf, exactCopyOf, executionOf, takeTurn } = require("./replays.js");
const { States } = require("./states.js");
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
 * @param {string} [instance] It gets the request that `workflow` stands for.
 */
async function simulate(workflow, given, setup, instance) {
  const { entry, run } = entryOf(workflow);
  const request = instance ? { function: workflow.className, instance } : undefined;
  if (Boolean(classOf(entry.step)) !== (typeof instance === "string" && instance !== "")) {
    throw new TypeError("write kit.call(request, instance, args), or kit.run(workflow, args)");
  }
  const world = new World(setup);
  const [type, startedAt] = [workflow.stepType, world.time];
  world.learn(workflow);
  /** @type {Partial<Report> | undefined} */
  let end;
  const sent = toSend("arguments", type, given ?? {},
    { form: () => "numbers", log: (message) => world.log("warn", message) });
  const args = world.argsOf(entry, { args: copyOf(sent) }, type);
  const { hasParameters } = entry.step;
  const place = { type, args, path: [], hasParameters, request, isMethod: true };
  const root = new FunctionRun(world, run, place, ({ output }, error) => {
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
    elapsedMs: world.time - startedAt, history: exactCopyOf(root.exported),
    states: world.states.report(), ...request && { state: revived(world.states.read(request)) } };
  // A later rollback of this run must not change its report.
  world.report = emptyReport();
  return { report, root, states: world.states };
}

class WorkflowKit {
  /** @type {Setup & { states: States }} */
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
      files: temporaryFiles(), limits: new Limits(options.limits), states: new States() };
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

  /** @type {(type: unknown, instance: string, fields: object | null) => this} */
  setState(type, instance, fields) {
    this.#setup.states.write({ function: typeOf(type), instance },
      fields && encodedFields(fields, "state"));
    return this;
  }

  /** @type {(type: unknown, instance: string) => any} */
  state(type, instance) {
    return revived(this.#setup.states.read({ function: typeOf(type), instance }));
  }

  /** @type {(workflow: unknown, args?: unknown, ...extra: unknown[]) => Promise<Report>} */
  run(workflow, args, ...extra) {
    if (Object(workflow).className) {
      throw new TypeError("kit.run takes no request: write kit.call(request, instance, args)");
    }
    refuseExtra("kit.run(workflow, args)", extra);
    return this.call(workflow, undefined, args);
  }

  /** @type {(request: unknown, instance?: string, args?: unknown) => Promise<Report>} */
  async call(request, instance, args) {
    const { report, problem, states } = await simulate(request, args, this.#setup, instance);
    if (!report) throw new Error(problem);
    this.#setup.states = states;
    return report;
  }

  /** @type {(workflow: any, ...rest: any[]) => AsyncGenerator<Report>} */
  failEach(workflow, ...rest) {
    const instance = workflow?.className ? rest.shift() : undefined;
    refuseExtra("kit.failEach(workflow, args)", rest.slice(1));
    return this.#failEach(workflow, rest[0], instance);
  }

  /** @type {(workflow: unknown, args: unknown, instance?: string) => AsyncGenerator<Report>} */
  async* #failEach(workflow, args, instance) {
    const { report, root, problem } = await simulate(workflow, args, this.#setup, instance);
    if (!report) throw new Error(problem);
    await root.rollBack(); // The first run only finds the operations, and must leave nothing.
    const setup = { ...this.#setup, plainNames: report.operations.map(({ name }) => name) };
    for (const { name, type } of report.operations) {
      if (type === SUBMIT || /(^|\/)deferred /.test(name)) continue;
      const failure = await simulate(workflow, args, { ...setup, injected: name }, instance);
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
  "kit.event(key, data, options)", "kit.stop(options)",
  "kit.cancel(options)", "kit.call(request, instance, args)", "kit.replay(history)",
  "kit.setState(type, instance, fields)", "kit.state(type, instance)"]);

module.exports = { WorkflowKit };
