"use strict";
// A worker of worker_values_test.py, without a cache. large_functions.py does the same.

const { Worker } = require("../../sdk/node/lib/worker.js");

const worker = new Worker({ workflowCache: 0 });
module.exports = { worker };

const echo = worker.define("large.echo", ({ text }) => ({ text }));
const count = worker.define("large.count", ({ text }) => text.split("é😀x").length - 1);

worker.workflow("large.relay", async (flow, { times }) => {
  const echoed = await flow.run(echo, { text: "é😀x".repeat(times) });
  await flow.run(count, { text: "" }); // The next turn has the large result in its history.
  return echoed;
});
