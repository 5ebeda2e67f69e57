"use strict";
// Serves functions as steps of stepd, by the `remote` protocol. types/steps.d.ts documents the API.

const { createHash, timingSafeEqual } = require("node:crypto");
const { once } = require("node:events");
const http = require("node:http");
const { setTimeout: sleep } = require("node:timers/promises");
const { Call } = require("./call.js");
const { currentCall, runAsCall } = require("./current_call.js");
const { parse, stringify } = require("./json.js");
const { checkOptions, limitArguments, refuseExtra } = require("./options.js");
const {
  Outcome, Retry, Refused, Failed, EffectUnknown, Suspend, Cancelled, returned, thrown,
} = require("./outcomes.js");
const { FUNCTIONS, HANDLE, Registry, definitionsOf, described, invoke } = require("./registry.js");

/** @typedef {import("../types/steps.js").ListenOptions} ListenOptions */
/** @typedef {Record<string, unknown>} Answer */

const BODY_BYTES_MAX = 64 * 1024 * 1024;
// Closing the port would reset the connections of calls on their way, whose effect stepd would then
// not know. So a server turns calls away until they stop, which stepd does once descriptions fail.
const QUIET_MS = 1500;
const LINGER_MS_MAX = 10_000;
const LOOK_EVERY_MS = 200;
const OVERLOADED_FOR_MS = 5000;
const LOOPBACK = /^(localhost|::1|127(\.\d+){3})$/;

/** @param {Answer} answer */
function encoded(answer) {
  try {
    return stringify(answer);
  } catch (error) {
    // The step has run, so it must not be repeated as after other exceptions.
    return stringify(thrown(new Failed("bad_output", `the step's result is not JSON: ${error}`)));
  }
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

class Steps extends Registry {
  /** @type {Buffer | undefined} */
  #authorization;
  #hasStatedToken;
  #loggedUnauthorized = false;
  #overloadedUntil = 0; // by performance.now

  /**
   * @param {{ token?: string | false }} [options]
   * @param {never[]} extra
   */
  constructor(options = {}, ...extra) {
    super();
    refuseExtra("new Steps(options)", extra);
    checkOptions("Steps", options, ["token"]);
    // An unset environment variable must not turn authentication off.
    if ("token" in options && !options.token && options.token !== false) {
      throw new TypeError("the token is empty; pass a secret, or false for no authentication");
    }
    if (options.token && typeof options.token !== "string") {
      throw new TypeError("the token is not a string; pass a secret, or false for no "
        + "authentication");
    }
    if (/[\r\n]|[ \t]$/.test(options.token || "")) {
      throw new TypeError("the token has a line break or ends with a space, so no request could "
        + "match it: trim it");
    }
    this.#authorization = options.token ? digest(`Bearer ${options.token}`) : undefined;
    this.#hasStatedToken = "token" in options;
  }

  get handler() {
    this.#requireToken("the web server");
    return this[HANDLE];
  }

  /** @param {string} place */
  #requireToken(place) {
    if (this.#hasStatedToken) return;
    throw new TypeError(`anyone who reaches ${place} could run these steps: pass a token to Steps, `
      + "or token: false if something else keeps strangers out");
  }

  /**
   * @param {any} request an http.IncomingMessage
   * @param {any} response an http.ServerResponse
   * @returns {Promise<void>}
   */
  [HANDLE] = async (request, response) => {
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
    const answer = await this.#answer(body).catch(thrown);
    // Node.js accepts one connection in each turn of its loop. If steps block the loop, calls on
    // open connections would overtake those on new ones until they time out.
    if (performance.now() < this.#overloadedUntil && request.httpVersionMajor === 1) {
      response.setHeader("Connection", "close");
    }
    respond(response, 200, { ...answer, clock_ms: Date.now() });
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
    if (!LOOPBACK.test(host)) this.#requireToken(`"${host}"`);
    return serve(this[HANDLE], port, host);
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
      const steps = Registry.entries(this).map(([name, { step }]) =>
        [name, { ...described(step), ...definitionsOf(name, step) }]);
      return { outcome: "succeeded", output: { steps: Object.fromEntries(steps) } };
    }
    if (!FUNCTIONS.includes(phase)) {
      throw new Retry("bad_request", "the body is not a call of the remote protocol");
    }
    const entry = Registry.entry(this, question.step_type);
    if (!entry) {
      throw new Retry("step_unavailable", `this server has no step ${question.step_type}`);
    }
    if (!entry.step[phase]) {
      throw new Retry("phase_not_offered", `${question.step_type} has no ${phase} function, `
        + "but the job was accepted with one; deploy it again");
    }
    // Nothing may be awaited between this check and the call: another step could block the loop.
    if (question.start_by_ms && Date.now() > question.start_by_ms) {
      this.#overloadedUntil = performance.now() + OVERLOADED_FOR_MS;
      throw new Retry("step_unavailable",
        "the step server is busy, and could not start the call in time");
    }
    const startedAt = performance.now();
    const call = new Call(question);
    const run = async () =>
      returned(phase, await runAsCall(call, () => invoke(entry, question.args, call)));
    const answer = await run().catch((error) => thrown(error, question));
    return { ...answer, took_ms: Math.round(performance.now() - startedAt) };
  }
}

limitArguments(Steps, ["steps.listen(port, host)"]);

module.exports = {
  Steps, Outcome, Retry, Refused, Failed, EffectUnknown, Suspend, Cancelled, currentCall,
  CallRefused: Refused,
};
