"use strict";
// Follows a job's server-sent events, and reconnects until the job has settled.

const { setTimeout: sleep } = require("node:timers/promises");
const { NotFound, Unreachable, WaitTimeout } = require("./errors.js");
const { parse } = require("./json.js");
const { Backoff, jobPath } = require("./transport.js");

/** @typedef {import("./transport.js").Transport} Transport */

const AFTER_LAST_ROW = "999999999";
const SILENCE_MAX = 45_000; // stepd sends a comment every 15 s
const VALUE_HOLD_MAX = 30_000; // Proxies end longer requests.
const VALUE_PAUSE = 100;

/**
 * Adds `succeeded`, and the fields that stepd may omit. They are not enumerable, so the job's JSON
 * stays that of stepd.
 * @param {any} job
 */
function jobOf(job) {
  const added = { succeeded: job.state === "succeeded", values: {}, error: null,
    first_id: job.id };
  for (const [name, value] of Object.entries(added)) {
    if (name in job) continue;
    Object.defineProperty(job, name, { value, writable: true, configurable: true });
  }
  return job;
}

/**
 * The fields of each complete event (HTML standard, 9.2), until the deadline.
 * @param {Transport} transport
 * @param {import("node:http").IncomingMessage} response
 * @param {number} deadline
 * @returns {AsyncGenerator<Record<string, string>>}
 */
async function* events(transport, response, deadline) {
  let rest = "";
  try {
    for await (const piece of response.setEncoding("utf8")) {
      // An event may have many MB, so its text is searched again only when a line has ended.
      rest += piece;
      const blocks = piece.includes("\n") ? rest.split("\n\n") : [rest];
      rest = blocks.pop() ?? "";
      for (const block of blocks) {
        yield Object.fromEntries(
          block.split("\n").map((line) => /^(\w+): ?(.*)$/s.exec(line)?.slice(1) ?? []));
      }
      const left = deadline - performance.now();
      if (left <= 0) return;
      if (!response.complete) response.setTimeout(Math.min(Math.ceil(left), SILENCE_MAX));
    }
  } catch (cause) {
    throw transport.lost(cause);
  }
}

/**
 * Yields the journal rows after the row `after`, progress notes, and last the settled job. If
 * `after` is a cursor, which has a dot, it also yields chunks, and each update has its cursor.
 * @param {Transport} transport
 * @param {string} id
 * @param {string} after
 * @param {number} timeout
 * @returns {AsyncGenerator<any, void>}
 */
async function* watch(transport, id, after, timeout) {
  const deadline = performance.now() + timeout;
  const hasChunks = after.includes(".");
  const target = `${jobPath(id)}:watch?${hasChunks ? "chunks=true&cursor" : "after"}=`;
  /** @type {(kind: string, data: any) => object} */
  const update = (kind, data) =>
    ({ kind, data: kind === "settled" ? jobOf(data) : data, ...hasChunks && { cursor: after } });
  let backoff = new Backoff(transport.timeout);
  for (let left = timeout; left > 0; left = deadline - performance.now()) {
    let connected = false;
    let failure = transport.lost("the event stream ended");
    try {
      const response = await transport.open("GET", target + encodeURIComponent(after), undefined,
        Math.min(left, SILENCE_MAX));
      connected = true;
      for await (const event of events(transport, response, deadline)) {
        if (!event.data) continue;
        after = event.id ?? after;
        yield update(event.event, parse(event.data));
        if (event.event === "settled") return;
      }
      if (response.statusCode === 204) {
        yield update("settled", await transport.call("GET", jobPath(id)));
        return;
      }
    } catch (error) {
      if (!(error instanceof Unreachable)) throw error;
      failure = error;
    }
    if (connected) backoff = new Backoff(transport.timeout);
    if (performance.now() < deadline && !await backoff.wait(failure, deadline)) {
      throw Object.assign(failure, { job: id });
    }
  }
  const fact = Number.isNaN(Number(timeout))
    ? `was not awaited: the timeout must be a number of milliseconds, not "${timeout}"`
    : `has not settled in time (see: stepctl job why ${id})`;
  throw new WaitTimeout(`job ${id} ${fact}`, "wait_timeout", { job: id });
}

/**
 * @param {Transport} transport
 * @param {string} id
 * @param {number} timeout
 * @returns {Promise<any>}
 */
async function wait(transport, id, timeout) {
  try {
    for await (const update of watch(transport, id, AFTER_LAST_ROW, timeout)) {
      if (update.kind === "settled") return update.data;
    }
  } catch (error) {
    if (!(error instanceof WaitTimeout)) throw error;
    // However short the timeout, a job that has already settled is returned.
    const job = await transport
      .call("GET", jobPath(id), undefined, { timeout: Math.min(transport.timeout, 2000) })
      .catch((failure) => Promise.reject(failure instanceof Unreachable ? error : failure));
    if (job.settled_at) return jobOf(job);
    throw error;
  }
}

/**
 * Resolves to a value that the job's function has set.
 * @type {(transport: Transport, value: { id: string, name: string }, timeout: number) => any}
 */
function valueOf(transport, { id, name }, timeout) {
  const path = `${jobPath(id)}/value?name=${encodeURIComponent(name)}`;
  const late = `job ${id} has not set "${name}" in time (see: stepctl job why ${id})`;
  return awaited(transport, { path, late, job: id }, timeout);
}

/**
 * Resolves to a function's reply to the event with this id.
 * @type {(transport: Transport, id: string, timeout: number, job?: string) => any}
 */
function replyTo(transport, id, timeout, job) {
  const path = `/v1/messages/${encodeURIComponent(id)}/reply`;
  const command = job ? `job why ${job}` : `message show ${id}`;
  const late = `the event ${id} has had no reply in time (see: stepctl ${command})`;
  return awaited(transport, { path, late, job }, timeout);
}

/**
 * @param {Transport} transport
 * @param {{ path: string, late: string, job?: string }} request
 * @param {number} timeout
 */
async function awaited(transport, { path, late, job }, timeout) {
  for (const deadline = performance.now() + timeout; ; await sleep(VALUE_PAUSE)) {
    const hold = Math.ceil(Math.min(Math.max(deadline - performance.now(), 0), VALUE_HOLD_MAX));
    try {
      const query = hold > 0 ? `${path.includes("?") ? "&" : "?"}wait=${hold}ms` : "";
      const options = { hold, retryPath: path };
      return (await transport.call("GET", path + query, undefined, options)).value;
    } catch (error) {
      if (!(error instanceof NotFound) || error.code !== "value_not_set") throw error;
      if (timeout === 0) throw error;
      if (performance.now() < deadline) continue;
      throw new WaitTimeout(late, "wait_timeout", { job });
    }
  }
}

module.exports = { jobOf, replyTo, valueOf, wait, watch };
