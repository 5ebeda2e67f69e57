// No option or argument is dropped: it takes effect on a private daemon, or is refused by name.

import assert from "node:assert/strict";
import { Client, Outbox } from "../../sdk/node/lib/index.js";
import { Steps } from "../../sdk/node/lib/steps.js";
import { TaskKit, WorkflowKit, startDaemon } from "../../sdk/node/lib/testing.js";
import { Failed, Refused, Retry, Worker } from "../../sdk/node/lib/worker.js";

const notes = [];
const note = (text) => () => void notes.push(text);
const nothing = () => {};
const worker = new Worker({ retry: { initialMs: 1 } });
const charge = worker.define("shop.charge", note("charged"), { compensate: note("refunded") });
worker.step("shop.reserve", { execute: note("reserved") }, { compensate: note("released") });
const ship = worker.define("shop.ship", (_, call) => {
  throw new Retry("down", `attempt ${call.attempt}`);
}, { retry: { attemptsMax: 2 } });
const order = worker.workflow("shop.order", async (flow) => {
  await flow.run(charge);
  await flow.run("shop.reserve");
  await flow.run(ship);
}, { priority: 7 });
const delayed = worker.define("shop.delayed", (_, call) => {
  assert.throws(() => call.submit(charge.job(), { delay: "1h" }), /\{ delay \}: move it into job/);
}, { retry: { attemptsMax: 1 } });
const steps = new Steps().step("served.book", note("booked"), { compensate: note("cancelled") });

async function checkObeyed(client) {
  const job = await client.run(order.job());
  assert.deepEqual(notes.splice(0), ["charged", "reserved", "released", "refunded"]);
  assert.deepEqual([job.priority, job.error.message], [7, "attempt 2"]);
  await client.run({ steps: [{ id: "a", step: "served.book" }, { id: "b", step: "shop.ship" }] });
  assert.deepEqual(notes.splice(0), ["booked", "cancelled"]);

  await new WorkflowKit(worker).stub(charge, nothing, { compensate: note("stubbed") }).run(order);
  assert.deepEqual(notes.splice(0), ["reserved", "released", "stubbed"]);
  assert.equal(new Refused("no", "never", { cause: 1 }).cause, 1);

  const [{ id }] = await Promise.all([delayed.job()].map(client.submit, client));
  assert.ok((await client.wait(id)).succeeded);
  const { properties } = await client.request("GET", "/v1/job.schema.json");
  for (const field of Object.keys(properties)) {
    if (field === "steps" || field === "workflow") continue;
    assert.equal(charge.job({}, { [field]: 1 })[field], 1);
  }
}

async function checkRefused(client) {
  const [other, kit, job] = [new Worker(), new WorkflowKit(worker), charge.job()];
  const outbox = new Outbox(note("written"));
  for (const [mistake, message] of [
    [() => other.define("a.b", nothing, { undo: nothing }), /a.b has the unknown field undo; use/],
    [() => other.step("a.b", nothing, nothing), /a.b must be an object, as in \{ compensate/],
    [() => other.step("a.b", { execute: nothing, title: "a" }, { title: "b" }), /title.*remove/],
    [() => other.step("a.b", nothing, {}, { probe: nothing }), /\{ probe \}: move it into options/],
    [() => new Worker({ timeoutMs: 1 }).step("a.b", nothing, { retry: 3 }), /retry.*attemptsMax/],
    [() => other.workflow("a.b", nothing, { compensate: nothing }), /no option compensate; use/],
    [() => other.include(steps, { prefix: "a" }), /\{ prefix \}: remove it/],
    [() => new Worker({}, { concurrency: 1 }), /\{ concurrency \}/],
    [() => new Client("unix:/none", { tenant: "a" }), /\{ tenant \}: move it into options/],
    [() => new Failed("no", "never", { noEffect: true }), /no option noEffect; use details/],
    [() => new Retry("no", { afterMs: 1 }), /new Retry\(code, message, \{ afterMs \}\)/],
    [() => client.submit(job, { key: "a" }), /\{ key \}: move it into job/],
    [() => client.run(job, { key: "a" }), /run has no option key; use timeout/],
    [() => client.start(charge, {}, { runAt: "" }), /no option runAt; use.*run_at/],
    [() => client.start("shop.order", {}, { args: {} }), /no option args/],
    [() => client.wait("a", 1000), /options of wait must be an object with some of timeout/],
    [() => client.follow("a", { chunk: true }).next(), /no option chunk;/],
    [() => client.search({ limit: 1 }).next(), /no option limit/],
    [() => client.schedule("a", 1000, job, { cron: "* * * * *" }), /no option cron/],
    [() => client.sendEvent("a", 1, { data: 2 }), /no option data/],
    [() => client.cancel("a", { request_id: "b" }), /no option request_id; use.*requestId/],
    [() => client.rerun("a", { repeat_cleanups: true }), /use.*repeatCleanups/],
    [() => new Outbox(nothing, { tenants: "a" }), /no option tenants/],
    [() => outbox.publish("a.b", {}, { headers: {} }), /no option headers/],
    [() => outbox.start(charge, {}, { runAt: "" }), /no option runAt/],
    [() => kit.stub(charge, { execute: nothing, undo: nothing }), /no option undo/],
    [() => kit.run(order, {}, { now: new Date() }), /\{ now \}: remove it/],
    [() => new TaskKit(worker, { limits: { args: 1 } }), /limits has no option args/],
  ]) {
    await assert.rejects(async () => mistake(), { name: "TypeError", message }, `${mistake}`);
  }
  assert.deepEqual([other.types, notes, await client.search().next()],
    [[], [], { done: true, value: undefined }]);
}

const { client, close } = await startDaemon({ worker, steps, plugins: process.env.PLUGINS });
try {
  await checkRefused(client);
  await checkObeyed(client);
} finally {
  await close();
}
