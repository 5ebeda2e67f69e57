// What happens to running workflow functions, on workers of the daemon at $STEPD_SERVER.
// An argument selects the tests whose names contain it.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { Client } from "../../sdk/node/lib/index.js";
import { WorkflowKit } from "../../sdk/node/lib/testing.js";
import { Failed, Refused, Retry, Worker } from "../../sdk/node/lib/worker.js";

const client = new Client();
const [said, workers] = [[], []];
const steps = new Worker();
const say = steps.define("t.say", ({ what }) => (said.push(what), what));
const bill = steps.define("t.bill", {
  execute: ({ month }) => void said.push(`bill ${month}`),
  compensate: ({ month }) => said.push(`refund ${month}`),
});
steps.step("t.job", (_, call) => call.outermostJob);
steps.step("t.lost", () => Promise.reject(new Failed("response_lost")));
steps.step("t.down", { execute: () => Promise.reject(new Retry("down")), readOnly: true });

/** Without a cache, every turn replays. */
async function deploy(name, definition, options = { workflowCache: 0 }) {
  const worker = new Worker({ exits: false, ...options }).include(steps);
  const handle = worker.workflow(name, definition);
  workers.push(worker);
  await worker.start().connected();
  return handle;
}
const stopWorkers = () => Promise.all(workers.splice(0).map((worker) => worker.stop()));
const stepctl = (...words) => execFileSync(process.env.STEPCTL, words, { encoding: "utf8" });
const settled = (id) => client.wait(id, { timeout: 60_000 });
const run = (job) => client.run(job, { timeout: 60_000 });
const value = (id, name) => client.value(id, name, { wait: 60_000 });

async function logged(id, pattern) {
  const deadline = Date.now() + 60_000;
  for (let text; !pattern.test(text = stepctl("job", "logs", id)); await sleep(200)) {
    assert.ok(Date.now() < deadline, `${pattern} is not in ${text}`);
  }
}

const tests = {
  async "an open wait gets the keys of each deploy, and keeps its deadline"() {
    const versions = ["a", ["a", "b"], ["a", "b", "c"], ["a", "b", "c"]];
    for (const [count, keys] of versions.entries()) {
      await stopWorkers();
      await deploy("t.keys", async (flow) => {
        for (const seen = []; ;) {
          const { id, key = "a" } = await flow.event(keys, "1h");
          await flow.event("approve", 1);
          flow.reply(id, (seen.push(key), seen.join("")));
        }
      }, { workflowCache: count, build: `${count}` });
      const reply = await client.call("t.keys", "one", "abca"[count], null, { wait: 60_000 });
      assert.equal(reply, "abca".slice(0, count + 1));
    }
    const { job } = await client.instance("t.keys", "one");
    const history = await client.request("GET", `/v1/jobs/${job}/history?step=keys`);
    const widened = history.workflow.history.operations.findIndex(({ name }) => /after/.test(name));
    const { args } = history.workflow.arguments.find(({ operation }) => operation === widened);
    assert.ok(Number.parseInt(args.timeout) < 3_600_000, args.timeout);
    await client.cancel(job);
  },

  async "a subscription continues in a new job, and a failure refunds only its own month"() {
    const subscription = await deploy("t.subscription", async (flow, { month }) => {
      flow.set("month/n", month);
      flow.defer(say, { what: `end ${month}` });
      await flow.run(bill, { month });
      if (!(await flow.event(`renew/${month}`)).data) {
        flow.set("why", 2n ** 60n);
        throw new Refused("gone", "left", { details: { month } });
      }
      flow.set("next", await flow.submit(subscription.job({ month: month + 1 })));
    });
    const { id } = await client.start(subscription, { month: 1 });
    assert.equal(await value(id, "month/n"), 1);
    await assert.rejects(client.value(id, "next"), { name: "NotFound", code: "value_not_set" });
    await assert.rejects(client.value(id, "next", { wait: 20 }), { name: "WaitTimeout" });
    for await (const { kind, data } of client.follow(id, { values: true, timeout: 60_000 })) {
      if (kind === "values" && data.values["month/n"] === 1) break;
    }

    await client.sendEvent("renew/1", true);
    await client.sendEvent("renew/2", false);

    const { values, error, args } = await settled((await settled(id)).values.next);
    assert.deepEqual([values, error.code, error.details, args],
      [{ "month/n": 2, why: 2n ** 60n }, "gone", { month: 2 }, { month: 2 }]);
    assert.deepEqual([1, 2].map((month) => said.filter((what) => what.endsWith(month))),
      [["bill 1", "end 1"], ["bill 2", "refund 2", "end 2"]]);
    await assert.rejects(value(id, "why"), { name: "NotFound", code: "no_such_value" });
  },

  async "timeouts, stale waits and lost errors are reported"() {
    const waits = await deploy("t.waits", async (flow) => {
      flow.run(say).then((nothing) => nothing.field);
      flow.event("approve");
      await flow.event("approved");
      flow.event("approve");
      const charge = flow.run("t.lost");
      await charge.catch(() => {});
      await flow.first(charge, flow.sleep(1));
      const { name, code } = await flow.run("t.down", {}, { within: 50 }).catch((error) => error);
      await flow.event("logged");
      return [name, code, await flow.run("t.job")];
    });
    const { id } = await client.start(waits);

    await logged(id, /background task.*TypeError/);
    for (const key of ["approve", "approved"]) await client.sendEvent(key);
    await logged(id, /wait.event#3 waits for the event .?"approve.*#1 holds one that is unread/);
    await client.sendEvent("logged");
    const { output, attention } = await settled(id);
    assert.deepEqual([output, attention], [["StepFailed", "timed_out", id], true]);
  },

  async "a replay compares large arguments in portions, and does not keep them"() {
    setFlagsFromString("--expose-gc");
    const collect = runInNewContext("gc");
    const heap = () => (collect(), process.memoryUsage().heapUsed);
    const version = (tags) => deploy("t.large", async (flow) => {
      const before = heap();
      for (let index = 0; index < 32; index++) {
        await flow.run(say, { text: "x".repeat(900_000), tags: new Set(tags) });
      }
      const growth = heap() - before;
      flow.set("blocked", true);
      await flow.event("large");
      return growth;
    }, {});
    const { id } = await client.start(await version("ab"));
    await value(id, "blocked");
    await stopWorkers();
    await version("ba");
    await client.sendEvent("large");

    const { output } = await settled(id);
    assert.ok(typeof output === "number" && output < 25e6, `the replay keeps ${output} bytes`);
  },

  async "the cache drops the oldest function beyond 128 MiB, and counts all that it holds"() {
    const [begun, jobs, text] = [[], {}, "x".repeat(900_000)];
    const large = await deploy("t.cached", async (flow, { name }) => {
      begun.push(name);
      const winner = flow.run(say);
      await winner;
      flow.defer(say, { text }); // Without this step, both functions would fit.
      // These operations lose before they are sent, so the daemon does not store them.
      await flow.first(winner, ...Array.from({ length: 74 }, () => flow.run(say, { text })));
      flow.set("blocked", true);
      await flow.event(name);
    }, {});
    for (const name of "ab") {
      jobs[name] = (await client.start(large, { name })).id;
      await value(jobs[name], "blocked");
    }
    for (const name of "ba") {
      await client.sendEvent(name);
      assert.equal((await settled(jobs[name])).state, "succeeded");
    }
    assert.deepEqual(begun, ["a", "b", "a"]);
  },

  async "a job survives a new default and a reordered set, and keeps that default"() {
    const version = (tags, fee) => deploy("t.fees", {
      argsSchema: { type: "object", properties: fee ? { fee: { default: fee } } : {} },
      async execute(flow, args) {
        for (const stage of ["one", "two"]) {
          await flow.run(say, { ...args, tags: new Set(tags) });
          flow.set(stage, true);
          await flow.event(stage);
        }
        return args.fee;
      },
    });
    const { id } = await client.start(await version("ab"));
    for (const [stage, fee] of [["one", 5], ["two", 7]]) {
      await value(id, stage);
      await stopWorkers();
      await version("ba", fee);
      await new WorkflowKit(workers[0]).replay(stepctl("job", "operations", id));
      await client.sendEvent(stage);
    }
    assert.equal((await settled(id)).output, 5);
  },

  async "a patched job stays on its branch beside an old build"() {
    const version = (build) => deploy("t.pay", async (flow) => {
      const deposit = build === "new" && flow.patched("deposit") ? 55 : 50;
      const paid = await flow.run(say, { what: deposit }, { id: "deposit" });
      return paid + await flow.run(say, { what: 100 - deposit }, { id: "rest" });
    }, { build, workflowCache: 0 });
    const [pay] = await Promise.all(["old", "new"].map(version));

    const jobs = await Promise.all(Array.from({ length: 10 }, () => run(pay.job())));

    assert.deepEqual(jobs.map(({ output }) => output), Array(10).fill(100));
  },

  async "an instance replies, also from its successor, and can be replayed"() {
    const cart = await deploy("t.cart", async (flow) => {
      const added = await flow.event(`add/${flow.instance}`);
      flow.reply(added, [flow.job, added.data]);
      await flow.event("close");
    });
    const reply = ({ id }) => client.reply(id, { wait: 60_000 });
    const first = await client.send(cart, "ada", "add/ada", 1);
    assert.deepEqual(await reply(first), [first.job, 1]);
    await new WorkflowKit(workers[0]).replay(stepctl("job", "operations", first.job));

    const second = await client.send(cart, "ada", "add/ada", 2);
    await client.send(cart, "ada", "close");

    const [job, data] = await reply(second);
    assert.deepEqual([second.job, data], [first.job, 2]);
    assert.notEqual(job, first.job);
    assert.equal((await client.instance(cart, "ada")).job, job);
    await assert.rejects(client.send({}, "ada", "close"), { code: "not_a_workflow" });
  },

  async "a rerun keeps the results and draws before its operation"() {
    let isBroken = true;
    steps.step("t.flaky", () => (isBroken ? Promise.reject(new Refused("broken")) : null));
    const agent = await deploy("t.agent", async (flow) => {
      const plan = `${flow.uuid()} ${flow.job}`;
      await flow.run(say, { what: plan });
      await flow.run("t.flaky");
      return [plan, flow.job];
    });
    const failed = await run(agent.job());
    isBroken = false;

    const { job } = await client.rerun(failed.id, { from: "agent[1]" });

    assert.deepEqual((await settled(job)).output, [...said, failed.id]);
  },
};

for (const [name, test] of Object.entries(tests)) {
  if (!name.includes(process.argv[2] ?? "")) continue;
  console.log(name);
  said.length = 0;
  await test();
  await stopWorkers();
}
