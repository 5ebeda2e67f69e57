// A worker inside an application, on a private daemon.

import assert from "node:assert/strict";
import { once } from "node:events";
import http from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { WebSocketServer } from "ws";
import { Steps } from "../../sdk/node/lib/steps.js";
import { startDaemon } from "../../sdk/node/lib/testing.js";
import { Cancelled, Worker } from "../../sdk/node/lib/worker.js";
import { whyUnreadable } from "../../sdk/node/lib/worker/arguments.js";

const schema = {
  type: "object", required: ["cents", "unit"], additionalProperties: false,
  $defs: { line: { type: "object", required: ["sku"] } },
  properties: {
    cents: { type: "integer", minimum: 5 }, unit: { default: "EUR" }, rate: { type: "number" },
    lines: { items: { $ref: "#/$defs/line" } },
    note: { anyOf: [{ type: "string" }, { type: "null" }] },
  },
};
for (const [args, why] of [
  [{ cents: 1, rate: 2, note: null, lines: [{ sku: 1, more: 2 }] }, undefined],
  [{ cents: 2n ** 60n }, undefined],
  [{}, "args.cents is missing"],
  [{ cents: 1.5 }, "args.cents has the type number, not integer"],
  [{ cents: 1, constructor: 1 }, "args.constructor is unknown"],
  [{ cents: 1, lines: [{ sku: 1 }, {}] }, "args.lines[1].sku is missing"],
  [{ cents: 1, note: [] }, "args.note has the type array, not string"],
]) {
  assert.equal(whyUnreadable(args, schema), why);
  assert.equal(args.unit, "EUR");
}

const seen = [];
const hook = (name) => (_, next) => (seen.push(name), next());
const echo = async (args, call) => {
  call.heartbeat({ progress: 0.5, note: "half of \ud83d" });
  call.log.warn("echoing", { error: new Error("harmless"), ratio: NaN, large: 2n ** 70n });
  await call.sleep(1);
  return args;
};
let began;
const beginning = new Promise((resolve) => (began = resolve));
const worker = new Worker().around(hook("outer"))
  .include(new Steps().around(hook("inner")).step("shop.echo", echo))
  .step("shop.resume", async (_, call) => {
    if (call.checkpoint) return call.checkpoint;
    const checkpoint = { page: 1 };
    await call.save(checkpoint);
    for (; checkpoint.page <= 3; checkpoint.page++) call.heartbeat({ checkpoint });
    began(call.signal);
    await call.sleep(600_000);
  });
const partner = http.createServer().listen(0, "127.0.0.1");
await once(partner, "listening");
let holding;
const hold = { timeoutMs: 90_000, async execute({ by, method }, call) {
  holding = call;
  const request = [`http://127.0.0.1:${partner.address().port}`, { method, signal: call.signal }];
  await (by === "fetch" ? fetch(...request) : once(http.request(...request).end(), "response"));
  if (method !== "PUT") await call.sleep(600_000);
} };
worker.step("shop.hold", { ...hold, compensate() {} }).step("shop.take", hold)
  .step("shop.release", () => {});
const steps = new Steps().step("served.echo", echo).step("served.save", (_, call) => call.save(1));

assert.throws(() => new Worker({ grace: 1 }), /has no option grace;/);
assert.throws(() => new Worker({ concurrency: "8" }), /whole number .* not the string 8/);
assert.throws(() => new Worker().start(), /has no steps/);

const { client, server, log, close } =
  await startDaemon({ worker, steps, plugins: process.env.PLUGINS });
const jobOf = (step, args) => ({ steps: [{ id: "it", step, args }] });
try {
  assert.throws(() => worker.step("shop.late", echo), /before it starts/);
  const exact = { large: 2n ** 63n - 1n, text: "订单\n\u2028😀" };
  for (const type of ["shop.echo", "served.echo"]) {
    assert.deepEqual((await client.run(jobOf(type, exact))).output, exact);
  }
  assert.deepEqual(seen, ["outer", "inner"]);
  assert.match(JSON.stringify(await client.run(jobOf("served.save"))), /needs_worker/);

  const { id } = await client.submit(jobOf("shop.resume"));
  const signal = await beginning;
  await worker.stop({ graceMs: 0 });
  assert.ok(signal.reason instanceof Cancelled);
  assert.equal(signal.reason.reason, "interrupted");
  worker.start({ server });
  assert.deepEqual((await client.wait(id)).output, { page: 3 });
  assert.match(log(), /echoing.*harmless/);

  // A rollback does not hang up on a request that may write, unless the worker has to leave.
  for (const [by, method, leaves] of [["fetch", "POST"], ["http", "PUT"], ["fetch", "GET"],
    ["fetch", "PATCH"], ["fetch", "POST", true]]) {
    const job = jobOf(method === "PATCH" ? "shop.take" : "shop.hold", { by, method });
    if (method === "PATCH") job.steps[0].compensate = { step: "shop.release" };
    const [[, response], held] = await Promise.all([once(partner, "request"), client.submit(job)]);
    if (method === "PUT") await client.abandon(held.id, "it", { reason: "slow" });
    else await client.cancel(held.id);
    while (!holding.cancelled) await sleep(10);
    assert.equal(holding.signal.aborted, method === "GET", `${by} ${method}`);
    if (leaves) await worker.stop({ graceMs: 0 }).then(() => worker.start({ server }));
    response.end();
    assert.equal((await client.wait(held.id, { timeout: 25_000 })).steps[0].state, "compensated");
  }
  assert.match(log(), /aborted during an HTTP request/);
  await assert.rejects(client.follow(id, { timeout: "1m" }).next(), /number of milliseconds/);
  await assert.rejects(client.rerun(id, "it"), /options of rerun/);

  const refused = new Worker({ server }).step("served.echo", echo).start();
  await assert.rejects(refused.connected(), { code: "no_step_types" });
} finally {
  partner.close();
  partner.closeAllConnections();
  await close();
}
await worker.start({ server }).stop();
await assert.rejects(worker.connected(), { code: "stopped" });

// This server announces what stepd 1.4.0 does.
const older = new WebSocketServer({ host: "127.0.0.1", port: 0 }).on("connection", (socket) =>
  socket.once("message", () => socket.send(JSON.stringify({ type: "welcome", session: "s",
    lease_ms: 20_000, supervision: true, call_leases: true,
    features: ["definitions", "save_jobs", "defaults", "memos", "settings"] }))));
await once(older, "listening");
await assert.rejects(worker.start({ server: `tcp:127.0.0.1:${older.address().port}` }).connected(),
  { code: "bad_hello", message: /needs stepd 1\.5/ });
older.close();
