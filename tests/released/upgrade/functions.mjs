// These are the functions of functions.py in Node.js. Their operations must never change.

import { once } from "node:events";

import { Refused, StepFailed, Worker } from "stepd/worker";

const VALUES = { text: 'Zoë "订单"', $ref: [1.5, 2, 2n ** 53n + 1n, null, true] };
const FOREVER = "18000d";
const worker = new Worker({ graceMs: 0 });

const entry = (plan, point, data = null, branch = "") =>
  ({ note: `${plan.name}${branch} ${point}`, data, hold: point === plan.stop ? plan.phase : "" });
const write = (flow, ...details) => flow.run("ledger.write", entry(...details));

const key = worker.define("node.key", async ({ stop }, call) => {
  if (stop === "worker" && "HOLDS" in process.env) {
    console.log("held", call.idempotencyKey);
    await once(call.signal, "abort");
    call.signal.throwIfAborted();
  }
  return call.idempotencyKey;
});

const refuse = worker.define("node.refuse", () => {
  throw new Refused("declined");
});

const part = worker.workflow("node.part", async (flow, plan) => {
  await write(flow, plan, "before_inner");
  return (await write(flow, plan, "inner")).note;
});

worker.workflow("node.whole", async (flow, plan) => {
  const drawn = [flow.uuid(), flow.random(), flow.now().getTime()];
  await write(flow, plan, "first", [drawn, VALUES]);
  const ownKey = await flow.run(key, { stop: plan.stop });
  await flow.run("ledger.write", entry(plan, "named", ownKey), {
    id: "named", retry: { attemptsMax: 5 }, timeout: 60_000,
    compensate: { step: "ledger.write", args: entry(plan, "revert") },
  });
  await flow.sleep(1);
  await Promise.all([write(flow, plan, "left", null, "-left"), write(flow, plan, "right")]);
  try {
    await flow.run(refuse);
  } catch (error) {
    if (!(error instanceof StepFailed)) throw error;
    await write(flow, plan, "caught", [error.code, error.operation]);
  }
  const inner = await flow.workflow(part, plan);
  await write(flow, plan, "patched", flow.patched("patch"));
  const winner = await flow.first(flow.sleep(FOREVER), flow.event(plan.name, FOREVER));
  const message = await flow.publish("released.done", { name: plan.name });
  await write(flow, plan, "last", [drawn, flow.uuid(), winner.value.data, message]);
  if (plan.end === "fail") throw new Refused("gave_up");
  return inner;
});

await worker.run();
