"use strict";
// One run of a method: the state that it works on, and the sends that commit with it (I11, I12).

const { messageOf } = require("../transport.js");
const { WorkflowChanged } = require("../workflow/errors.js");
const { jsonOf } = require("../workflow/values.js");
const { State } = require("./state.js");

const SENDS_MAX = 1000;

/**
 * Throws WorkflowChanged if the class cannot read the stored state.
 * @param {ConstructorParameters<typeof State>} given
 */
function loadState(...given) {
  try {
    return new State(...given);
  } catch (error) {
    throw new WorkflowChanged(`the stored state does not fit the class: ${messageOf(error)}; `
      + "convert it in a static method migrate, or correct it with stepctl instance set");
  }
}

class Request {
  clearsState = false;
  /** @type {string[]} */
  #sends = [];
  #saved = "null";
  #state;

  /** @param {State} state */
  constructor(state) {
    this.#state = state;
  }

  /** @param {object} send It is encoded at once, and this throws for bad input. */
  send(send) {
    if (this.#sends.push(jsonOf("send", send)) <= SENDS_MAX) return;
    throw new RangeError(`a request can make ${SENDS_MAX} sends: leave the rest to a further `
      + "request to this instance");
  }

  /** The method has returned. This throws for a state that could not be read back. */
  end() {
    if (!this.clearsState) this.#saved = jsonOf("state", this.#state.save());
  }

  /** These are the JSON fields of a successful answer, each after a comma. */
  get fields() {
    return `,"state":${this.#saved},"sends":[${this.#sends.join(",")}]`;
  }
}

module.exports = { Request, loadState };
