"use strict";
// An operation, from the function's request to its end, and the JSON that stepd gets for it.

const { hash } = require("node:crypto");
const { checkOptions } = require("../options.js");
const { RETRY_SETTINGS } = require("../registry.js");
const { follow } = require("./awaiting.js");
const { Step } = require("./handles.js");
const { argumentFields, durationText, millisecondsOf } = require("./values.js");

/** @typedef {import("../../types/workflow.js").RunOptions<any>} RunOptions */
/**
 * @typedef {object} Request
 * @property {"step" | "workflow"} kind
 * @property {any} target A handle or a name.
 * @property {unknown} args
 * @property {unknown} [digested] The digest covers this in place of `args`.
 * @property {RunOptions} options
 * @property {unknown[]} [handles] The test kit finds the code of a call through these.
 * @property {object} [schema] The data of a wait's events must meet it.
 * @property {number} [parallel] The target runs for each of `args.items`, so many at a time.
 */
/** @typedef {(target: any, args: any) => unknown} Prepare Returns the arguments to write. */

const CALL_OPTIONS = ["retry", "timeout", "heartbeat", "runsOn"];
const SUBMIT = "stepd.submit";
const SEND = "stepd.send";
const CALL = "stepd.call";
/** The type of a `flow.map` is that of its items after this. */
const MAP = "map ";
const MULTI_WAIT = "stepd.events";
const EVENT_WAITS = ["wait.event", MULTI_WAIT];
const WAITS = ["wait.sleep", "wait.until", ...EVENT_WAITS];
/** An operation's promise has the operation under this key. */
const OPERATION = Symbol("operation");

function ignore() {}

/** @param {string} text */
function digestOf(text) {
  return hash("sha256", text).slice(0, 16);
}

/**
 * @param {any} target
 * @returns {string}
 */
function typeOf(target) {
  const type = typeof target === "string" ? target : target?.stepType;
  if (typeof type === "string" && type) return type;
  throw new TypeError("this is not a step or a workflow: pass its name, or what worker.define() or "
    + "worker.workflow() has returned");
}

/** @param {NonNullable<RunOptions["retry"]>} retry */
function policyOf(retry) {
  if (typeof retry !== "object") throw new TypeError("write retry as in { attemptsMax: 3 }");
  checkOptions("retry", retry, RETRY_SETTINGS);
  const { attemptsMax, initialMs, maxMs, multiplier, jitter } = retry;
  return { attempts_max: attemptsMax === Infinity ? "unlimited" : attemptsMax,
    initial: durationText(initialMs), max: durationText(maxMs), multiplier, jitter };
}

/**
 * @param {Request} request
 * @param {Prepare} prepare
 * @returns {string}
 */
function fieldsOf({ kind, target, args, options, parallel }, prepare) {
  const { retry, timeout, heartbeat, within, runsOn = Step.runsOnOf(target), compensate } = options;
  const type = typeOf(target);
  let fields = `"${kind}":${JSON.stringify(type)},`;
  if (parallel) fields += `"map":{"parallel":${parallel}},`;
  if (retry !== undefined) fields += `"retry":${JSON.stringify(retry && policyOf(retry))},`;
  if (timeout !== undefined) fields += `"timeout":"${durationText(timeout)}",`;
  if (heartbeat !== undefined) fields += `"heartbeat":"${durationText(heartbeat)}",`;
  if (within !== undefined) fields += `"within":"${durationText(within)}",`;
  if (runsOn !== undefined) fields += `"runs_on":${JSON.stringify(runsOn)},`;
  fields += argumentFields(prepare(target, args),
    { allowsSecrets: kind === "step" && type !== SUBMIT && !parallel });
  if (compensate === undefined) return fields;
  if (compensate?.step === undefined) throw new TypeError("write compensate as { step, args }");
  checkOptions("compensate", compensate, ["step", "args", ...CALL_OPTIONS]);
  const undo = fieldsOf({ kind, target: compensate.step, args: compensate.args,
    options: compensate }, prepare);
  return `${fields},"compensate":{${undo}}`;
}

/** @param {Request} request */
function typeOfRequest({ target, parallel }) {
  return parallel ? MAP + typeOf(target) : typeOf(target);
}

/**
 * @param {Request} request
 * @param {(pointer: string) => unknown} [onSet]
 */
function digestOfRequest(request, onSet) {
  const { kind, args, digested = args, options } = request;
  const content = options.id === undefined
    ? argumentFields(digested, { sorts: true, allowsSecrets: true, onSet }) : "";
  return digestOf(`${kind} ${typeOfRequest(request)} ${content}`);
}

/**
 * Returns the keys in the arguments of either type of wait for events.
 * @param {any} args
 * @returns {string[]}
 */
function eventKeys(args) {
  return Array.isArray(args?.keys) ? args.keys : [args?.key];
}

class Operation {
  /** @type {"queued" | "open" | "succeeded" | "failed" | "dropped" | "stopped"} */
  state = "queued";
  number = -1;
  /** Where its first result stands among those of the function. */
  order = -1;
  /** @type {number | undefined} How many calls of `flow.next` wait for it, once one has had it. */
  openRaces;
  /** @type {Operation | undefined} It takes the place of this lost wait. */
  successor;
  /** @type {object | undefined} It was requested after this cancel, or has outlasted it. */
  cancellation;
  /** Whether it was requested inside `flow.cleanup`. */
  cleansUp = false;
  /** Whether it has succeeded because its time had come. */
  isTimer = false;
  /** @type {string[] | undefined} The JSON pointers of the Sets in its arguments. */
  sets;
  /** Whether this wait is recorded with fewer keys than it has now. */
  isNarrow = false;
  /** Whether it was discarded for that, and starts again when it is over. */
  isWidening = false;
  /** The function's time at the first start of this wait. */
  startedAt = 0;
  /** @type {string | undefined} This wait for a list of keys is recorded as one for this key. */
  recordedKey;
  /** @type {import("./replies.js").Cause | undefined} */
  cause;
  /** @type {unknown} The output or the error. */
  value;
  /** @type {Promise<void> | undefined} It exists once the operation is discarded. */
  over;
  /** @type {(end?: Promise<never>) => void} */
  markOver = ignore;
  /** @type {(output: unknown) => void} */
  resolve = ignore;
  /** @type {(error: unknown) => void} */
  reject = ignore;
  /** @type {Promise<any>} */
  promise = new Promise((resolve, reject) => {
    this.resolve = resolve;
    this.reject = reject;
  });
  #request;
  #isInRace = false;

  /**
   * Encodes the request at once, because the function may go on to change its arguments.
   * @param {string} name
   * @param {Request} request
   * @param {Prepare} prepare
   * @param {(output: any) => unknown} [convert] Makes the function's value from the step's output.
   */
  constructor(name, request, prepare, convert) {
    const { target, args, options } = request;
    const fields = fieldsOf(request, prepare) + (typeof target === "string" ? "" : ',"typed":true');
    this.name = name;
    this.type = typeOfRequest(request);
    this.isWait = WAITS.includes(this.type);
    this.keys = EVENT_WAITS.includes(this.type) ? eventKeys(args) : undefined;
    this.eventKey = this.keys?.join('" or "');
    this.mayTakeEvents = this.eventKey !== undefined || request.kind === "workflow";
    this.digest = digestOfRequest(request, (pointer) => (this.sets ??= []).push(pointer));
    /** Unlike `digest`, this also covers the arguments of an operation with an id. */
    this.fullDigest = options.id === undefined
      ? this.digest : digestOfRequest({ ...request, options: {} });
    this.text = `{"name":${JSON.stringify(name)},"digest":"${this.digest}",${fields}}`;
    this.handles = [target, options.compensate?.step, ...request.handles ?? []];
    this.schema = request.schema;
    this.convert = convert;
    this.#request = this.keys && request;
    if (!this.isWait) follow(this.promise);
  }

  /** @param {string} name That of the successor which this wait for events gets. */
  repeatAs(name) {
    const request = /** @type {Request} */ (this.#request);
    const options = { ...request.options, id: undefined };
    this.successor = new Operation(name, { ...request, options }, (_, args) => args, this.convert);
    return this.successor;
  }

  /** Tells stepd that a multi-wait, unless it has been sent, competes in `flow.first`. */
  enterRace() {
    this.#isInRace = this.type === MULTI_WAIT;
    if (this.#isInRace && this.text) this.text = `{"in_race":true,${this.text.slice(1)}`;
  }

  /** @param {string} name */
  rename(name) {
    this.text = this.text.replace(`"name":"${this.name}"`, `"name":"${name}"`);
    this.name = name;
  }

  /**
   * Makes this wait a new operation with the rest of its timeout. stepd computes that for one with
   * `replaces`, but then reports that an event was set aside.
   * @param {number} now
   */
  startAgain(now) {
    const request = /** @type {Request} */ (this.#request);
    const args = { ...Object(request.args) };
    if (this.isWidening && args.timeout) {
      args.timeout = durationText(Math.max(this.startedAt + millisecondsOf(args.timeout) - now, 1));
    }
    const replaces = this.isWidening ? "" : `"replaces":${this.number},`;
    this.name = `${this.type} after#${this.number}`;
    this.text = `{"name":"${this.name}","digest":"${this.digest}",${replaces}`
      + `${fieldsOf(request, () => args)}}`;
    this.state = "queued";
    this.isNarrow = this.isWidening = false;
    this.recordedKey = undefined;
    if (this.#isInRace) this.enterRace();
  }

  /** @param {string} digest Returns the key of this multi-wait whose `wait.event` would have it. */
  keyWithDigest(digest) {
    const { timeout } = Object(this.#request?.args);
    return this.keys?.find((key) => digest === digestOfRequest({ kind: "step", target: "wait.event",
      args: { key, timeout, on_timeout: "go_on" }, options: {} }));
  }
}

module.exports = {
  CALL, CALL_OPTIONS, EVENT_WAITS, MAP, MULTI_WAIT, OPERATION, Operation, SEND, SUBMIT, WAITS,
  digestOf, digestOfRequest, eventKeys, typeOf, typeOfRequest,
};
