"use strict";
// The step types of a worker, as its `hello` describes them.

const { definitionsOf, described } = require("../registry.js");
const { classOf } = require("../workflow/handles.js");
const { digestOf } = require("../workflow/operations.js");

/** @param {import("../registry.js").Entry["step"]} step */
function workflowFields(step) {
  const Class = classOf(step);
  if (Class) return { workflow: true, method: true, source: digestOf(`${Class}`) };
  // stepd starts no instance afresh whose function has parameters.
  const open = step.hasParameters ? { type: "object", additionalProperties: true } : undefined;
  return { workflow: true, source: digestOf(`${step.execute}`),
    args_schema: step.argsSchema ?? open };
}

/** @param {[string, import("../registry.js").Entry][]} entries */
function descriptionsOf(entries) {
  return Object.fromEntries(entries.map(([type, { step }]) => [type, {
    ...described(step),
    ...definitionsOf(type, step),
    heartbeat_ms: step.heartbeatMs,
    outage_ms: step.outageMs,
    ...step.workflow && workflowFields(step),
  }]));
}

module.exports = { descriptionsOf };
