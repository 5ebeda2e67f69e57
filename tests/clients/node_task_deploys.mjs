// Checks the settings, schemas and deploys of tasks against the daemon of node_task_test.py.

import assert from "node:assert/strict";
import { setImmediate as nextTurn } from "node:timers/promises";
import { z } from "zod";
import { Client, Refused as RequestRefused } from "../../sdk/node/lib/index.js";
import { Refused, Retry, Worker, currentCall } from "../../sdk/node/lib/worker.js";

const client = new Client();
const settled = async (submitted) => client.wait((await submitted).id, { timeout: 60_000 });
const newWorker = (options) => new Worker({ exits: false, ...options });

/** Resolves to the job once `test` is true of it. */
async function until(id, test) {
  for await (const { kind } of client.follow(id, { timeout: 60_000 })) {
    const job = await client.job(id);
    if (test(job)) return job;
    assert.notEqual(kind, "settled", JSON.stringify(job));
  }
}

async function settingsAndCalls() {
  const worker = newWorker({ labels: ["gpu"] });
  const seen = [];
  const erase = worker.define("docs.erase", {
    queue: { per_key: { key: "args.project", concurrency: 1 } }, limit: { concurrency: 2 },
    priority: 5, runsOn: "gpu", tags: { team: "docs" }, expectedErrors: ["gone"], delay: 1,
    retry: { attemptsMax: 2, initialMs: 1 },
    async execute() {
      await nextTurn();
      const { lastAttempt, firstJob } = currentCall();
      seen.push([lastAttempt, firstJob]);
      if (lastAttempt) throw new Refused("gone");
      if (seen.length === 1) throw new Retry("busy", "", { noEffect: true });
    },
  });
  const nowhere = worker.define("docs.nowhere", { runsOn: "moon", execute() {} });
  const both = worker.workflow("docs.both", { priority: 7, async execute(flow) {
    await flow.run(nowhere, {}, { runsOn: null });
    await flow.run(nowhere, {}, { within: 200 }).then(assert.fail, () => {});
    return flow.firstJob;
  } });
  await worker.start().connected();

  const job = await settled(client.start(erase, { project: "a" }));
  assert.deepEqual([job.state, job.attention, job.priority, job.tags],
    ["failed", false, 5, { team: "docs", queue: "docs.erase" }]);
  assert.match(JSON.stringify(await client.request("GET", "/v1/limits")), /docs\.erase/);
  const resumed = await client.rerun(job.id, { failed: true });
  assert.equal((await client.wait(resumed.job)).first_id, job.id);
  assert.deepEqual(seen, [[false, job.id], [true, job.id], [false, job.id]]);
  assert.equal(currentCall(), undefined);
  const flow = await settled(client.start(both));
  assert.deepEqual([flow.priority, flow.output], [7, flow.id]);
  await client.schedule("erase", "0 3 1 1 *", erase.job({ project: "a" }));
  await client.unschedule("erase");
  await worker.stop();
}

async function correctedResume() {
  const worker = newWorker().step("docs.print", ({ text }) => {
    if (text === "tpyo") throw new Refused("typo");
  });
  const apply = (text) => client.request("POST", "/v1/definitions:apply", { documents: [{
    kind: "workflow", name: "print", steps: ["title", text].map((each, index) => (
      { id: `line${index}`, step: "docs.print", args: { text: each, id: { $ref: "/job/id" } } })),
  }] });
  await worker.start().connected();
  await apply("tpyo");
  const { id } = await client.run({ workflow: "print" });
  await apply("typo");

  const resumed = await client.rerun(id, { failed: true, latest: true });

  assert.ok((await client.wait(resumed.job)).succeeded);
  await worker.stop();
}

async function schemasOfZod() {
  const Tree = z.object({ get children() { return z.array(Tree); } });
  const Fields = z.object({ headers: z.record(z.string(), z.string()), tree: Tree,
    at: z.coerce.date(), pair: z.tuple([z.string()], z.number()), wait: z.iso.duration(),
    mail: z.email(), counts: z.looseRecord(z.string().regex(/^a/), z.number()),
  }).meta({ id: "Fields" });
  const args = { headers: { a: "b" }, tree: { children: [] }, at: new Date(0), pair: ["a", 1],
    wait: "P1D", mail: "a@example.com", counts: { a: 1, b: "" } };
  const worker = newWorker();
  const draft7 = z.toJSONSchema(Fields, { io: "input", target: "draft-7", unrepresentable: "any" });
  const tasks = [Fields, draft7].map((argsSchema, index) => worker.define(`docs.zod${index}`,
    { argsSchema, outputSchema: z.string(), execute: ({ at }) => typeof at }));
  await worker.start().connected();
  const jobs = await Promise.all(tasks.map((task) => settled(client.start(task, args))));
  assert.deepEqual(jobs.map(({ output }) => output), ["object", "string"]);

  // stepd cannot compile the pattern of a duration, so only the worker finds this.
  for (const { stepType: step } of tasks) {
    const job = { steps: [{ id: "task", step, args: { ...args, wait: "P" } }] };
    const parked = await until((await client.submit(job)).id, ({ state }) => state === "parked");
    assert.match(JSON.stringify(parked), /bad_input/);
  }
  await worker.stop();
}

async function newCodeBeforeNewWorkers() {
  const [old, next] = [{}, { site: z.string().optional() }].map((added) => {
    const worker = newWorker();
    const schema = z.object({ user: z.int().min(1), ...added });
    const tasks = [schema, z.toJSONSchema(schema)].map((argsSchema, index) =>
      worker.define(`shop.welcome${index}`, { argsSchema, execute: ({ site }) => site }));
    return { worker, tasks };
  });
  await old.worker.start().connected();
  const args = { user: 1, site: "eu" };
  const unchecked = JSON.parse(JSON.stringify(next.tasks[0].job(args)));
  await assert.rejects(client.submit(unchecked), RequestRefused);
  await assert.rejects(client.start(next.tasks[1], { user: 0 }), RequestRefused);
  const mixed = await client.submitMany([next.tasks[0].job(args), unchecked])
    .then(assert.fail, ({ results }) => results);
  assert.ok(mixed[1] instanceof RequestRefused);
  const submitted = [mixed[0], await client.submit({ ...next.tasks[1].job(args), priority: 1 }),
    ...await client.submitMany(next.tasks.map((task) => task.job(args)))];
  const ran = client.run(next.tasks[0].job(args));
  await settled(client.start(old.tasks[0], { user: 1 }));

  await next.worker.start().connected();
  for (const job of [...submitted.map(settled), ran]) assert.equal((await job).output, "eu");
  await Promise.all([old.worker.stop(), next.worker.stop()]);
}

for (const check of [settingsAndCalls, correctedResume, schemasOfZod, newCodeBeforeNewWorkers]) {
  await check();
}
