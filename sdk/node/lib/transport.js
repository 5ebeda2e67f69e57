"use strict";
// HTTP requests to stepd, repeated until it answers.

const fs = require("node:fs");
const os = require("node:os");
const { text: textOf } = require("node:stream/consumers");
const { setTimeout: sleep } = require("node:timers/promises");

const { currentAuthorities, currentToken, openCredentialFile } = require("./credential_file.js");
const errors = require("./errors.js");
const { parse, stringify } = require("./json.js");

const SYSTEM_SOCKET = "/var/lib/stepd/stepd.sock";
const NETWORK_ADDRESS =
  /^(tcp:|tls:|https?:\/\/)(?:\[([\da-f:.]+)\]|([\w.-]+))(?::(\d+))?((?:\/[\w.~-]+)*)\/*$/i;
const TIMER_MAX = 2 ** 31 - 1;
/** @type {Record<number, typeof errors.StepdError>} */
const ERROR_TYPES = {
  400: errors.Refused, 401: errors.NotAllowed, 403: errors.NotAllowed, 404: errors.NotFound,
  409: errors.WrongState, 413: errors.Refused, 422: errors.Refused, 503: errors.Unreachable,
  507: errors.NotStored,
};
const QUOTA_ERROR_TYPES = new Map([["priority_quota", errors.Refused],
  ["unsettled_jobs_quota", errors.Unreachable], ["connections_quota", errors.Unreachable]]);
const PROXY_STATUSES = [429, 500, 502, 503, 504];
/** @type {WeakMap<Error, number>} The milliseconds for which a proxy has asked to wait. */
const retryDelays = new WeakMap();

/** @type {(error: unknown) => boolean} */
const isUntrusted = (error) => /CERT|UNABLE_TO_VERIFY/.test(Object(error).code);

/** @param {unknown} error */
function messageOf(error) {
  // Connecting to a name with several addresses fails with an AggregateError without a message.
  if (error instanceof AggregateError) return error.errors.map(String).join("; ");
  const message = error instanceof Error ? error.message : String(error);
  if (!isUntrusted(error)) return message;
  return `${message} (check the host name, or trust the certificate with STEPD_CA_FILE)`;
}

/** @param {unknown} value */
function encode(value) {
  let text;
  try {
    text = stringify(value);
  } catch (cause) {
    throw new errors.Refused(`the value cannot be sent as JSON: ${messageOf(cause)}`, "not_json",
      { cause });
  }
  // JSON.stringify escapes only the surrogates that have no partner.
  if (text.includes("\\ud") && /\\ud[89a-f]/.test(text.replaceAll("\\\\", ""))) {
    throw new errors.Refused("the value cannot be sent as JSON: a string has half of a "
      + "surrogate pair", "not_json");
  }
  return text;
}

/** @param {string} id */
function jobPath(id) {
  return `/v1/jobs/${encodeURIComponent(id)}`;
}

/**
 * @param {string} text
 * @returns {any} undefined unless the text is a JSON object
 */
function objectIn(text) {
  try {
    return text.startsWith("{") ? parse(text) : undefined;
  } catch {
    return undefined;
  }
}

/** @param {string} retryAfter It has seconds or a date (RFC 9110, 10.2.3), or counts as zero. */
function millisecondsIn(retryAfter) {
  if (/^\d+$/.test(retryAfter)) return 1000 * Number(retryAfter);
  return Date.parse(retryAfter) - Date.now() || 0;
}

/**
 * The error for a problem document, or for whatever a proxy sent in its place.
 * @param {number} status
 * @param {string} body
 * @param {string} [retryAfter]
 */
function errorIn(status, body, retryAfter = "") {
  /** @type {{code?: string, detail?: string, id?: string} & import("./errors.js").Details} */
  const problem = objectIn(body) ?? {};
  const { code = "", detail, id, errors: remarks = [] } = problem;
  const isHealth = "status" in problem && typeof problem.status === "string";
  const isOwn = code && problem.status === status;
  if (PROXY_STATUSES.includes(status) && !isOwn && !(status === 503 && isHealth)) {
    // A proxy that answers 429 has not passed the request on.
    const error = new errors.Unreachable(
      `no response from stepd: a proxy answered with status ${status}`,
      status === 429 ? "unreachable" : "connection_lost", { status });
    if (status === 429 || status === 500) retryDelays.set(error, millisecondsIn(retryAfter));
    return error;
  }
  const Type = status === 409 && code.endsWith("_taken")
    ? errors.KeyTaken : QUOTA_ERROR_TYPES.get(code) ?? ERROR_TYPES[status] ?? errors.StepdError;
  const message = remarks.map((one) => `${one.pointer || one.code} ${one.message}`).join("; ");
  return new Type(message || detail || `stepd or a proxy answered with status ${status}`, code,
    { status, job: id, errors: remarks });
}

/** The address that stepctl uses. */
function defaultServer() {
  const { STEPD_SERVER, XDG_STATE_HOME } = process.env;
  if (STEPD_SERVER) return STEPD_SERVER;
  const folder = XDG_STATE_HOME?.startsWith("/") ? XDG_STATE_HOME : `${os.homedir()}/.local/state`;
  const own = `${folder}/stepd/stepd.sock`;
  const system = process.geteuid?.() === 0 || (!fs.existsSync(own) && fs.existsSync(SYSTEM_SOCKET));
  return `unix:${system ? SYSTEM_SOCKET : own}`;
}

/**
 * @param {string} server
 * @returns {{socketPath?: string, host: string, port?: number, secure: boolean, prefix: string}}
 */
function addressOf(server) {
  if (/^(\/|unix:.)/.test(server)) {
    const socketPath = server.replace(/^unix:/, "");
    return { socketPath, host: "localhost", secure: false, prefix: "" };
  }
  const [, scheme, literal, name, port, prefix] = NETWORK_ADDRESS.exec(server) ?? [];
  if (!scheme || !(port || scheme.endsWith("//")) || Number(port) > 65535) {
    throw new errors.Refused(`"${server}" is not an address of stepd: use unix:PATH, `
      + "tcp:HOST:PORT, tls:HOST:PORT or http(s)://HOST[:PORT][/PREFIX]", "bad_address");
  }
  const secure = /^(tls|https)/i.test(scheme);
  return { host: literal ?? name, port: Number(port ?? (secure ? 443 : 80)), secure, prefix };
}

/** @param {string} file */
function openTokenFile(file) {
  let opened;
  try {
    opened = openCredentialFile(file);
  } catch (cause) {
    throw new errors.NotAllowed(`cannot read the token file: ${messageOf(cause)}`, "no_token");
  }
  if (currentToken(opened)) return opened;
  throw new errors.NotAllowed(`there is no token in the first line of ${file}`, "no_token");
}

/** @param {string | undefined} file */
function readCertificates(file) {
  try {
    return file ? openCredentialFile(file) : undefined;
  } catch (cause) {
    throw new errors.Refused(`cannot read the certificates: ${messageOf(cause)}`, "bad_ca_file");
  }
}

/**
 * Where stepd is and how to authenticate, from the options and the environment.
 * @param {import("../types/index.js").ClientOptions} options
 */
function endpointOf({ server, tenant, token, tokenFile, caFile }) {
  server ||= defaultServer();
  const address = addressOf(server);
  tokenFile ||= process.env.STEPD_TOKEN_FILE;
  const file = !token && tokenFile && !address.socketPath ? openTokenFile(tokenFile) : undefined;
  if (file) token = currentToken(file);
  for (const [name, value] of Object.entries({ tenant, token })) {
    if (!value || /^[ -~]*$/.test(value)) continue;
    throw new errors.Refused(`the ${name} may contain only printable ASCII characters`,
      `bad_${name}`);
  }
  /** @type {Record<string, string>} */
  const headers = {};
  if (tenant) headers["X-Stepd-Tenant"] = tenant;
  if (token) headers.Authorization = `Bearer ${token}`;
  const ca = address.secure ? readCertificates(caFile || process.env.STEPD_CA_FILE) : undefined;
  return { server, address, headers, ca, tokenFile: file };
}

/**
 * @param {ReturnType<typeof endpointOf>} endpoint
 * @returns {Record<string, string>}
 */
function currentHeaders({ headers, tokenFile }) {
  return tokenFile ? { ...headers, Authorization: `Bearer ${currentToken(tokenFile)}` } : headers;
}

/** The response to such a body also has an object on each line, and `call` returns their list. */
class JsonLines {
  /** @param {string[]} lines */
  constructor(lines) {
    this.text = lines.join("\n");
  }
}

/** All copies of OpenTelemetry's API share the active span through these two symbols. */
function traceHeaders() {
  const span = Reflect.get(globalThis, Symbol.for("opentelemetry.js.api.1"))?.context?.active()
    .getValue(Symbol.for("OpenTelemetry Context Key SPAN"))?.spanContext();
  if (!span) return {};
  const tracestate = span.traceState?.serialize();
  return { traceparent: `00-${span.traceId}-${span.spanId}-0${span.traceFlags & 1}`,
    ...tracestate && { tracestate } };
}

/** The pauses between attempts, which double up to a second, and their deadline. */
class Backoff {
  #pause = 20;

  /** @param {number} milliseconds */
  constructor(milliseconds) {
    this.deadline = performance.now() + milliseconds;
  }

  remaining() {
    return Math.max(this.deadline - performance.now(), 1);
  }

  /**
   * Resolves to false at once if the pause would pass the deadline.
   * @param {Error} failure
   * @param {number} [until] The pause ends at this time at the latest.
   */
  async wait(failure, until = Infinity) {
    const pause = Math.max(this.#pause, retryDelays.get(failure) ?? 0);
    if (pause >= this.remaining()) return false;
    // A timer may fire a millisecond early.
    await sleep(Math.min(pause, Math.max(until - performance.now(), 0) + 2, TIMER_MAX));
    this.#pause = Math.min(2 * this.#pause, 1000);
    return true;
  }
}

/**
 * @typedef {object} StandIn A `TaskKit` takes the place of stepd.
 * @property {object} kit
 * @property {(path: string, content?: string | JsonLines) => Promise<unknown>} answer
 * @property {(id: string, row: { database: unknown, fields: object, content: unknown }) => void}
 *   wroteOutbox
 */

/** The connections to one stepd. */
class Transport {
  /** @type {StandIn | undefined} */
  static standIn;
  #address;
  #agent;
  #endpoint;

  /** @param {import("../types/index.js").ClientOptions} options */
  constructor({ timeout = 30_000, ...options }) {
    this.#endpoint = endpointOf(options);
    const { server, address, ca } = this.#endpoint;
    this.server = server;
    this.timeout = timeout;
    this.#address = address;
    // Idle connections are dropped before stepd closes them, which would race with a request.
    const pool = { keepAlive: true, timeout: 5000 };
    this.#agent = new (protocolOf(address.secure).Agent)(pool);
    if (!ca) return;
    /** @type {(options: object) => unknown} */
    const connect = Reflect.get(this.#agent, "createConnection").bind(this.#agent);
    Reflect.set(this.#agent, "createConnection",
      (/** @type {object} */ given) => connect({ ...given, ca: currentAuthorities(ca) }));
  }

  close() {
    this.#agent.destroy();
  }

  /**
   * Resolves to the response, or throws the error in it.
   *
   * `key` is what makes a repeat harmless. Without one, only a GET is sent again after its response
   * was lost. `hold` is how long stepd may delay its response on purpose. Repeats go to
   * `retryPath`, which asks for no delay: a proxy would end each of them like the first.
   * `isChecked` says that this package has checked the arguments of all jobs in the body.
   * @param {string} method
   * @param {string} path
   * @param {unknown} [body]
   * @param {{key?: string, timeout?: number, hold?: number, retryPath?: string,
   *   isChecked?: boolean}} [options]
   * @returns {Promise<any>}
   */
  async call(method, path, body, options = {}) {
    const { key, timeout = this.timeout, hold = 0, retryPath = path, isChecked } = options;
    const content = body === undefined || body instanceof JsonLines ? body : encode(body);
    const recorded = Transport.standIn && await Transport.standIn.answer(path, content);
    if (recorded) return recorded;
    const backoff = new Backoff(timeout);
    const lastDeadline = backoff.deadline + hold;
    for (let unsure = false; ; path = retryPath) {
      const began = performance.now();
      try {
        const response = await this.open(method, path, content, backoff.remaining() + hold,
          isChecked ? { "X-Stepd-Checked": "true" } : undefined);
        const text = await this.#text(response);
        return body instanceof JsonLines
          ? text.trim().split("\n").map((line) => this.#json(line)) : this.#json(text);
      } catch (error) {
        // An earlier attempt has deleted it.
        if (error instanceof errors.NotFound && unsure && method === "DELETE") return {};
        if (!(error instanceof errors.StepdError)) throw error;
        if (error instanceof errors.Unreachable) {
          unsure ||= method !== "GET" && ["connection_lost", "unsure"].includes(error.code);
          backoff.deadline = Math.min(backoff.deadline + performance.now() - began, lastDeadline);
          if ((key || !unsure) && await backoff.wait(error)) continue;
        } else if (error.status < 500 && error.status !== 401 && error.status !== 403) {
          throw error; // other refusals come before stepd looks for the key
        }
        if (!unsure) throw error;
        const advice = key ? `: repeat it with the key ${key} to find out` : "";
        throw Object.assign(
          new errors.Unsure(`${error.message}; the request may have been recorded${advice}`,
            "unsure", { status: error.status, cause: error }), { key: key ?? "" });
      }
    }
  }

  /**
   * One attempt. Resolves to a successful response; throws Unreachable if a retry may help.
   * @param {string} method
   * @param {string} path
   * @param {string | JsonLines | undefined} content
   * @param {number} silenceMax milliseconds without a byte from stepd
   * @param {Record<string, string>} [more] headers
   * @returns {Promise<import("node:http").IncomingMessage>}
   */
  async open(method, path, content, silenceMax, more) {
    if (Transport.standIn) {
      throw new errors.StepdError(`a TaskKit cannot answer ${method} ${path}: close it, and use `
        + "startDaemon", "needs_daemon");
    }
    const { secure, prefix, ...address } = this.#address;
    const [kind, text] = content instanceof JsonLines
      ? ["application/x-ndjson", content.text] : ["application/json", content];
    const own = currentHeaders(this.#endpoint);
    const headers = { ...own, ...more, ...text && { "Content-Type": kind, ...traceHeaders() } };
    // An older stepd refuses this parameter, and so a POST, before anything has happened.
    const check = method === "POST" ? `${path.includes("?") ? "&" : "?"}needs_stepd_1.5` : "";
    const request = protocolOf(secure).request({
      ...address, method, path: prefix + path + check, headers, agent: this.#agent,
      timeout: Math.min(Math.ceil(silenceMax), TIMER_MAX),
    });
    /** @type {import("node:http").IncomingMessage} */
    const response = await new Promise((resolve, reject) => {
      let connected = false;
      request.on("socket", (socket) => {
        connected = request.reusedSocket;
        if (!connected) socket.once(secure ? "secureConnect" : "connect", () => (connected = true));
      });
      request.on("timeout", () => request.destroy(new Error("timed out")));
      request.on("error", (cause) => {
        reject(connected ? this.lost(cause) : this.#notConnected(cause));
      });
      request.on("response", resolve).end(text);
    });
    const status = response.statusCode ?? 0;
    if (status < 300) return response;
    const error = errorIn(status, await this.#text(response), response.headers["retry-after"]);
    if (error instanceof errors.NotAllowed
      && currentHeaders(this.#endpoint).Authorization !== own.Authorization) {
      throw new errors.Unreachable("the token was replaced during the request", "token_replaced");
    }
    throw error;
  }

  /** @param {unknown} cause */
  lost(cause) {
    return new errors.Unreachable(`no response from stepd at ${this.server}: ${messageOf(cause)}`,
      "connection_lost", { cause });
  }

  /** @param {NodeJS.ErrnoException} cause */
  #notConnected(cause) {
    const message = `cannot connect to stepd at ${this.server}: ${messageOf(cause)}`;
    if (cause.code === "EACCES" || isUntrusted(cause)) {
      return new errors.NotAllowed(message, "cannot_connect", { cause });
    }
    return new errors.Unreachable(`${message} (start stepd, or set STEPD_SERVER)`, "unreachable",
      { cause });
  }

  /** @param {import("node:http").IncomingMessage} response */
  #text(response) {
    return textOf(response).catch((cause) => Promise.reject(this.lost(cause)));
  }

  /** @param {string} text */
  #json(text) {
    const answer = objectIn(text);
    if (answer) return answer;
    throw new errors.StepdError(`the response from ${this.server} is not a JSON object: check that `
      + "this is the address of stepd", "bad_response");
  }
}

/**
 * A step process starts sooner without these modules.
 * @param {boolean | undefined} secure
 */
function protocolOf(secure) {
  return secure ? require("node:https") : require("node:http");
}

module.exports = {
  Backoff, JsonLines, Transport, currentHeaders, encode, endpointOf, errorIn, jobPath, messageOf,
};
