"use strict";
// One run of a method: the state that it works on, and the sends that commit with it (I11, I12).

const { isDeepStrictEqual } = require("node:util");
const { messageOf } = require("../transport.js");
const { hasHandler } = require("../workflow/awaiting.js");
const { WorkflowChanged } = require("../workflow/errors.js");
const { jsonOf } = require("../workflow/values.js");
const { State } = require("./state.js");

const SENDS_MAX = 1000;
/** @type {WeakMap<object, { title: string, promise: Promise<unknown> }[]>} */
const calls = new WeakMap();

/**
 * Throws WorkflowChanged if the class cannot read the stored state.
 * @param {ConstructorParameters<typeof State>} given
 */
function loadState(...given) {
  try {
    return new State(...given);
  } catch (error) {
    throw new WorkflowChanged(`the stored state does not fit the class: ${messageOf(error)}; `
      + `${given[0].migrate ? "correct the" : "convert it in a"} static method migrate, or replace `
      + "the state with stepctl instance set");
  }
}

/**
 * Wraps the async methods of a class and its bases, so that a request knows their promises.
 * @param {import("./state.js").StateClass} Class
 */
function watchCalls(Class) {
  for (let each = Class; each.prototype; each = Object.getPrototypeOf(each)) {
    const members = Object.entries(Object.getOwnPropertyDescriptors(each.prototype));
    for (const [name, { value }] of members) {
      if (value?.[Symbol.toStringTag] !== "AsyncFunction") continue;
      const title = `${each.name}.${name}`;
      /** @type {(this: object, ...given: unknown[]) => Promise<unknown>} */
      each.prototype[name] = function (...given) {
        const promise = value.apply(this, given);
        calls.get(this)?.push({ title, promise });
        return promise;
      };
    }
  }
}

class Request {
  /** @type {object | undefined} The state at the last `flow.clearState`. */
  #cleared;
  /** @type {string[]} */
  #sends = [];
  #saved = "null";
  #state;

  /** @param {State} state */
  constructor(state) {
    this.#state = state;
    calls.set(state.object, []);
  }

  clearState() {
    this.#cleared = this.#state.save();
  }

  /** @param {object} send It is encoded at once, and this throws for bad input. */
  send(send) {
    if (this.#sends.push(jsonOf("send", send)) <= SENDS_MAX) return;
    throw new RangeError(`a request can make ${SENDS_MAX} sends: leave the rest to a further `
      + "request to this instance");
  }

  /** The method has returned. This throws if a part of its effect would be lost. */
  end() {
    const forgotten = calls.get(this.#state.object)?.find(({ promise }) => !hasHandler(promise));
    if (forgotten) throw new TypeError(`nothing awaits a call of ${forgotten.title}: await it`);
    const state = this.#state.save();
    if (!this.#cleared) this.#saved = jsonOf("state", state);
    else if (!isDeepStrictEqual(state, this.#cleared)) {
      throw new TypeError("it has changed after flow.clearState: remove the change or the call");
    }
  }

  /** These are the JSON fields of a successful answer, each after a comma. */
  get fields() {
    return `,"state":${this.#saved},"sends":[${this.#sends.join(",")}]`;
  }
}

module.exports = { Request, loadState, watchCalls };
