"use strict";
// The test kit's stand-in for stepd's side of one workflow function (rules H1 to H4).

const { parse } = require("../json.js");
const { copyOf, executionOf, requireSameReplay, takeTurn } = require("./replays.js");
const { recorded } = require("./world.js");

/** @typedef {import("./world.js").Ending} Ending */
/** @typedef {import("./world.js").Body} Body */
/** @typedef {import("../workflow/execution.js").Result} Result */
/**
 * @typedef {object} Child
 * @property {number} number
 * @property {Body} body
 * @property {import("../../types/testing.js").OperationReport} report
 * @property {FunctionRun} [run] It is set if the operation is a workflow function.
 * @property {import("./world.js").SentEvent} [event] The operation has taken it.
 */

const OPERATIONS_MAX = 10_000;
const LEVELS_MAX = 8;
// A replay after every turn is quadratic. The one at the end still covers a longer function.
const REPLAYED_TURNS_MAX = 100;

class FunctionRun {
  /** @type {import("./replays.js").Export} */
  exported;
  /** @type {import("../workflow/execution.js").History} */
  #history = { operations: [], results: [] };
  /** @type {Child[]} */
  #children = [];
  /** @type {Set<Child>} These are in the order in which they settled. */
  #succeeded = new Set();
  #hasEnded = false;
  #world;
  #run;
  #execution;
  #prefix;
  #onEnd;

  /**
   * @param {import("./world.js").World} world
   * @param {import("../registry.js").WorkflowFunction} run
   * @param {{ type: string, args: unknown, path: string[] }} place
   * @param {(ending: Ending, error?: Error) => unknown} onEnd
   */
  constructor(world, run, { type, args, path }, onEnd) {
    if (path.length > LEVELS_MAX) {
      throw new RangeError(`${path.join("/")} nests more than ${LEVELS_MAX} workflows`);
    }
    this.path = path;
    this.#prefix = path.map((name) => `${name}/`).join("");
    this.#world = world;
    this.#run = run;
    this.#onEnd = onEnd;
    this.exported = {
      step_type: type, job: world.job, step: type, tenant: world.tenant, args,
      idempotency_key: `${world.job}/${this.#prefix}`,
      workflow: { started_at_ms: world.time, operations: 0, patches: [], results: [],
        history: this.#history },
    };
    this.#execution = executionOf(run, this.exported);
    world.schedule(0, () => this.#turn([]));
  }

  /** Stops the function, and compensates its operations, the last settled first. */
  async rollBack() {
    await this.#stop();
    for (const child of [...this.#succeeded].reverse()) await this.#undo(child);
  }

  async #stop() {
    this.#hasEnded = true;
    for (const child of this.#children) {
      if (child.report.state === "running") await this.#cancel(child);
    }
  }

  /** @param {Result[]} results */
  async #turn(results) {
    if (this.#hasEnded) return;
    const { workflow } = this.exported;
    workflow.results = results;
    /** @type {(level: string) => import("../../types/steps.js").Logger["info"]} */
    const at = (level) => this.#world.log.bind(undefined, level);
    const log = { debug: at("debug"), info: at("info"), warn: at("warn"), error: at("error") };
    const end = await takeTurn(this.#execution, { ...workflow, history: undefined }, { log });
    if (!("start" in end) || this.#history.results.length < REPLAYED_TURNS_MAX) {
      await requireSameReplay(this.#run, this.exported, end);
    }
    if (!("start" in end)) return this.#finish(end);
    this.#history.results.push(...results.splice(0));
    workflow.patches = end.patches;
    workflow.operations += end.start.length;
    if (workflow.operations > OPERATIONS_MAX) {
      throw new RangeError(`${this.exported.step_type} has more than ${OPERATIONS_MAX} operations: `
        + "divide it into sub-workflows");
    }
    for (const operation of end.start) this.#start(operation);
    for (const number of end.discard) await this.#discard(this.#children[number]);
    this.#world.deliver();
  }

  /** @param {{ output: unknown, open: number[] } | { error: any }} end */
  async #finish(end) {
    if ("error" in end) {
      await this.rollBack();
      const isInDoubt = this.#children.some(({ report }) => report.state === "in_doubt");
      const state = isInDoubt ? "in_doubt" : "failed";
      return this.#onEnd({ state, error: recorded(end.error) }, end.error);
    }
    await this.#stop();
    // An operation whose result the function has not had counts as open, and is discarded.
    for (const child of [...this.#succeeded].reverse()) {
      if (!end.open.includes(child.number)) continue;
      if (child.event) this.#world.putBack(child.event);
      await this.#undo(child);
    }
    return this.#onEnd({ state: "succeeded", output: copyOf(end.output) });
  }

  /** @param {import("../workflow/operations.js").Operation} operation */
  #start({ name, digest, text, handles }) {
    const world = this.#world;
    /** @type {Body} */
    const body = parse(text);
    const type = body.step ?? body.workflow ?? "";
    /** @type {Child} */
    const child = { number: this.#children.length, body,
      report: { name: this.#prefix + name, type, args: body.args, state: "running" } };
    this.#children.push(child);
    this.#history.operations.push({ name, digest, discarded: false });
    world.report.operations.push(child.report);
    for (const handle of handles) world.learn(handle);
    const { injected, delays } = world.setup;
    const delay = delays.get(child.report.name) ?? delays.get(type) ?? 0;
    // An event that has arrived already goes before the other operations of this turn.
    if (type === "wait.event" && !delay && !world.entry(type) && injected !== child.report.name) {
      this.#wait(child);
      return;
    }
    this.#later(child, delay, () => {
      if (injected !== child.report.name) return this.#perform(child, name);
      const error = { code: "injected", message: `the test has failed ${injected}` };
      return this.#settle(child, { state: "failed", error });
    });
  }

  /** @type {(child: Child, delayMs: number, action: () => unknown) => void} */
  #later(child, delayMs, action) {
    if (delayMs === Infinity) return;
    this.#world.schedule(delayMs, () => child.report.state === "running" && action());
  }

  /**
   * @param {Child} child
   * @param {string} name
   */
  async #perform(child, name) {
    const { body, report } = child;
    const world = this.#world;
    const entry = world.entry(report.type);
    if (entry?.step.workflow) {
      const place = { type: report.type, args: world.argsOf(entry, body, report.name),
        path: [...this.path, name] };
      child.run = new FunctionRun(world, entry.step.workflow, place,
        (ending) => this.#settle(child, ending));
    } else if (entry) {
      const ending = await world.call(entry, body, report);
      if (ending.state === "in_doubt" && await this.#compensate(child)) ending.state = "failed";
      this.#settle(child, ending);
    } else {
      this.#wait(child);
    }
  }

  /** @param {Child} child */
  #wait(child) {
    const { name, type } = child.report;
    const found = this.#world.builtIn(child.body);
    if (!found) {
      throw new TypeError(`the kit has no code for ${name}: call kit.stub("${type}", …), or give `
        + "it the step's worker");
    }
    /** @type {(output: unknown) => void} */
    const succeed = (output) => this.#settle(child, { state: "succeeded", output });
    if (type === "wait.event") {
      this.#world.listen({
        key: child.body.args.key,
        isOpen: () => child.report.state === "running",
        take: (event) => {
          child.event = event;
          succeed({ timed_out: false, id: event.id, data: event.data });
        },
      });
    }
    this.#later(child, found[0], () => succeed(found[1]()));
  }

  /**
   * @param {Child} child
   * @param {Ending} ending
   */
  #settle(child, ending) {
    Object.assign(child.report, ending);
    if (ending.state === "succeeded") this.#succeeded.add(child);
    const result = { operation: child.number, at_ms: this.#world.time, ...ending };
    this.#world.schedule(0, () => this.#turn([result]));
  }

  /** @param {Child} child */
  async #discard(child) {
    const { state } = child.report;
    if (state !== "running" && state !== "succeeded") return;
    this.#history.operations[child.number].discarded = true;
    if (child.event) this.#world.putBack(child.event);
    await (state === "running" ? this.#cancel(child) : this.#undo(child));
  }

  /** @param {Child} child */
  async #cancel(child) {
    await child.run?.rollBack();
    this.#settle(child, { state: "cancelled" });
  }

  /** @param {Child} child */
  async #undo(child) {
    this.#succeeded.delete(child);
    await (child.run && !child.body.compensate ? child.run.rollBack() : this.#compensate(child));
    if (!this.#hasEnded) this.#settle(child, { state: "undone" });
  }

  /**
   * Resolves to whether the operation has a compensation.
   * @param {Child} child
   */
  async #compensate({ body, report: { name, type, output } }) {
    const world = this.#world;
    const undoType = body.compensate?.step ?? type;
    const entry = world.entry(undoType);
    if (!body.compensate && !entry?.step.compensate) return false;
    world.report.compensated.push(name);
    const builtIn = !entry && body.compensate && world.builtIn(body.compensate);
    if (builtIn) {
      builtIn[1]();
      return true;
    }
    if (!entry || entry.step.workflow) {
      throw new TypeError(`the kit has no step for the compensation of ${name}: call `
        + `kit.stub("${undoType}", …)`);
    }
    const { state, error } = await (body.compensate
      ? world.call(entry, body.compensate, { name: `${name}/compensate` })
      : world.call(entry, body, { name, phase: "compensate", output }));
    if (state === "succeeded") return true;
    throw new Error(`the compensation of ${name} has failed (${error?.code}): ${error?.message}`);
  }
}

module.exports = { FunctionRun };
