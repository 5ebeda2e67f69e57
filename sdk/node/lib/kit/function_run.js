"use strict";
// The test kit's stand-in for stepd's side of one workflow function (rules H1 to H4).

const { parse } = require("../json.js");
const { textOfThrown } = require("../outcomes.js");
const { FunctionCancelled, WorkflowBug } = require("../workflow/errors.js");
const { CALL, EVENT_WAITS, MULTI_WAIT } = require("../workflow/operations.js");
const { millisecondsOf, pathOf, putAt } = require("../workflow/values.js");
const { unstableOperation } = require("./keys.js");
const { itemBody, mapFunction } = require("./maps.js");
const { copyOf, executionOf, requireSameReplay, takeTurn } = require("./replays.js");
const { StepRun, isReadOnly, recorded } = require("./step_run.js");

/** @typedef {import("./world.js").Ending} Ending */
/** @typedef {import("./world.js").Body} Body */
/** @typedef {import("./states.js").Address} Address */
/** @typedef {import("../workflow/execution.js").Result} Result */
/** @typedef {import("../workflow/operations.js").Operation} Operation */
/**
 * @typedef {object} Child
 * @property {Operation} operation That of a deferred step has no number.
 * @property {Body} body
 * @property {import("../../types/testing.js").OperationReport} report
 * @property {boolean} [isInCall] The time of `kit.takes` is passing, so stepd would be in its call.
 * @property {boolean} [isInDoubt] It may have had an effect that has not been compensated.
 * @property {boolean} [hasEffect] It has succeeded, and has not been compensated.
 * @property {FunctionRun} [run] It is set if the operation is a workflow function.
 * @property {import("./world.js").SentEvent[]} [events] The operation has taken them.
 */

const OPERATIONS_MAX = 10_000;
const CONTINUE_AFTER = 500;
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
  /** @type {Set<number>} A rollback leaves the operations with these numbers. */
  #committed = new Set();
  #hasEnded = false;
  #hasOverlaps = false;
  #open = 0;
  #resultsBytes = 0;
  #world;
  #run;
  #execution;
  #prefix;
  #onEnd;
  #map;
  #request;

  /**
   * @param {import("./world.js").World} world
   * @param {import("../registry.js").WorkflowFunction} run
   * @param {{ type: string, args: unknown, path: string[], isTyped?: boolean, map?: Body,
   *   hasParameters?: boolean, request?: Address, isMethod?: boolean }} place
   *   With `map`, the function stands for that operation, and its operations are the items. With
   *   `request`, it is that request's method, or runs below it.
   * @param {(ending: Ending, error?: Error) => unknown} onEnd
   */
  constructor(world, run, place, onEnd) {
    const { type, args, path, isTyped, map, hasParameters, request, isMethod } = place;
    if (path.length > LEVELS_MAX && !map) {
      throw new RangeError(`${path.join("/")} nests more than ${LEVELS_MAX} workflows`);
    }
    this.path = path;
    this.#prefix = path.map((name) => `${name}/`).join("");
    this.#world = world;
    this.#run = run;
    this.#onEnd = onEnd;
    this.#map = map;
    this.#request = request;
    this.exported = {
      step_type: type, job: world.job, step: type, tenant: world.tenant, args,
      idempotency_key: `${world.job}/${this.#prefix}`,
      workflow: { started_at_ms: world.time, operations: 0, patches: [], results: [],
        history: this.#history, instance: request?.instance ?? world.setup.instance },
    };
    // The replays of a method's first turn need the defaults that this run gives to the state.
    const defaults = /** @type {Record<string, unknown>} */ ({});
    if (request && isMethod) {
      this.exported.workflow.state = world.states.read(request);
      this.exported.workflow.memo = { defaults };
    }
    this.#execution = executionOf(run, this.exported,
      { isTyped, hasParameters, defaults, isNested: path.length > 0 });
    world.schedule(0, () => this.#turn([]));
  }

  /** Cancels the function if it waits, and compensates its operations, the last settled first. */
  async rollBack(cause = { code: "cancelled", message: "the job was cancelled" }) {
    const waits = !this.#hasEnded && this.exported.workflow.operations > 0;
    await this.#stop();
    if (waits) await this.#cleanUp(cause);
    for (const child of [...this.#succeeded].reverse()) {
      if (!this.#committed.has(child.operation.number)) await this.#undo(child);
    }
    await this.#runDeferred();
  }

  /** Returns the arguments of the operations without an id, as stepd exports them. */
  recordedArguments() {
    const unnamed = this.#children.filter(({ operation }) => operation.name.includes("#"));
    return unnamed.map(({ operation: { number, text } }) => {
      const { args, secrets = {} } = parse(text);
      for (const pointer in secrets) putAt(args, pathOf(pointer), { $secret: secrets[pointer] });
      return { operation: number, args };
    });
  }

  /** @type {(child: Child, test: (child: Child) => unknown) => boolean} */
  static #holdsWithin(child, test) {
    const inner = child.run ? child.run.#children : [];
    return Boolean(test(child)) || inner.some((each) => FunctionRun.#holdsWithin(each, test));
  }

  /** @param {Child} child */
  static #isInDoubt(child) {
    return FunctionRun.#holdsWithin(child, ({ isInDoubt }) => isInDoubt);
  }

  /** @param {{ code: string, message: string }} cause */
  async #cleanUp(cause) {
    const [world, { workflow }] = [this.#world, this.exported];
    workflow.cancel = { after: this.#history.results.length, operations: workflow.operations,
      at_ms: world.time, ...cause };
    this.#hasEnded = false;
    await world.runApart(() => world.schedule(0, () => this.#turn([])), () => this.#hasEnded);
    if (this.#hasEnded) return;
    throw new Error(`the clean-up of ${this.exported.step_type} waits forever`);
  }

  /** @param {any} error It has ended the cancelled function. */
  #endCleanup(error) {
    const { step_type: type } = this.exported;
    this.#hasEnded = true;
    for (const name of this.#execution.cancellation?.skipped ?? []) {
      this.#world.warn(`${type} has not run ${name} after its cancel, so the job would ask for `
        + "attention: run steps, but no waits, in flow.cleanup, or throw a caught Cancelled again");
    }
    if (error instanceof FunctionCancelled) return;
    this.#world.warn(`the clean-up of ${type} has failed (${error.code}): ${error.message}`);
  }

  async #runDeferred() {
    for (const operation of this.#execution.attachments.deferred.splice(0).reverse()) {
      const name = `deferred ${operation.name}`;
      const child = this.#childOf(operation, name);
      const { report } = child;
      this.#world.report.deferred.push(this.#prefix + operation.name);
      await this.#world.runApart(() => this.#later(child, 0, () => this.#perform(child, name)),
        () => report.state !== "running");
      if (report.state === "succeeded") continue;
      throw new Error(`${report.name} ${report.error
        ? `has failed (${report.error.code}): ${report.error.message}` : "waits forever"}`);
    }
  }

  async #stop() {
    this.#hasEnded = true;
    for (const child of this.#children) {
      if (child.report.state === "running") await this.#cancel(child);
    }
    for (const number of this.#execution.waits.unread()) {
      this.#world.putBack(this.#children[number]);
    }
  }

  /** @param {Result[]} results */
  async #turn(results) {
    if (this.#hasEnded) return;
    const { workflow } = this.exported;
    workflow.results = results;
    this.#resultsBytes =
      this.#world.limits.historyBytes(this.#resultsBytes, results, this.exported.step_type);
    if (workflow.operations >= (this.#world.setup.continueAfter ?? CONTINUE_AFTER)) {
      workflow.should_continue = true;
    }
    /** @type {(level: string) => import("../../types/steps.js").Logger["info"]} */
    const at = (level) => this.#world.log.bind(undefined, level);
    const log = { debug: at("debug"), info: at("info"), warn: at("warn"), error: at("error") };
    const end = await takeTurn(this.#execution, { ...workflow, history: undefined },
      { log, onWarning: this.#world.warn });
    this.#hasOverlaps ||= this.#open > 1;
    this.#open -= results.length;
    if (!this.#map && (!("start" in end) || this.#history.results.length < REPLAYED_TURNS_MAX)) {
      await requireSameReplay(this.#run, this.exported, end);
    }
    const fields = parse(`{${this.#execution.takeFields().slice(1)}}`);
    this.#note(workflow.cancel ? { values: fields.values, unset: fields.unset } : fields);
    if (workflow.cancel && "error" in end) return this.#endCleanup(end.error);
    if (fields.commit !== undefined && !workflow.cancel) this.#commit(fields.commit);
    if (fields.continue && "output" in end) this.#continue(end.output);
    if (this.#request && fields.sends && "text" in end) {
      const error = this.#world.states.commit(this.#request, fields.state, end.text);
      if (error) return this.#finish({ error });
      this.#world.report.sent.push(...fields.sends);
    }
    if (!("start" in end)) return this.#finish(end);
    if (fields.memo) workflow.memo = { ...workflow.memo, ...fields.memo };
    this.#open += end.start.length;
    this.#history.results.push(...results.splice(0));
    workflow.patches = end.patches;
    workflow.operations += end.start.length;
    if (workflow.operations > OPERATIONS_MAX && !this.#map) {
      throw new RangeError(`${this.exported.step_type} has more than ${OPERATIONS_MAX} operations: `
        + "divide it into sub-workflows");
    }
    for (const operation of end.start) this.#start(operation);
    for (const number of end.discard) await this.#discard(this.#children[number]);
    this.#world.deliver();
  }

  /**
   * @param {{ values?: object, unset?: string[], lost_to_timer?: number[], read?: number[],
   *   replies?: object, error_replies?: object }} answer
   */
  #note({ values, unset = [], lost_to_timer: losers = [], read = [], replies = {},
    error_replies: errors = {} }) {
    for (const number of read) this.#children[number].events = undefined;
    const { report, warn } = this.#world;
    /** @type {(entry: [string, unknown]) => boolean} */
    const isFirst = ([id]) =>
      !Object.hasOwn(report.replies, id) && !Object.hasOwn(report.errorReplies, id);
    for (const [id, value] of Object.entries(replies).filter(isFirst)) report.replies[id] = value;
    for (const [id, error] of Object.entries(errors).filter(isFirst)) {
      report.errorReplies[id] = error;
    }
    if (this.path.length === 0) for (const name of unset) delete report.values[name];
    if (values && this.path.length === 0) report.values = { ...report.values, ...values };
    for (const child of losers.map((number) => this.#children[number])) {
      if (!FunctionRun.#holdsWithin(child, (each) => each.isInDoubt || each.hasEffect)) continue;
      warn(`${child.report.name} has lost flow.first to a timer, but may have taken effect, so the `
        + "job would ask for attention: use the option within, which reports StepInDoubt");
    }
  }

  /** @param {number} count The function has committed so many results. */
  #commit(count) {
    if (this.path.length > 0) {
      throw new WorkflowBug(`${this.path.join("/")} commits, but its caller must be able to undo `
        + "it: commit in the outermost function");
    }
    const results = [...this.#history.results, ...this.exported.workflow.results];
    this.#committed = new Set(results.slice(0, count).map(({ operation }) => operation)
      .filter((number) => !this.#children[number].operation.over));
  }

  /** @param {unknown} args */
  #continue(args) {
    if (this.#world.setup.instance === undefined) {
      throw new WorkflowBug(`${this.exported.step_type} continues as new, which only an instance `
        + "can: give WorkflowKit the option instance");
    }
    this.#world.report.continued = /** @type {Record<string, unknown>} */ (copyOf(args));
  }

  /** Throws if an exception has ended a background task, and nothing has awaited it. */
  requireNoLostError() {
    for (const { error, isTask } of this.#execution.lostErrors()) {
      if (!isTask) continue;
      throw new WorkflowBug(`a background task of ${this.exported.step_type} has failed with `
        + `${textOfThrown(error)}: await the task, or catch the error`, { cause: error });
    }
    for (const { run } of this.#children) run?.requireNoLostError();
  }

  async #checkKeys() {
    const operations = this.#children.map(({ operation }) => operation);
    const name = await unstableOperation(this.#run, this.exported, operations);
    if (!name) return;
    this.#world.warn(`the arguments of ${this.#prefix}${name} in ${this.exported.step_type} depend `
      + "on the time or the order of results, so a restore can change its idempotency key: give "
      + "it an id");
  }

  /** @param {{ output: unknown, open: number[] } | { error: any }} end */
  async #finish(end) {
    this.#hasEnded = true;
    if (this.#hasOverlaps && !this.#map) await this.#checkKeys();
    if ("error" in end) {
      const open = this.#execution.openNumbers();
      const untaken = [...this.#succeeded].filter((each) => open.includes(each.operation.number));
      await this.rollBack();
      for (const child of untaken) this.#world.putBack(child);
      const state = this.#children.some(FunctionRun.#isInDoubt) ? "in_doubt" : "failed";
      return this.#onEnd({ state, error: recorded(end.error) }, end.error);
    }
    this.#world.limits.checkOutput(end.output, this.exported.step_type);
    await this.#stop();
    // An operation whose result the function has not had counts as open, and is discarded.
    for (const child of [...this.#succeeded].reverse()) {
      if (!end.open.includes(child.operation.number)) continue;
      this.#world.putBack(child);
      await this.#undo(child);
    }
    await this.#runDeferred();
    return this.#onEnd({ state: "succeeded", output: copyOf(end.output) });
  }

  /** @type {(operation: Operation, name: string) => Child} */
  #childOf(operation, name) {
    const { type, text, handles } = operation;
    const body = this.#map ? itemBody(this.#map, Number(name)) : parse(text);
    for (const handle of handles) this.#world.learn(handle);
    return { operation, body,
      report: { name: this.#prefix + name, type, args: body.args, state: "running" } };
  }

  /**
   * The operation runs after this turn's discards, which take no time, so nothing has to be held.
   * @param {Operation} operation
   */
  #start(operation) {
    const world = this.#world;
    const { name, digest, type } = operation;
    const child = this.#childOf(operation, name);
    this.#children.push(child);
    this.#history.operations.push({ name, digest, discarded: false });
    // An id that is made from `flow.uuid()` or a key differs in each run, so its place counts.
    const { setup, report } = world;
    if (setup.injected && setup.plainNames?.[report.operations.length] === setup.injected
      && !setup.plainNames.includes(child.report.name)) {
      setup.injected = child.report.name;
    }
    report.operations.push(child.report);
    const withinMs = child.body.within ? millisecondsOf(child.body.within) : Infinity;
    this.#later(child, withinMs, () => this.#timeOut(child));
    if (withinMs === 0) return;
    const { injected, delays, cancel } = setup;
    const isCleanup = this.exported.workflow.cancel !== undefined;
    if ([child.report.name, type].includes(cancel?.during ?? "") && !isCleanup) {
      world.cancelAfter(0);
      return;
    }
    const delay = delays.get(child.report.name) ?? delays.get(type) ?? 0;
    // An event that has arrived already goes before the other operations of this turn.
    if (EVENT_WAITS.includes(type) && !delay && !world.entry(type)
      && injected !== child.report.name) {
      this.#wait(child);
      return;
    }
    const entry = world.entry(type);
    child.isInCall = delay > 0 && entry && !entry.step.workflow && !isReadOnly(entry, child.body);
    this.#later(child, delay, () => {
      child.isInCall = false;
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
    if (body.map) {
      const place = { type: report.type, args: {}, path: [...this.path, name], isTyped: body.typed,
        map: body, request: this.#request };
      world.limits.checkArguments(body.args, report.name);
      child.run = new FunctionRun(world, mapFunction(body), place,
        (ending) => this.#settle(child, ending));
    } else if (entry?.step.workflow) {
      const place = { type: report.type, args: world.argsOf(entry, body, report.name),
        path: [...this.path, name], isTyped: body.typed, request: this.#request };
      child.run = new FunctionRun(world, entry.step.workflow, place,
        (ending) => this.#settle(child, ending));
    } else if (entry) {
      const isCleanup = child.operation.number < 0;
      await this.#call(child, new StepRun(world, entry, body, { name: report.name, isCleanup }));
    } else if (report.type === CALL) {
      this.#settle(child, await this.#callInstance(body, name));
    } else {
      this.#wait(child);
    }
  }

  /**
   * Runs a request to its end, because not even a cancel interrupts a call.
   * @type {(body: Body, name: string) => Promise<Ending>}
   */
  async #callInstance({ args: request }, name) {
    const [world, type] = [this.#world, `${request.function}.${request.key}`];
    if (this.#request) {
      throw new WorkflowBug(`${this.#prefix}${name} is a call below a method: use flow.send`);
    }
    const entry = world.entry(type);
    if (!entry) {
      throw new TypeError(`the kit has no code for ${type}: stub it, or give the kit its worker`);
    }
    const args = world.argsOf(entry, { args: request.data ?? {} }, type);
    const run = entry.step.workflow;
    if (!run) return new StepRun(world, entry, { step: type, args }, { name }).finish();
    /** @type {Ending | undefined} */
    let ending;
    const place = { type, args, path: [...this.path, name], request, isMethod: true };
    await world.runApart(() => new FunctionRun(world, run, place, (end) => (ending = end)),
      () => ending !== undefined);
    if (!ending) throw new Error(`${type} waits forever`);
    return ending.error ? { ...ending, state: "failed" } : ending;
  }

  /**
   * @param {Child} child
   * @param {StepRun} step
   */
  async #call(child, step) {
    const next = await step.call();
    child.isInDoubt = step.isInDoubt;
    if (typeof next === "number") {
      this.#later(child, next, () => this.#call(child, step));
      return;
    }
    if (next.state === "succeeded") {
      Object.assign(child, { isInDoubt: false, hasEffect: !step.isReadOnly });
    } else if (child.isInDoubt && child.operation.number >= 0 && await this.#compensate(child)) {
      next.state = "failed";
    }
    this.#settle(child, next);
  }

  /** @param {Child} child */
  async #timeOut(child) {
    child.isInDoubt ||= child.isInCall;
    const error = { code: "timed_out",
      message: `${child.report.name} has not ended within ${child.body.within}` };
    await this.#interrupt(child, error);
    this.#settle(child, { state: FunctionRun.#isInDoubt(child) ? "in_doubt" : "failed", error });
  }

  /** @type {(child: Child, cause?: { code: string, message: string }) => Promise<void>} */
  async #interrupt(child, cause) {
    this.#world.putBack(child);
    if (child.run) await child.run.rollBack(cause);
    else if (child.isInDoubt) await this.#compensate(child);
    // The step has not really run, so its compensation need not.
    else if (child.isInCall) child.isInDoubt = !this.#hasCompensation(child);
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
    if (EVENT_WAITS.includes(type)) {
      this.#world.listen({
        body: child.body,
        isOpen: () => child.report.state === "running" && !child.events,
        take: (taken, delayMs) => {
          child.events = taken;
          const events = taken.map(({ id, key, data }) =>
            ({ id, key, data: data && copyOf(data) }));
          const [{ id, data }] = events;
          const output = { timed_out: false, ...(type === MULTI_WAIT ? { events } : { id, data }) };
          if (delayMs === 0) succeed(output);
          else this.#later(child, delayMs, () => succeed(output));
        },
      });
    }
    this.#later(child, found[0], () => child.events ?? this.#settle(child, found[1]()));
  }

  /**
   * @param {Child} child
   * @param {Ending} ending
   */
  #settle(child, ending) {
    Object.assign(child.report, ending);
    const { number } = child.operation;
    if (number < 0) return;
    const isCleanup = number >= (this.exported.workflow.cancel?.operations ?? Infinity);
    if (ending.state === "succeeded" && !isCleanup) this.#succeeded.add(child);
    const result = { operation: number, at_ms: this.#world.time, ...ending };
    this.#world.schedule(0, () => this.#turn([result]));
  }

  /** @param {Child} child */
  async #discard(child) {
    const { state } = child.report;
    if (state !== "running" && state !== "succeeded") return;
    this.#history.operations[child.operation.number].discarded = true;
    if (state === "succeeded") this.#open += 1;
    this.#world.putBack(child);
    await (state === "running" ? this.#cancel(child) : this.#undo(child));
  }

  /** @param {Child} child */
  async #cancel(child) {
    await this.#interrupt(child);
    this.#settle(child, { state: "cancelled" });
  }

  /** @param {Child} child */
  async #undo(child) {
    this.#succeeded.delete(child);
    await (child.run && !child.body.compensate ? child.run.rollBack() : this.#compensate(child));
    if (!this.#hasEnded) this.#settle(child, { state: "undone" });
  }

  /** @param {Child} child */
  #hasCompensation({ body, report }) {
    return Boolean(body.compensate ?? this.#world.entry(report.type)?.step.compensate);
  }

  /**
   * Resolves to whether the operation has a compensation.
   * @param {Child} child
   */
  async #compensate(child) {
    if (!this.#hasCompensation(child)) return false;
    child.isInDoubt = child.hasEffect = false;
    const { body, report: { name, type, output } } = child;
    const world = this.#world;
    const undoType = body.compensate?.step ?? type;
    const entry = world.entry(undoType);
    world.report.compensated.push(name);
    const builtIn = !entry && body.compensate && world.builtIn(body.compensate);
    if (builtIn) {
      builtIn[1]();
      return true;
    }
    if (entry ? entry.step.workflow : undoType !== CALL) {
      throw new TypeError(`the kit has no step for the compensation of ${name}: call `
        + `kit.stub("${undoType}", …)`);
    }
    const step = entry && (body.compensate
      ? new StepRun(world, entry, body.compensate, { name: `${name}/compensate`, isCleanup: true })
      : new StepRun(world, entry, body, { name, phase: "compensate", output, isCleanup: true }));
    const { state, error } = await (step?.finish()
      ?? this.#callInstance(body.compensate ?? body, `${child.operation.name}/compensate`));
    if (state === "succeeded") return true;
    throw new Error(`the compensation of ${name} has failed (${error?.code}): ${error?.message}`);
  }
}

module.exports = { FunctionRun };
