// Checks the task API of Node.js against the daemon of tasks_test.py.

import assert from "node:assert/strict";
import { Client } from "../../sdk/node/lib/index.js";
import { Steps } from "../../sdk/node/lib/steps.js";
import { WorkflowKit } from "../../sdk/node/lib/testing.js";
import { Retry, Worker } from "../../sdk/node/lib/worker.js";

const DATA = { schema: { $ref: "#/address" }, name: { $secret: "bank" }, sum: { $cel: "1 + 1" } };
const client = new Client();
const worker = new Worker({ retry: { attemptsMax: 2, initialMs: 1 }, timeoutMs: 500_000 });
const settled = async (submitted) => client.wait((await submitted).id, { timeout: 60_000 });

const echo = worker.define("docs.echo", (args) => args);
const trace = worker.define("docs.trace", (_, call) => call.traceparent);
function execute({ failures = 0 }, call) {
  call.submit(trace.job());
  if (call.attempt <= failures) throw new Retry("busy");
  return String(call.timeLeftMs);
}
const included = new Steps();
const index = worker.define("docs.index", execute);
const short = included.define("docs.short", execute);
const long = included.define("docs.long", { execute, heartbeatMs: 1e6, retry: { attemptsMax: 3 } });
const indexAll = worker.workflow("docs.all", async (flow, args) => {
  await flow.run(index, args);
  await flow.submit(echo.job());
});

async function start() {
  for (const args of [{ ...DATA, library: 7 }, { ...DATA.schema, library: 7 }]) {
    const job = await settled(client.start(echo, args, { queue: "syncs" }));
    assert.deepEqual([job.name, job.output], ["docs.echo", args]);
  }
}

async function defaults() {
  assert.equal((await settled(client.start(short))).output, "500000");
  assert.equal((await settled(client.start(long, { failures: 2 }))).output, "Infinity");
  const failed = await settled(client.start(index, { failures: 2 }));
  assert.deepEqual([failed.state, failed.submitted], ["failed", undefined]);
  assert.throws(() => new Worker({ retry: { attempts: 3 } }), /no option attempts;/);
}

async function submitFromStepContinuesTrace() {
  const api = Symbol.for("opentelemetry.js.api.1");
  const span = { traceId: "ab".repeat(16), spanId: "07".repeat(8), traceFlags: 1 };
  const active = () => ({ getValue: () => ({ spanContext: () => span }) });
  globalThis[api] = { context: { active } };
  const { id } = await settled(client.start(index, { failures: 1 }));
  delete globalThis[api];
  const { submitted } = await client.job(id);
  assert.equal(submitted.length, 1);
  assert.match((await settled(submitted[0])).output, /^00-(ab){16}-/);
}

async function functionsAndKit() {
  assert.ok((await settled(client.start(indexAll, { failures: 1 }))).succeeded);
  const { submitted } = await new WorkflowKit(worker).run(indexAll, { failures: 1 });
  assert.deepEqual(submitted, [trace.job(), echo.job()]);
}

async function submitMany() {
  const later = (fields) => echo.job({}, { delay: "1h", ...fields });
  const kinds = (submits) => submits.then(assert.fail,
    ({ results }) => results.map((each) => each.constructor.name).join(" "));
  const keys = Array.from({ length: 1001 }, (_, n) => `many-${n}`);
  const answers = await client.submitMany(keys.map((key) => later({ key })));
  assert.deepEqual(answers.map(({ key }) => key), keys);
  assert.equal((await client.job(answers.at(-1).id)).key, keys.at(-1));
  assert.deepEqual(await client.submitMany([]), []);
  const mixed = [later({ queue: "none" }), later({ key: keys[0], delay: "2h" }), later()];
  assert.equal(await kinds(client.submitMany(mixed)), "Refused KeyTaken Object");
  const small = new Client({ tenant: "small", timeout: 2000 });
  assert.equal(await kinds(small.submitMany(Array(4).fill(later()))),
    "Object Object Unreachable Unreachable");
}

async function schedule() {
  await client.schedule("nightly", 300 * 86_400_000, echo.job());
  await client.schedule("nightly", "0 3 1 1 *", echo.job(DATA), { zone: "Europe/Berlin" });
  assert.match(JSON.stringify(await client.request("GET", "/v1/schedules/nightly")), /Berlin/);
  await client.request("POST", "/v1/schedules/nightly:run", {});
  const { value: fired } = await client.search({ tags: { schedule: "nightly" } }).next();
  assert.deepEqual((await settled(fired)).output, DATA);
  await client.unschedule("nightly");
  await client.unschedule("nightly");
  assert.deepEqual((await client.request("GET", "/v1/schedules")).schedules, []);
}

async function lifespans() {
  const [own, events] = [new Worker({ exits: false }), []];
  for (const name of ["outer", "inner"]) {
    own.lifespan(async () => {
      events.push(name);
      return async () => events.push(`/${name}`);
    });
  }
  const live = own.define("docs.live", () => events.push("call"));
  own.start();
  await settled(client.start(live));
  await own.stop();
  assert.equal(events.splice(0).join(" "), "outer inner call /inner /outer");
  await own.start().stop();
  assert.equal(events.splice(0).join(" "), "outer inner /inner /outer");

  own.lifespan(() => assert.fail("no database"));
  await assert.rejects(own.start().connected(), /lifespan threw: no database/);
  assert.equal(events.join(" "), "outer inner /inner /outer");
  assert.throws(() => new Worker().lifespan(function* () {}), /returns a function/);
}

await worker.include(included).start().connected();
for (const check of [start, defaults, submitFromStepContinuesTrace, functionsAndKit, submitMany,
  schedule, lifespans]) await check();
await worker.stop();
