"use strict";
// The step types of a worker, as its `hello` describes them.

const { definitionsOf, described } = require("../registry.js");
const { digestOf } = require("../workflow/operations.js");

/** @param {[string, import("../registry.js").Entry][]} entries */
function descriptionsOf(entries) {
  return Object.fromEntries(entries.map(([type, { step }]) => [type, {
    ...described(step),
    ...definitionsOf(type, step),
    heartbeat_ms: step.heartbeatMs,
    outage_ms: step.outageMs,
    ...step.workflow && { workflow: true, source: digestOf(step.execute.toString()) },
  }]));
}

module.exports = { descriptionsOf };
