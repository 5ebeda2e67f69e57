// Runs the function with its real steps, in simulated time and without a daemon.
import assert from "node:assert/strict";
import { test } from "node:test";
import { WorkflowKit } from "stepd/testing";
import { order, worker } from "./app.mjs";

test("an order returns its receipt", async () => {
  const run = await new WorkflowKit(worker).run(order, { item: "cup" });
  assert.equal(run.output, "receipt for cup");
});

test("a sold-out item is refunded", async () => {
  const run = await new WorkflowKit(worker).run(order, { item: "unicorn" });
  assert.equal(run.succeeded, false);
  assert.deepEqual(run.compensated, ["my_app.charge#1"]);
});
