"use strict";
// Serves functions as steps of stepd, by the `remote` protocol. types/steps.d.ts documents the API.

const { createHash, timingSafeEqual } = require("node:crypto");
const { once } = require("node:events");
const http = require("node:http");
const { setTimeout: sleep } = require("node:timers/promises");
const errors = require("./errors.js");
const { parse, stringify } = require("./json.js");
const { checkOptions } = require("./options.js");

/** @typedef {import("../types/steps.js").StepDefinition<any, any>} StepDefinition */
/** @typedef {import("../types/steps.js").OutcomeOptions} OutcomeOptions */
/** @typedef {import("../types/steps.js").ListenOptions} ListenOptions */
/** @typedef {Record<string, unknown>} Answer */

const BODY_BYTES_MAX = 64 * 1024 * 1024;
// Closing the port would reset the connections of calls on their way, whose effect stepd would then
// not know. So a server turns calls away until they stop, which stepd does once descriptions fail.
const QUIET_MS = 1500;
const LINGER_MS_MAX = 10_000;
const LOOK_EVERY_MS = 200;
const STEP_TYPE = /^[a-z][a-z0-9_]*(\.[a-z][a-z0-9_]*)+$/;
const ERROR_CODE = /^[a-z][a-z0-9_]{0,63}$/;
const LOOPBACK = /^(localhost|::1|127(\.\d+){3})$/;
const FUNCTIONS = ["execute", "compensate", "probe"];
const SETTINGS = ["title", "description", "argsSchema", "outputSchema", "timeoutMs", "retry",
  "notRepeatable", "readOnly"];
const RETRY_SETTINGS = ["attemptsMax", "initialMs", "maxMs", "multiplier", "jitter"];

class Outcome extends Error {
  /**
   * @param {string} code
   * @param {string} [message]
   * @param {OutcomeOptions} [options]
   */
  constructor(code, message, options = {}) {
    super(message || code);
    this.name = new.target.name;
    this.code = code;
    this.details = options.details;
  }
}

class Retry extends Outcome {
  /**
   * @param {string} code
   * @param {string} [message]
   * @param {OutcomeOptions & { afterMs?: number, noEffect?: boolean }} [options]
   */
  constructor(code, message, options = {}) {
    super(code, message, options);
    checkOptions("Retry", options, ["afterMs", "details", "noEffect"]);
    this.afterMs = options.afterMs;
    this.noEffect = options.noEffect;
  }
}

class Refused extends Outcome {}
class Failed extends Outcome {}
class EffectUnknown extends Outcome {}

class Suspend extends Outcome {
  /** @param {{ afterMs?: number, checkpoint?: unknown }} [options] */
  constructor(options = {}) {
    super("suspended");
    checkOptions("Suspend", options, ["afterMs", "checkpoint"]);
    this.afterMs = options.afterMs;
    this.checkpoint = options.checkpoint;
  }
}

/** @param {number | undefined} ms */
function wholeMs(ms) {
  return ms === undefined ? undefined : Math.max(0, Math.round(ms));
}

/**
 * @param {unknown} error what a step has thrown
 * @returns {Answer}
 */
function thrown(error) {
  if (error instanceof errors.Refused) {
    // A retry cannot help, and the step may have had an effect before this request.
    console.error("stepd: a step threw the client's Refused:", error);
    const code = [error.code, error.message].find((word) => ERROR_CODE.test(word)) ?? "refused";
    return thrown(new Failed(code, error.message));
  }
  if (!(error instanceof Outcome)) {
    console.error("stepd: a step threw an exception:", error);
    return { outcome: "retry", code: "exception", message: String(error) };
  }
  const answer = { code: error.code, message: error.message, details: error.details };
  if (error instanceof Suspend) {
    return { outcome: "suspended", after_ms: wholeMs(error.afterMs), checkpoint: error.checkpoint };
  }
  if (error instanceof Retry) {
    const { afterMs, noEffect } = error;
    return { outcome: "retry", after_ms: wholeMs(afterMs), no_effect: noEffect, ...answer };
  }
  if (error instanceof Refused) return { outcome: "refused", ...answer };
  if (error instanceof Failed) return { outcome: "failed", ...answer };
  return { outcome: error instanceof EffectUnknown ? "effect_unknown" : "retry", ...answer };
}

/**
 * @param {string} phase
 * @param {any} result what the function of this phase has returned
 * @returns {Answer}
 */
function returned(phase, result) {
  if (result instanceof Error) {
    throw new Failed("bad_output", `${phase} has returned an error (${result}); throw it instead`);
  }
  if (phase === "execute") return { outcome: "succeeded", output: result };
  if (phase === "compensate") return { outcome: "succeeded" };
  if (result?.tookEffect === true) return { outcome: "succeeded", output: result.output };
  if (result?.tookEffect === false) return { outcome: "no_effect" };
  throw new TypeError("a probe must return { tookEffect: true, output } or { tookEffect: false }");
}

/** @param {Answer} answer */
function encoded(answer) {
  try {
    return stringify(answer);
  } catch (error) {
    // The step has run, so it must not be repeated as after other exceptions.
    return stringify(thrown(new Failed("bad_output", `the step's result is not JSON: ${error}`)));
  }
}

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
 * @param {any} question
 * @returns {import("../types/steps.js").Call<any>}
 */
function callOf(question) {
  return {
    stepType: question.step_type,
    phase: question.phase,
    tenant: question.tenant,
    job: question.job,
    step: question.step,
    attempt: question.attempt,
    outcomeUnknown: question.outcome_unknown,
    fencingToken: question.fencing_token ?? 0,
    idempotencyKey: question.idempotency_key,
    executeKey: question.execute_key,
    timeLeftMs: question.time_left_ms,
    output: question.output,
    checkpoint: question.checkpoint,
  };
}

/**
 * The function decides the outcome. A hook can replace its exception, but cannot suppress it.
 * @param {import("../types/steps.js").Hook[]} hooks
 * @param {import("../types/steps.js").Call} call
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

/** @param {string} text */
function digest(text) {
  return createHash("sha256").update(text).digest();
}

/**
 * @param {http.IncomingMessage} request
 * @returns {Promise<string>}
 */
function bodyOf(request) {
  return new Promise((resolve, reject) => {
    /** @type {Buffer[]} */
    const pieces = [];
    request.on("data", (piece) => pieces.push(piece));
    request.on("end", () => resolve(Buffer.concat(pieces).toString()));
    request.on("error", reject);
  });
}

/**
 * @param {http.ServerResponse} response
 * @param {number} status
 * @param {Answer} answer
 */
function respond(response, status, answer) {
  const body = encoded(answer);
  response.writeHead(status, {
    "Content-Type": "application/json",
    "Content-Length": Buffer.byteLength(body),
  });
  response.end(body);
}

/**
 * @param {(request: http.IncomingMessage, response: http.ServerResponse) => Promise<void>} handler
 * @param {number} port
 * @param {string} host
 * @returns {Promise<import("../types/steps.js").StepServer>}
 */
async function serve(handler, port, host) {
  /** @type {Set<Promise<unknown>>} */
  const running = new Set();
  /** @type {Promise<void> | undefined} */
  let closing;
  let quietAt = 0;
  const server = http.createServer((request, response) => {
    const isDescription = !("idempotency-key" in request.headers);
    if (!isDescription) quietAt = performance.now() + QUIET_MS;
    if (closing) {
      const answer = thrown(new Retry("step_unavailable", "the step server is shutting down"));
      response.setHeader("Connection", "close");
      request.resume().once("end", () => respond(response, 503, answer));
      return;
    }
    const call = handler(request, response).finally(() => running.delete(call));
    running.add(call);
  });

  async function close() {
    await Promise.allSettled(running);
    for (let waited = 0; waited < LINGER_MS_MAX; waited += LOOK_EVERY_MS) {
      await sleep(LOOK_EVERY_MS);
      if (performance.now() >= quietAt) break;
    }
    server.close();
    server.closeIdleConnections?.();
    await once(server, "close");
  }

  server.keepAliveTimeout = 120_000; // stepd and proxies drop an idle connection sooner
  await once(server.listen(port, host), "listening");
  const bound = /** @type {import("node:net").AddressInfo} */ (server.address()).port;
  return {
    url: `http://${host.includes(":") ? `[${host}]` : host}:${bound}/`,
    close: () => (closing ??= close()),
  };
}

class Steps {
  /** @type {Map<string, StepDefinition>} */
  #steps = new Map();
  /** @type {Buffer | undefined} */
  #authorization;
  #loggedUnauthorized = false;
  /** @type {import("../types/steps.js").Hook[]} */
  #hooks = [];

  /** @param {{ token?: string }} [options] */
  constructor(options = {}) {
    checkOptions("Steps", options, ["token"]);
    // An unset environment variable must not turn authentication off.
    if ("token" in options && !options.token) {
      throw new TypeError("the token is empty; pass a secret, or omit it for no authentication");
    }
    if (/[\r\n]|[ \t]$/.test(options.token ?? "")) {
      throw new TypeError("the token has a line break or ends with a space, so no request could "
        + "match it: trim it");
    }
    this.#authorization = options.token ? digest(`Bearer ${options.token}`) : undefined;
  }

  /**
   * @param {string} stepType
   * @param {StepDefinition | StepDefinition["execute"]} definition
   */
  step(stepType, definition) {
    if (!STEP_TYPE.test(stepType)) {
      throw new TypeError(
        `"${stepType}" is not a step type: write lowercase words with dots, as in "shop.charge"`);
    }
    if (this.#steps.has(stepType)) throw new TypeError(`the step ${stepType} is defined twice`);
    const step = typeof definition === "function" ? { execute: definition } : definition;
    if (typeof step?.execute !== "function") {
      throw new TypeError(`the step ${stepType} needs a function, or an object with execute`);
    }
    for (const [name, value] of Object.entries(step)) {
      if (SETTINGS.includes(name) || value === undefined) continue;
      if (!FUNCTIONS.includes(name)) {
        const known = [...FUNCTIONS, ...SETTINGS].join(", ");
        throw new TypeError(`the step ${stepType} has the unknown field ${name}; use ${known}`);
      }
      if (typeof value !== "function") {
        throw new TypeError(`${name} of the step ${stepType} is not a function`);
      }
    }
    checkOptions(`the retry policy of ${stepType}`, step.retry, RETRY_SETTINGS);
    this.#steps.set(stepType, step);
    return this;
  }

  /** @param {import("../types/steps.js").Hook} hook */
  around(hook) {
    if (typeof hook !== "function") throw new TypeError("a hook is a function of (call, next)");
    this.#hooks.push(hook);
    return this;
  }

  /** The step types, in the order of their definition. */
  get types() {
    return [...this.#steps.keys()];
  }

  /**
   * @param {any} request an http.IncomingMessage
   * @param {any} response an http.ServerResponse
   * @returns {Promise<void>}
   */
  handler = async (request, response) => {
    if (request.method === "GET" && /\/health(\?|$)/.test(request.url)) {
      return respond(response, 200, { status: "ok" });
    }
    const rejection = this.#check(request);
    if (rejection) {
      const [status, code, message] = rejection;
      // A retry, because the job is not at fault.
      return respond(response, status, { outcome: "retry", code, message });
    }
    const body = await bodyOf(request).catch(() => undefined);
    if (body === undefined) return; // the connection is gone
    respond(response, 200, await this.#answer(body).catch(thrown));
  };

  /**
   * @param {number | ListenOptions} [portOrOptions]
   * @param {string | ListenOptions} [hostOrOptions]
   * @returns {Promise<import("../types/steps.js").StepServer>}
   */
  async listen(portOrOptions, hostOrOptions) {
    const options = {
      ...(typeof portOrOptions === "object" ? portOrOptions : { port: portOrOptions }),
      ...(typeof hostOrOptions === "object" ? hostOrOptions
        : hostOrOptions !== undefined && { host: hostOrOptions }),
    };
    checkOptions("listen", options, ["port", "host"]);
    const { port = 7070, host = "127.0.0.1" } = options;
    // node:http would ignore such a host, and listen on every interface.
    if (typeof host !== "string" || ["object", "function"].includes(typeof port)) {
      throw new TypeError("listen takes a port and a host, as in "
        + 'listen(7070, { host: "127.0.0.1" }), and no callback: await its result');
    }
    if (!this.#authorization && !LOOPBACK.test(host)) {
      throw new TypeError(`anyone who reaches "${host}" could run these steps: pass a token to `
        + "Steps, or listen on 127.0.0.1");
    }
    return serve(this.handler, port, host);
  }

  /**
   * @param {http.IncomingMessage} request
   * @returns {[status: number, code: string, message: string] | undefined}
   */
  #check({ method, headers, readableEnded }) {
    const expected = this.#authorization;
    if (expected && !timingSafeEqual(digest(headers.authorization ?? ""), expected)) {
      const message = `the token is ${headers.authorization ? "wrong" : "missing"}: set \`token\` `
        + "in stepd's configuration of this server to the one given to Steps";
      if (!this.#loggedUnauthorized) { // stepd asks again every second
        this.#loggedUnauthorized = true;
        console.error(`stepd: a request was refused, and later ones are not logged; ${message}`);
      }
      return [401, "unauthorized", message];
    }
    // A web page cannot send this content type to another origin without permission.
    const isJson = /^application\/json\s*(;|$)/i.test(headers["content-type"] ?? "");
    if (method !== "POST" || !isJson || !(Number(headers["content-length"]) <= BODY_BYTES_MAX)) {
      return [400, "bad_request",
        "a step server takes a POST of application/json with a Content-Length of at most 64 MiB"];
    }
    if (readableEnded) {
      return [500, "body_consumed", "mount the steps before any middleware that parses the body"];
    }
    return undefined;
  }

  /**
   * @param {string} body
   * @returns {Promise<Answer>}
   */
  async #answer(body) {
    let question;
    try {
      question = parse(body);
    } catch {
      question = undefined;
    }
    /** @type {"describe" | "execute" | "compensate" | "probe"} */
    const phase = question?.phase;
    if (phase === "describe") {
      const steps = [...this.#steps].map(([name, step]) => [name, described(step)]);
      return { outcome: "succeeded", output: { steps: Object.fromEntries(steps) } };
    }
    if (!FUNCTIONS.includes(phase)) {
      throw new Retry("bad_request", "the body is not a call of the remote protocol");
    }
    const step = this.#steps.get(question.step_type);
    if (!step) throw new Retry("step_unavailable", `this server has no step ${question.step_type}`);
    const run = step[phase];
    if (!run) {
      throw new Retry("phase_not_offered", `${question.step_type} has no ${phase} function, `
        + "but the job was accepted with one; deploy it again");
    }
    const call = callOf(question);
    const result = await hooked(this.#hooks, call, () => run.call(step, question.args, call));
    return returned(phase, result);
  }
}

module.exports = { Steps, Outcome, Retry, Refused, Failed, EffectUnknown, Suspend };
