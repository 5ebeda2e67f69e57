"use strict";
// The `flow` that a workflow function receives. types/workflow.d.ts documents it.

const { createHash } = require("node:crypto");
const { types } = require("node:util");
const { formFor } = require("../inferred.js");
const { parse } = require("../json.js");
const { checkOptions, limitArguments, refuseExtra } = require("../options.js");
const { escaped } = require("../references.js");
const { Registry } = require("../registry.js");
const { messageOf } = require("../transport.js");
const { Discarded } = require("./errors.js");
const { Step, Workflow, addressOf, origins, withoutSettings } = require("./handles.js");
const {
  CALL, CALL_OPTIONS, MULTI_WAIT, OPERATION, Operation, SEND, SUBMIT, WAITS, typeOf, typeOfRequest,
} = require("./operations.js");
const { markRead, withoutReading } = require("./reading.js");
const { Secret, argumentFields, durationText, timeText } = require("./values.js");

/** @typedef {import("../../types/workflow.js").Flow} Declared */
/** @typedef {import("./operations.js").Request} Request */

const NAME_BYTES_MAX = 220;
const KEYS_MAX = 100;
const EVENTS_MAX = 1000;
const ITEMS_MAX = 100_000;
const PARALLEL_MAX = 1000;
const SIGNATURES = ["flow.run(step, args, options)", "flow.workflow(workflow, args, options)",
  "flow.sleep(duration, options)", "flow.sleepUntil(time, options)", "flow.event(key, options)",
  "flow.events(keys, options)", "flow.send(workflow, instance, key, data, options)",
  "flow.publish(type, body, options)", "flow.submit(job, options)", "flow.set(name, value)",
  "flow.unset(name)", "flow.reply(event, value)", "flow.replyError(event, error)",
  "flow.continueAsNew(args)", "flow.condition(test, timeout)", "flow.defer(step, args, options)",
  "flow.patched(name)", "flow.secret(name)", "flow.map(step, items, options)",
  "flow.next(operations)", "flow.cleanup(work)",
  "flow.call(name, instance, key, data, options)"];
const RUN_OPTIONS = ["id", ...CALL_OPTIONS, "within", "compensate"];
const WORKFLOW_OPTIONS = ["id", "within", "runsOn"];

/**
 * @param {string} what
 * @param {unknown} value
 */
function requireText(what, value) {
  if (typeof value === "string" && value) return value;
  throw new TypeError(`${what} must be a string that is not empty`);
}

/**
 * @param {unknown} options
 * @param {string[]} known
 */
function requireOptions(options, known) {
  if (typeof options !== "object" || options === null) {
    throw new TypeError(`the options must be an object with some of ${known.join(", ")}`);
  }
  checkOptions("it", options, known);
}

/** @param {any} given */
function itemsOf(given) {
  if (!given?.[Symbol.iterator]) throw new TypeError("the items are not a list: pass an array");
  const items = Iterator.from(given[Symbol.iterator]()).take(ITEMS_MAX + 1).toArray();
  if (items.length > ITEMS_MAX) {
    throw new RangeError(`it has more than ${ITEMS_MAX} items: divide them among several maps`);
  }
  const index = items.findIndex((item) => typeof item !== "object" || !item || Array.isArray(item));
  if (index < 0) return items;
  throw new TypeError(`item ${index} is not an object: write each as { name: value }`);
}

/** @param {{ timed_out: boolean, id: string, data?: unknown }} output */
function eventOf({ timed_out: hasTimedOut, id, data }) {
  return hasTimedOut ? undefined : { id, data };
}

/**
 * Returns the arguments of a send or a call as stepd takes them.
 * @param {Omit<ReturnType<typeof addressOf>, "options">} address
 */
function sendOf({ recipient, instance, key, data }) {
  return { function: typeOf(recipient), instance: requireText("the instance", instance),
    key: requireText("the key", key), data };
}

/**
 * @param {any} compensate A step as usual, or a request.
 * @param {ReturnType<typeof addressOf>} call Its instance is the default of such a request.
 */
function compensationOf(compensate, call) {
  if (compensate?.request === undefined) return compensate;
  checkOptions("compensate", compensate, ["request", "instance", "args"]);
  const { request, instance = call.instance, args: data } = compensate;
  const [recipient, key] = typeof request === "string" ? [call.recipient, request]
    : [request?.className, request?.key];
  return { step: CALL, args: sendOf({ recipient, instance, key, data }) };
}

/** @param {unknown} schema */
function requireSchema(schema) {
  if (schema === undefined || Object(schema) === schema) return /** @type {any} */ (schema);
  throw new TypeError("the schema must be a JSON Schema, or one of a library such as zod");
}

/** Gives each operation its id, or else its type and count. */
class Names {
  /** @type {Map<string, number>} */
  #counts = new Map();
  /** @type {Set<string> | undefined} */
  #ids;

  /**
   * @param {string} type
   * @param {unknown} id
   */
  next(type, id) {
    if (id === undefined) {
      const count = (this.#counts.get(type) ?? 0) + 1;
      this.#counts.set(type, count);
      return `${type}#${count}`;
    }
    const name = requireText("the id", id);
    if (name.includes("#") || Buffer.byteLength(name) > NAME_BYTES_MAX) {
      throw new TypeError(`the id "${name}" must have no # and at most ${NAME_BYTES_MAX} bytes`);
    }
    if (this.#ids?.has(name)) {
      throw new TypeError(`two operations have the id "${name}": give each its own`);
    }
    (this.#ids ??= new Set()).add(name);
    return name;
  }
}

class Flow {
  #execution;
  #names = new Names();
  /** @type {Names | undefined} */
  #deferredNames;

  static {
    limitArguments(Flow, SIGNATURES, /** @this {Flow} */ function (signature, extra) {
      // A recorded call has happened, and a late one must not throw.
      if (this.#execution.isReplaying || !this.#execution.isInTurn) return;
      this.#checked("", () => refuseExtra(signature, extra));
    });
  }

  /** @param {import("./execution.js").Execution} execution */
  constructor(execution) {
    this.#execution = execution;
    this.tenant = execution.identity.tenant;
    this.instance = execution.instance;
  }

  /** @param {Flow} flow This is static so that it is no method of a flow. */
  static executionOf(flow) {
    return flow.#execution;
  }

  get job() {
    return this.#execution.origin?.job ?? this.#execution.identity.job;
  }

  get outermostJob() {
    return this.#execution.origin?.job ?? this.#execution.identity.outermostJob;
  }

  get firstJob() {
    const { firstJob, outermostJob } = this.#execution.identity;
    return firstJob === outermostJob ? this.outermostJob : firstJob;
  }

  get log() {
    /** @type {(level: keyof Declared["log"]) => Declared["log"]["info"]} */
    const at = (level) => (message, fields) => this.#execution.log(level, message, fields);
    return { debug: at("debug"), info: at("info"), warn: at("warn"), error: at("error") };
  }

  /** @type {(target: unknown, args?: unknown, options?: any) => Promise<any>} */
  run(target, args, options = {}) {
    return this.#start("run", target, () => {
      requireOptions(options, RUN_OPTIONS);
      return { kind: "step", target, args, options };
    });
  }

  /** @type {(target: unknown, args?: unknown, options?: any) => Promise<any>} */
  workflow(target, args, options = {}) {
    return this.#start("workflow", target, () => {
      requireOptions(options, WORKFLOW_OPTIONS);
      return { kind: typeof target === "string" ? "workflow" : "step", target, args, options };
    });
  }

  /** @type {(step: any, given: any, options?: any) => Promise<any[]>} */
  map(step, given, options = {}) {
    const target = step?.workflow ?? step;
    const kind = typeof step?.workflow === "string" ? "workflow" : "step";
    return this.#start("map", target, () => {
      const isStep = kind === "step" && !(target instanceof Workflow);
      requireOptions(options,
        ["parallel", ...new Set([...WORKFLOW_OPTIONS, ...isStep ? CALL_OPTIONS : []])]);
      const { parallel = 10 } = options;
      if (!Number.isInteger(parallel) || parallel < 1 || parallel > PARALLEL_MAX) {
        throw new TypeError(`parallel is ${parallel}: pass an integer from 1 to ${PARALLEL_MAX}`);
      }
      return { kind, target, args: { items: itemsOf(given) }, options, parallel };
    });
  }

  /** @type {(duration: unknown, options?: any) => Promise<void>} */
  sleep(duration, options = {}) {
    return this.#start("sleep", "wait.sleep", (target) => {
      requireOptions(options, ["id"]);
      return { kind: "step", target, args: { time: durationText(duration ?? NaN) }, options };
    }, () => undefined);
  }

  /** @type {(time: unknown, options?: any) => Promise<void>} */
  sleepUntil(time, options = {}) {
    return this.#start("sleepUntil", "wait.until", (target) => {
      requireOptions(options, ["id"]);
      return { kind: "step", target, args: { time: timeText(time) }, options };
    }, () => undefined);
  }

  /** @type {(key: string | string[], timeoutOrOptions?: any) => Promise<any>} */
  event(key, timeoutOrOptions = {}) {
    const options = typeof timeoutOrOptions === "object" ? timeoutOrOptions
      : { timeout: timeoutOrOptions };
    if (Array.isArray(key)) {
      return this.#start("event", MULTI_WAIT, () => {
        requireOptions(options, ["id", "timeout", "schema"]);
        return this.#multiWait(key, { ...options, limit: 1 });
      }, (output) => output.events[0]);
    }
    return this.#start("event", "wait.event", (target) => {
      requireOptions(options, ["id", "timeout", "schema"]);
      const args = { key: requireText("the key", key), timeout: durationText(options.timeout),
        on_timeout: "go_on" };
      return { kind: "step", target, args, options: { id: options.id },
        schema: requireSchema(options.schema) };
    }, eventOf);
  }

  /** @type {(keys: string | string[], options: any) => Promise<any[]>} */
  events(keys, options) {
    return this.#start("events", MULTI_WAIT, () => {
      requireOptions(options, ["limit", "linger", "timeout", "id", "schema"]);
      return this.#multiWait([keys].flat(), options);
    }, (output) => output.events);
  }

  /** @type {(...given: any[]) => Promise<string>} */
  send(...given) {
    const { request } = this.#execution;
    /** @type {() => Request & { args: { id?: string } }} */
    const describe = () => {
      const { options, ...address } = addressOf("flow.send", given);
      // In a method, an `id` would look like a message's id, and have no effect.
      requireOptions(options, [...request ? [] : ["id"], "messageId", "delay"]);
      const { id, messageId, delay } = options;
      if (delay !== undefined && !request) {
        throw new TypeError("only a method can send with a delay: await flow.sleep first");
      }
      const args = { ...sendOf(address), id: messageId, delay: durationText(delay) };
      return { kind: "step", target: SEND, args, options: { id } };
    };
    if (!request) return this.#start("send", SEND, describe, (output) => output.id);
    if (!this.#execution.admits("send") || this.#execution.isMuted) return Promise.resolve("");
    return this.#checked("flow.send: ", () => {
      const { args } = describe();
      request.send(args);
      return Promise.resolve(args.id ?? "");
    });
  }

  /** @type {(...given: any[]) => Promise<any>} */
  call(...given) {
    return this.#start("call", CALL, (target) => {
      const address = addressOf("flow.call", given);
      requireOptions(address.options, ["id", "compensate"]);
      const { id, compensate } = address.options;
      return { kind: "step", target, args: sendOf(address),
        handles: [given[0], compensate?.request],
        options: { id, compensate: compensationOf(compensate, address) } };
    });
  }

  clearState() {
    if (!this.#execution.admits("clearState")) return;
    const { request } = this.#execution;
    if (!request) throw this.#execution.bug("only a method of a class can use flow.clearState");
    request.clearState();
  }

  /** @type {(type: string, body?: object, options?: any) => Promise<string>} */
  publish(type, body = {}, options = {}) {
    return this.#start("publish", "message.publish", (target) => {
      requireOptions(options, ["id", "messageId", "correlation", "to"]);
      const { id, messageId, correlation, to } = options;
      if (typeof body !== "object" || body === null || Array.isArray(body)) {
        throw new TypeError("the body is not an object: write { name: value }");
      }
      const args = { type: requireText("the type", type), body, id: messageId, correlation, to };
      return { kind: "step", target, args, options: { id } };
    }, (output) => output.id);
  }

  /** @type {(job: any, options?: any) => Promise<string>} */
  submit(job, options = {}) {
    return this.#start("submit", SUBMIT, (target) => {
      requireOptions(options, ["id"]);
      if (!job?.steps && !job?.workflow) {
        throw new TypeError("this is not a job: pass a function's job(args), or an object with "
          + "workflow or steps");
      }
      const digested = escaped(withoutSettings(job));
      return { kind: "step", target, args: escaped(job), digested, options };
    }, (output) => output.id);
  }

  /** @type {(name: unknown, value: unknown) => void} */
  set(name, value) {
    if (!this.#execution.admits("set")) return;
    const label = typeof name === "string" ? `flow.set("${name.slice(0, 200)}")` : "flow.set";
    const { attachments, instance } = this.#execution;
    this.#checked(`${label}: `, () => attachments.set(name, value, Boolean(instance)));
  }

  /** @param {unknown} name */
  unset(name) {
    if (!this.#execution.admits("unset")) return;
    this.#checked("flow.unset: ",
      () => this.#execution.attachments.unset(requireText("the name", name)));
  }

  /** @type {(event: any, value: unknown) => void} */
  reply(event, value) {
    if (!this.#execution.admits("reply")) return;
    this.#checked("flow.reply: ", () => this.#execution.reply(event?.id ?? event, value));
  }

  /** @type {(event: any, error: any) => void} */
  replyError(event, error) {
    if (!this.#execution.admits("replyError")) return;
    this.#checked("flow.replyError: ", () => {
      const code = requireText("the error's code", error?.code);
      this.#execution.reply(event?.id ?? event,
        { code, message: String(error.message || code) }, "error");
    });
  }

  commit() {
    if (this.#execution.admits("commit")) this.#execution.commit();
  }

  get shouldContinue() {
    return this.#execution.shouldContinue;
  }

  /** @param {unknown} [args] */
  continueAsNew(args = {}) {
    if (this.#execution.admits("continueAsNew")) {
      if (this.#execution.cancellation) return this.#execution.cancellation.raise();
      this.#checked("flow.continueAsNew: ", () => {
        const { stepType, argsSchema } = this.#execution.identity;
        const sent = this.#execution.toSend("arguments", stepType, args, () => formFor(argsSchema));
        this.#execution.continueAsNew(parse(`{${argumentFields(sent, {})}}`).args);
      });
    }
    return new Promise(() => {});
  }

  /** @type {(test: unknown, timeout?: unknown) => Promise<boolean>} */
  async condition(test, timeout) {
    if (!this.#execution.admits("condition")) return new Promise(() => {});
    if (typeof test !== "function" || types.isAsyncFunction(test)) {
      throw this.#execution.bug("flow.condition takes a function that is not async: write "
        + "flow.condition(() => isPaid)");
    }
    const cancel = () => {
      const { cancellation, cleanups } = this.#execution;
      if (cleanups.isCurrent) cancellation?.skip({ name: "flow.condition" });
      return cancellation;
    };
    if (this.#execution.cancellation) return cancel()?.raise();
    if (test()) return true;
    /** @type {Operation | undefined} */
    const timer = timeout === undefined ? undefined : Reflect.get(this.sleep(timeout), OPERATION);
    const isOver = () => timer !== undefined && timer.order >= 0;
    try {
      await this.#execution.conditions
        .until(() => this.#execution.cancellation || isOver() || test());
      if (this.#execution.cancellation) throw cancel()?.error;
      if (isOver()) await timer?.promise; // This throws the error of a sleep that has failed.
      return Boolean(test());
    } finally {
      if (timer && !isOver()) this.#execution.discard(timer);
    }
  }

  /** @type {(target: unknown, args?: unknown, options?: any) => void} */
  defer(target, args, options = {}) {
    if (!this.#execution.admits("defer")) return;
    const type = this.#checked("flow.defer: ", () => typeOf(target));
    this.#checked(`flow.defer (${type}): `, () => {
      requireOptions(options, ["id", ...CALL_OPTIONS]);
      /** @type {Request} */
      const request = { kind: "step", target, args, options };
      const name = (this.#deferredNames ??= new Names()).next(type, options.id);
      this.#execution.attachments.defer(new Operation(name, request, this.#prepare));
    });
  }

  /** @param {any[]} promises */
  async first(...promises) {
    if (!this.#execution.admits("first")) return new Promise(() => {});
    const operations = this.#racers("flow.first takes", promises);
    for (const operation of operations) operation.enterRace();
    await withoutReading(() => Promise.any(promises)).catch(() => {});
    const byOrder = [...operations].sort((left, right) => left.order - right.order);
    const winner = byOrder.find(({ state, over }) => state === "succeeded" && !over);
    if (!winner) throw byOrder[byOrder.length - 1].value;
    markRead(winner.promise);
    const losers = operations.filter((operation) => operation !== winner);
    await Promise.all(losers.map((loser) => this.#execution.discard(loser)));
    const { isReplaying, isMuted, replies } = this.#execution;
    if (replies) replies.cause = winner.cause;
    if (!isReplaying && !isMuted) this.#execution.attachments.lose(winner, losers);
    return { index: operations.indexOf(winner), value: winner.value };
  }

  /** @param {any} promises */
  async next(promises) {
    if (!this.#execution.admits("next")) return new Promise(() => {});
    const operations = this.#racers("flow.next takes an array of", promises);
    const hasEnded = () => operations.some(({ order, over }) => order >= 0 || over);
    for (const operation of operations) operation.openRaces = (operation.openRaces ?? 0) + 1;
    try {
      if (!hasEnded()) await this.#execution.conditions.until(hasEnded);
    } finally {
      for (const operation of operations) operation.openRaces = (operation.openRaces ?? 1) - 1;
    }
    const ended = operations.filter(({ order, over }) => order >= 0 || over);
    const first = ended.reduce((left, right) => (right.order < left.order ? right : left));
    if (first.state === "stopped") return this.#execution.cancellation?.raise();
    markRead(first.promise);
    if (this.#execution.replies) this.#execution.replies.cause = first.cause;
    return operations.indexOf(first);
  }

  /** @param {unknown} work */
  cleanup(work) {
    return this.#execution.cleanups.run(async () => {
      if (typeof work === "function") return work();
      throw this.#execution.bug("flow.cleanup takes a function: write "
        + "flow.cleanup(() => flow.run(unlock))");
    });
  }

  now() {
    this.#execution.admits("now");
    return new Date(this.#execution.time);
  }

  uuid() {
    const bytes = this.#draw("uuid");
    bytes[6] = (bytes[6] & 0x0f) | 0x40; // These bits make it a version 4 UUID of RFC 9562.
    bytes[8] = (bytes[8] & 0x3f) | 0x80;
    return bytes.toString("hex", 0, 16).replace(/(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");
  }

  random() {
    return this.#draw("random").readUIntBE(0, 6) / 2 ** 48;
  }

  /** @param {string} name */
  patched(name) {
    if (!this.#execution.admits("patched")) return false;
    const { patches, isReplaying } = this.#execution;
    return this.#checked("", () => patches.decide(name, isReplaying));
  }

  /** @param {string} name */
  secret(name) {
    if (typeof name === "string" && name) return new Secret(name);
    throw this.#execution.bug("flow.secret takes the name of a secret");
  }

  /** @type {(usage: string, promises: any) => Operation[]} */
  #racers(usage, promises) {
    if (!Array.isArray(promises) || !promises[0] || !promises.every((each) => each?.[OPERATION])) {
      throw this.#execution.bug(`${usage} one or more operations, as flow.run, workflow, sleep, `
        + "event or publish return them: move other code into a workflow function");
    }
    return promises.map(({ [OPERATION]: operation }) => {
      while (operation.successor) operation = operation.successor;
      if (operation.value instanceof Discarded) {
        throw this.#execution.bug(`an earlier flow.first has discarded ${operation.name}: start a `
          + "new operation, with flow.sleepUntil if it must keep its deadline");
      }
      this.#execution.lostWaits?.renew(operation);
      return operation;
    });
  }

  /** @type {(keys: unknown[], options: any) => Request} */
  #multiWait(keys, { limit, linger, timeout, id, schema }) {
    if (keys.length === 0 || keys.length > KEYS_MAX) {
      throw new TypeError(`it has ${keys.length} keys: pass 1 to ${KEYS_MAX}`);
    }
    if (!Number.isInteger(limit) || limit < 1 || limit > EVENTS_MAX) {
      throw new TypeError(`the limit is ${limit}: pass a whole number from 1 to ${EVENTS_MAX}`);
    }
    const args = { keys: keys.map((key) => requireText("a key", key)), limit,
      linger: durationText(linger), timeout: durationText(timeout) };
    return { kind: "step", target: MULTI_WAIT, args, options: { id },
      schema: requireSchema(schema) };
  }

  /** @param {"uuid" | "random"} method */
  #draw(method) {
    this.#execution.admits(method);
    return createHash("sha256").update(this.#execution.draw(method)).digest();
  }

  /**
   * @param {string} method
   * @param {unknown} target
   * @param {(target: unknown) => Request} describe It throws for bad input.
   * @param {(output: any) => unknown} [convert]
   */
  #start(method, target, describe, convert) {
    // An exception in a timer's callback would end the process, so a late call only blocks.
    if (!this.#execution.admits(method)) return new Promise(() => {});
    let label = `flow.${method}`;
    try {
      label += ` (${typeOf(target)})`;
      const request = describe(target);
      const [type, { cancellation }] = [typeOfRequest(request), this.#execution];
      const cleansUp = this.#execution.cleanups.isCurrent;
      const isRefused = cancellation && (!cleansUp || WAITS.includes(type));
      const name = isRefused ? `${request.options.id ?? type}`
        : this.#names.next(type, request.options.id);
      label = `the operation ${name}`;
      const operation = new Operation(name, request, this.#prepare, convert);
      operation.cleansUp = cleansUp;
      if (isRefused && !operation.isWait && !this.#execution.isMuted) cancellation.skip(operation);
      if (isRefused) cancellation.refuse(operation);
      else this.#execution.enqueue(operation);
      return Object.defineProperty(operation.promise, OPERATION, { value: operation });
    } catch (error) {
      throw this.#execution.bug(`${label}: ${messageOf(error)}`);
    }
  }

  /** @type {import("./operations.js").Prepare} */
  #prepare = (target, args) => {
    if (target === SUBMIT && !args?.key && Array.isArray(args?.steps)) {
      return { ...args, steps: args.steps.map((/** @type {any} */ step) => {
        const handle = origins.get(step)?.handle;
        return handle ? { ...step, args: this.#prepare(handle, step.args) } : step;
      }) };
    }
    if (typeof target === "string") return args;
    return this.#execution.toSend("arguments", target.stepType, args, () => {
      const registry = Step.registryOf(target);
      const entry = registry && Registry.entry(registry, target.stepType);
      return entry ? formFor(entry.step.argsSchema) : "numbers";
    });
  };

  /**
   * Turns the exception for bad input into a bug, which the function cannot catch.
   * @template Value
   * @param {string} prefix
   * @param {() => Value} work
   */
  #checked(prefix, work) {
    try {
      return work();
    } catch (error) {
      throw this.#execution.bug(prefix + messageOf(error));
    }
  }
}

module.exports = { Flow };
