"use strict";
// Turns the requests of a class into workflow functions. types/instances.d.ts documents it.

const { checkOptions } = require("../options.js");
const { Refused } = require("../outcomes.js");
const { Flow } = require("../workflow/flow.js");
const { CLASS, Method } = require("../workflow/handles.js");
const { Request, loadState, watchCalls } = require("./request.js");
const { requireStorable } = require("./state.js");

/** @typedef {import("./state.js").StateClass} StateClass */

const SETTINGS = ["title", "description", "argsSchema", "outputSchema", "timeoutMs"];

/** @param {string} method */
function keyOf(method) {
  return method.replace(/(?<=[a-z0-9])(?=[A-Z])|(?<=[A-Z])(?=[A-Z][a-z])/g, "_").toLowerCase();
}

/** @type {(Class: StateClass, method: string) => import("../registry.js").WorkflowFunction} */
function functionOf(Class, method) {
  /** @type {import("../registry.js").WorkflowFunction} */
  const run = (flow, args) => {
    const execution = Flow.executionOf(flow);
    if (execution.storedState === undefined) {
      throw new Refused("not_an_instance", `${execution.identity.stepType} is a request to an `
        + "instance: use send or call");
    }
    const state = loadState(Class, execution.storedState, execution.defaults);
    execution.request = new Request(state);
    return state.object[method](flow, args);
  };
  return Object.assign(run, { [CLASS]: Class });
}

/**
 * Returns the name and the settings of each method that is a request.
 * @type {(name: string, Class: StateClass, options: any) => [string, object][]}
 */
function requestsOf(name, Class, options) {
  checkOptions(`the class ${name}`, options, ["requests"]);
  const given = options?.requests;
  const requests = Array.isArray(given) ? given.map((method) => [method, {}])
    : Object.entries(typeof given === "object" ? { ...given } : {});
  if (requests.length === 0) {
    throw new TypeError(`${name} has no requests: list the methods, as in { requests: ["buy"] }`);
  }
  for (const [method, settings] of requests) {
    if (typeof Class.prototype[method] !== "function" || method in Object.prototype
      || method === "stepType") {
      throw new TypeError(`${method} cannot be a request of ${name}: name a method of its class`);
    }
    checkOptions(`the request ${method} of ${name}`, settings, SETTINGS);
  }
  return /** @type {[string, object][]} */ (requests);
}

/**
 * Adds the class's requests to the worker, and returns the class's handle.
 * @type {(worker: import("../registry.js").Registry, name: string, Class: any, options: unknown)
 *   => any}
 */
function defineClass(worker, name, Class, options) {
  if (typeof Class !== "function" || !Class.prototype) {
    throw new TypeError(`${name} needs a class: write worker.instance(name, Class, { requests })`);
  }
  requireStorable(Class);
  watchCalls(Class);
  const methods = requestsOf(name, Class, options).map(([method, settings]) => {
    const key = keyOf(method);
    worker.workflow(`${name}.${key}`, { ...settings, execute: functionOf(Class, method) });
    return [method, new Method(name, key, worker)];
  });
  return { ...Object.fromEntries(methods), stepType: name, [CLASS]: Class };
}

module.exports = { defineClass };
