// Checks TaskKit, the settings of a task and its schemas, without a daemon.

import assert from "node:assert/strict";
import { setImmediate as nextTurn } from "node:timers/promises";
import { z } from "zod";
import { Client, KeyTaken, Outbox, currentCall } from "../../sdk/node/lib/index.js";
import { TaskKit, WorkflowKit } from "../../sdk/node/lib/testing.js";
import { Refused, Retry, Suspend, Worker } from "../../sdk/node/lib/worker.js";

const client = new Client("unix:/nonexistent/stepd.sock");
const worker = new Worker({ retry: { attemptsMax: 3 } });
const SETTINGS = { queue: { concurrency: 1 }, priority: 5, runsOn: "gpu", tags: { team: "docs" },
  expectedErrors: ["blank"], delay: 2000 };
const thumbnail = worker.define("docs.thumbnail",
  { ...SETTINGS, execute: ({ id }) => `${id}.png` });
const index = worker.define("docs.index", async ({ id }, call) => {
  await nextTurn();
  currentCall().submit(thumbnail.job({ id }));
  call.publish("docs.indexed", { id });
  call.stream(id);
  if (id < 0) throw new Refused("negative");
  return client.start(thumbnail, { id: id + 100 }).then(() => id);
});
const page = worker.define("docs.page", async (_, call) => {
  const next = (call.checkpoint ?? 0) + 1;
  await call.save(next, { jobs: { [next]: index.job({ id: next }), 0: index.job({ id: 0 }) } });
  if (next < 2) throw new Suspend();
});
const all = worker.workflow("docs.all", async (flow, { id }) => flow.run(index, { id }));
const idsIn = (jobs) => jobs.map(({ args }) => args.id);

const checks = {
  async "a task is called, and what it enqueues is seen and run"(kit) {
    assert.equal(await kit.run(index, { id: 7 }), 7);
    assert.equal(currentCall(), undefined);
    const [first] = await kit.enqueued();
    assert.deepEqual([first.stepType, first.priority, first.delay],
      ["docs.thumbnail", 5, "2000ms"]);
    assert.deepEqual(await kit.messages(), [{ type: "docs.indexed", body: { id: 7 } }]);
    await client.submitMany([all.job({ id: 1 }), { steps: [{ id: "a", step: "mail.send" }] }]);
    const ran = await kit.runEnqueued();
    assert.deepEqual(ran.map(({ output }) => output), ["107.png", "7.png", 1, "101.png", "1.png"]);
    assert.deepEqual((await kit.enqueued()).map(({ stepType }) => stepType), ["mail.send"]);
    assert.deepEqual(kit.chunks, [7, 1]);
  },

  async "a failed call enqueues nothing, and a saved name only once"(kit) {
    await assert.rejects(kit.run(index, { id: -1 }), Refused);
    await kit.run(page);
    assert.deepEqual([idsIn(await kit.enqueued()), kit.checkpoints], [[0, 1, 2], [1, 2]]);
  },

  async "a client keeps its keys, runs inline, and reaches no daemon"(kit) {
    const { id } = await client.start(index, { id: 1 }, { key: "k" });
    assert.equal((await client.start(index, { id: 1 }, { key: "k" })).id, id);
    await assert.rejects(client.start(index, { id: 2 }, { key: "k" }), KeyTaken);
    assert.equal((await client.run(thumbnail.job({ id: 3 }))).output, "3.png");
    await assert.rejects(client.wait(id), { code: "needs_daemon" });
    assert.deepEqual(idsIn(await kit.enqueued()), [1]);
  },

  async "a test chooses the attempt, and WorkflowKit makes them all"(kit) {
    const flaky = worker.define("docs.flaky", (_, { attempt, lastAttempt }) => {
      if (!lastAttempt) throw new Retry("busy");
      return attempt;
    });
    await assert.rejects(kit.run(flaky), Retry);
    assert.equal(await kit.run(flaky, {}, { lastAttempt: true }), 1);
    assert.equal((await new WorkflowKit(worker).run(flaky)).output, 3);
  },

  "a submit overrides each setting"() {
    const fieldsOf = (options) => ({ ...thumbnail.job({}, options), name: 0, steps: 0 });
    const none = { queue: null, priority: null, tags: null, expected_errors: null, delay: null };
    assert.deepEqual(fieldsOf({ priority: 0, queue: undefined, run_at: "2040-01-01T00:00:00Z" }), {
      name: 0, steps: 0, queue: "docs.thumbnail", priority: 0, runs_on: "gpu",
      tags: { team: "docs" }, expected_errors: ["blank"], run_at: "2040-01-01T00:00:00Z" });
    assert.deepEqual(fieldsOf({ ...none, runs_on: null }),
      { name: 0, steps: 0, runs_on: null, ...none });
  },

  "the methods of a step's class are no settings"() {
    const definition = new class { execute() {} delay() {} limit() {} }();
    for (const owner of [worker, new Worker()]) {
      assert.equal(owner.define("docs.class", definition).job().delay, undefined);
    }
  },

  async "new settings leave the digests of a running function alone"() {
    const [before, after] = [{}, SETTINGS].map((settings) => {
      const build = new Worker();
      const task = build.define("docs.task", { ...settings, execute() {} });
      return { kit: new WorkflowKit(build), flow: build.workflow("docs.flow", async (flow) => {
        await flow.run(task, { id: 1 });
        await flow.submit(task.job({ id: 2 }));
      }) };
    });
    await after.kit.replay((await before.kit.run(before.flow)).history);
    assert.equal((await after.kit.run(after.flow)).submitted[0].priority, 5);
  },

  async "zod parses the arguments, but the result of toJSONSchema stays plain"(kit) {
    let count = 0;
    const argsSchema = z.object({ at: z.coerce.date(), n: z.int().default(() => ++count) });
    const execute = ({ at, n }) => [at.getUTCFullYear(), n];
    const task = worker.define("docs.dated", { argsSchema, execute });
    const flow = worker.workflow("docs.flow", { argsSchema, execute: (_, args) => execute(args) });
    const at = new Date(0);
    assert.notDeepEqual(await kit.run(task, { at }), await kit.run(task, { at }));
    assert.deepEqual(await kit.run(flow, { at, n: 1 }), [1970, 1]);
    assert.throws(() => task.job({ at: "soon" }), /args\.at: Invalid input/);
    assert.throws(() => task.job({ at, extra: 1 }), /args\.extra is unknown/);

    const plain = worker.define("docs.plain", { execute: (args) => args,
      argsSchema: z.toJSONSchema(argsSchema, { io: "input", unrepresentable: "any" }) });
    assert.deepEqual(await kit.run(plain, { at, n: 1, extra: 1 }),
      { at: at.toJSON(), n: 1, extra: 1 });
  },

  async "an outbox and a step refuse what stepd would no longer check"(kit) {
    const pay = worker.define("docs.pay",
      { argsSchema: { properties: { cents: { minimum: 1 } } }, execute() {} });
    const payer = worker.define("docs.payer", (args, call) => call.submit(pay.job(args)));
    await assert.rejects(new Outbox(() => 1).start(pay, { cents: 0 }), /does not meet its minimum/);
    await assert.rejects(kit.run(payer, { cents: 0 }), /does not meet its minimum/);
  },
};

async function rollsBack(kit) {
  const { default: pg } = await import("pg");
  const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL });
  const connection = await pool.connect();
  for (const [id, end] of [[1, "ROLLBACK"], [2, "COMMIT"]]) {
    await connection.query("BEGIN");
    await new Outbox(connection).start(thumbnail, { id });
    await connection.query(end);
  }
  assert.deepEqual(idsIn(await kit.enqueued()), [2]);
  await assert.rejects(client.transaction(pool, "shop", thumbnail.job({ id: 3 }), assert.fail));
  await client.transaction(pool, "shop", thumbnail.job({ id: 4 }), () => {});
  assert.deepEqual(idsIn(await kit.runEnqueued()), [2, 4]);
  connection.release();
  await pool.end();
}

for (const [name, check] of Object.entries({ ...checks, rollsBack })) {
  console.log(name);
  const kit = new TaskKit(worker);
  await check(kit);
  kit.close();
}
