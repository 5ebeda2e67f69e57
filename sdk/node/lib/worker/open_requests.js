"use strict";
// The HTTP requests that a call has sent and that may write. A service goes on with a request after
// a hang-up, so a rollback that aborted one would let the compensation overtake it.

const { AsyncLocalStorage } = require("node:async_hooks");
const { subscribe } = require("node:diagnostics_channel");

const READING_METHODS = ["GET", "HEAD", "OPTIONS"];
const BODY_MS = 1000; // The step gets this long to read a response and return.

/** @type {AsyncLocalStorage<OpenRequests>} */
const sender = new AsyncLocalStorage();
/** @type {WeakMap<object, OpenRequests>} */
const senders = new WeakMap();
let isSubscribed = false;

class OpenRequests {
  count = 0;
  /** @type {(() => void) | undefined} */
  #onAnswered;
  /** @type {NodeJS.Timeout[]} */
  #timers = [];

  /** @param {() => unknown} step */
  track(step) {
    if (!isSubscribed) {
      isSubscribed = true;
      subscribe("undici:request:create", OpenRequests.#begin);
      subscribe("undici:request:headers", OpenRequests.#end);
      subscribe("undici:request:error", OpenRequests.#end);
      subscribe("http.client.request.start", OpenRequests.#begin);
      subscribe("http.client.response.finish", OpenRequests.#end);
    }
    return sender.run(this, step);
  }

  /**
   * Calls `abort` when no request is open, or after `limitMs`. It may do so several times.
   * @param {number} limitMs
   * @param {() => void} abort
   */
  whenAnswered(limitMs, abort) {
    this.#timers.push(setTimeout(abort, limitMs));
    this.#onAnswered = () => {
      this.#onAnswered = abort; // A step that sends another request is stopped at its answer.
      this.#timers.push(setTimeout(() => this.count === 0 && abort(), BODY_MS));
    };
  }

  close() {
    this.#onAnswered = undefined;
    this.#timers.forEach(clearTimeout);
  }

  /** @param {any} message */
  static #begin({ request }) {
    const requests = sender.getStore();
    if (!requests || READING_METHODS.includes(request.method) || request.res) return;
    senders.set(request, requests);
    requests.count += 1;
    request.once?.("close", () => OpenRequests.#end({ request }));
  }

  /** @param {any} message */
  static #end({ request, response }) {
    const requests = senders.get(request);
    if (!requests || response?.statusCode < 200) return;
    senders.delete(request);
    requests.count -= 1;
    // The HTTP client is in the middle of parsing, where it does not expect an abort.
    if (requests.count === 0) queueMicrotask(() => requests.#onAnswered?.());
  }
}

module.exports = { OpenRequests };
