// A worker that states no attempts or limits. With `check`, it checks the client and the kits.
import assert from "node:assert/strict";
import { Client } from "stepd";
import { TaskKit, WorkflowKit } from "stepd/testing";
import { Retry, Worker } from "stepd/worker";

const MIB = 1 << 20;
export const worker = new Worker();

const pay = worker.define("shop.pay", {
  execute(_, call) {
    throw new Retry("down", `attempt ${call.attempt}`);
  },
  compensate() {},
});
const repeat = worker.define("shop.repeat", {
  outageMs: 10_000,
  execute: ({ text, times }) => text.repeat(times),
});
const order = worker.workflow("shop.order", (flow) => flow.run(pay, {}));
worker.workflow("shop.relay", (flow) => flow.run("demo.flaky", { failures: 99 },
  { retry: { initialMs: 1 }, compensate: { step: "demo.noop" } }));
const grow = worker.workflow("shop.grow", async (flow, { sent = 0, times = 0, returned = 0 }) => {
  await flow.run(repeat, { text: "x".repeat(sent), times });
  return "x".repeat(returned);
});

async function checkKits() {
  const kit = new WorkflowKit(worker);
  assert.match((await kit.run(order)).error.message, /attempt 20/);
  for (const [sizes, setting] of [[{ sent: MIB }, "args_bytes_max"],
    [{ sent: 1, times: MIB }, "output_bytes_max"], [{ returned: MIB }, "output_bytes_max"]]) {
    const tight = new WorkflowKit(worker, { limits: { [setting]: MIB } });
    await assert.rejects(tight.run(grow, sizes), new RegExp(`${setting}.*job.files`));
    assert.ok((await kit.run(grow, sizes)).succeeded);
  }
  const tasks = new TaskKit(worker, { limits: { args_bytes_max: MIB } });
  const large = { text: "x".repeat(MIB), times: 0 };
  await assert.rejects(tasks.run(repeat, large), /args_bytes_max/);
  await assert.rejects(new Client().start(repeat, large), /args_bytes_max/);
  tasks.close();
  for (const Kind of [Worker, Client]) {
    assert.ok(new Kind({ defaults: "1.4" }));
    for (const defaults of [1.4, "1.5"]) assert.throws(() => new Kind({ defaults }), /remove it/);
  }
}

async function checkClient() {
  const client = new Client();
  const job = await client.run(grow.job({}));
  await client.wait((await client.undo(job.id)).job);
  async function names(filter) {
    const found = [];
    for await (const { name } of client.search({ since: job.created_at, ...filter })) {
      found.push(name);
    }
    return found;
  }
  assert.deepEqual(await names({}), ["shop.grow"]);
  assert.notDeepEqual(await names({ body: true }), []);
  assert.notDeepEqual(await names({ successfulUndo: true }), []);
  const [many] = await client.submitMany([grow.job({})]);
  for (const { key } of [job, many]) assert.match(key, /^auto~[0-9a-f]{32}$/);
  await client.schedule("yearly", "0 0 1 1 *", order.job());
  client.close();
}

if (process.argv[2] === "check") await checkKits().then(checkClient);
