// Workflow functions in the test kit, which drives the worker's own replay code.

import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { Outbox } from "../../sdk/node/lib/index.js";
import { Steps } from "../../sdk/node/lib/steps.js";
import { WorkflowKit } from "../../sdk/node/lib/testing.js";
import {
  EffectUnknown, Failed, Refused, Retry, StepFailed, StepInDoubt, Worker,
} from "../../sdk/node/lib/worker.js";
import { parseCall, parseWithoutData } from "../../sdk/node/lib/worker/call_line.js";
import { Execution } from "../../sdk/node/lib/workflow/execution.js";
import { isolated } from "../../sdk/node/lib/workflow/isolation.js";

const shop = new Worker();
const effects = new Set();
const saga = (name) => shop.define(`shop.${name}`, {
  execute: () => (effects.add(name), name),
  compensate: (_, call) => assert.ok(call.output === name && effects.delete(name)),
});
const [reserve, charge, ship] = ["reserve", "charge", "ship"].map(saga);
const echo = shop.define("shop.echo", (args) => args);
const throwing = (error) => () => Promise.reject(error);
const refuse = shop.define("shop.refuse",
  throwing(new Refused("no", "never", { details: { a: 1 } })));
const functionOf = (body) => new Worker().workflow("shop.it", body);
function kitOf({ stubs = {}, delays = {}, ...options } = {}) {
  const kit = new WorkflowKit(shop, options).event("approve/42", true, { after: "2h" });
  for (const [type, stub] of Object.entries(stubs)) kit.stub(type, stub);
  for (const [name, duration] of Object.entries(delays)) kit.takes(name, duration);
  return kit;
}
const run = (body, options) => kitOf(options).run(functionOf(body));
function replayOf(body, history) {
  const worker = new Worker();
  worker.workflow("shop.it", body);
  return new WorkflowKit(worker).replay(history);
}
const states = ({ operations }) => operations.map(({ state }) => state);

const order = shop.workflow("shop.order", async (flow, { order }) => {
  await flow.run(reserve, { order });
  try {
    await flow.run(charge, { order });
  } catch (error) {
    if (!(error instanceof StepFailed) || error.code !== "declined") throw error;
    await flow.run("mail.send", { to: "ann", subject: "Invoice" });
  }
  if (!await flow.event(`approve/${order}`, { timeout: "1d" })) throw new Refused("not_approved");
  return flow.run(ship, { order });
});

const tests = {
  async "an order runs forward, catches a failure, and rolls back after a timeout"() {
    const done = await kitOf().run(order, { order: 42 });
    assert.deepEqual([done.succeeded, done.output, done.elapsedMs], [true, "ship", 7_200_000]);

    const stubs = { "shop.charge": throwing(new Refused("declined")), "mail.send": () => {} };
    const invoiced = await kitOf({ stubs }).run(order, { order: 42 });
    assert.deepEqual(invoiced.operations.map(({ name }) => name),
      ["shop.reserve#1", "shop.charge#1", "mail.send#1", "wait.event#1", "shop.ship#1"]);

    const late = await kitOf().run(order, { order: 7 });
    assert.deepEqual([late.succeeded, late.error.code, late.elapsedMs, late.compensated],
      [false, "not_approved", 86_400_000, ["shop.charge#1", "shop.reserve#1"]]);
  },

  async "every operation fails in turn, also in a sub-workflow"() {
    const outer = functionOf((flow) => flow.workflow(order, { order: 42 }));
    const found = [];
    for await (const { injected, compensated } of kitOf().failEach(outer)) {
      assert.deepEqual([...effects], []);
      found.push([injected, compensated.length]);
    }
    assert.deepEqual(found, [["shop.order#1", 0], ["shop.order#1/shop.reserve#1", 0],
      ["shop.order#1/shop.charge#1", 1], ["shop.order#1/wait.event#1", 2],
      ["shop.order#1/shop.ship#1", 2]]);
  },

  async "parallel branches follow the settling order, and so does their rollback"() {
    const seen = [];
    const { compensated } = await run(async (flow) => {
      const winner = await Promise.race([flow.run(reserve), flow.run(charge)]);
      await Promise.all([3, 1, 2].map(async (hours) => {
        await flow.sleep(`${hours}h`);
        for (let hop = 0; hop < 50 * hours; hop++) await null;
        await flow.run(echo, { hours, winner });
      }));
      throw new Failed("enough");
    }, { delays: { "shop.reserve": 5 }, stubs: { "shop.echo": (args) => void seen.push(args) } });
    assert.deepEqual(seen, [1, 2, 3].map((hours) => ({ hours, winner: "charge" })));
    assert.deepEqual(compensated, ["shop.reserve#1", "shop.charge#1"]);
  },

  async "first takes the first success, and cancels or undoes the others"() {
    const raced = await run((flow) => flow.first(
      flow.run(refuse), flow.sleep("1h"), flow.run(reserve), flow.run(charge), flow.event("x")));
    assert.deepEqual(raced.output, { index: 2, value: "reserve" });
    assert.deepEqual(states(raced), ["failed", "cancelled", "succeeded", "undone", "cancelled"]);
    assert.deepEqual([...effects], ["reserve"]);

    const settled = await run(async (flow) => {
      const both = [flow.run(reserve), flow.run(charge)];
      await flow.sleep("1h");
      return (await flow.first(...both, flow.run(ship))).index;
    }, { delays: { "shop.reserve#1": 5 } });
    assert.deepEqual([settled.output, states(settled)], [1, ["undone", "succeeded", "succeeded"]]);

    const lost = await run((flow) => flow.first(flow.run(refuse), flow.run(refuse)),
      { delays: { "shop.refuse#1": 5 } });
    assert.deepEqual({ ...lost.error, message: lost.error.message }, { name: "StepFailed",
      operation: "shop.refuse#1", code: "no", message: "never", details: { a: 1 } });
  },

  async "a failure may be awaited turns later, also through other promises"() {
    const { output } = await run(async (flow) => {
      const own = async () => {
        await flow.run(echo);
        throw new Refused("own");
      };
      const late = [flow.run(refuse), flow.run(refuse).then(() => 1), own(),
        Promise.all([flow.run(refuse)]), Promise.reject(new Refused("at_once"))];
      await flow.run("shop.slow");
      return (await Promise.allSettled(late)).map(({ reason }) => reason.code);
    }, { delays: { "shop.slow": 5 }, stubs: { "shop.slow": () => sleep(1) } });
    assert.deepEqual(output, ["no", "no", "own", "no", "at_once"]);
  },

  async "a step is retried, and is in doubt unless it has a compensation"() {
    const stubs = { "shop.lost": throwing(new EffectUnknown("lost")),
      "shop.flaky": (_, call) => (call.attempt < 3 ? Promise.reject(new Retry("busy")) : 3) };
    const { output, compensated } = await run(async (flow) => [
      await flow.run("shop.flaky"),
      await flow.run("shop.flaky", {}, { retry: { attemptsMax: 2 } }).catch(({ code }) => code),
      await flow.run("shop.lost", {}, { retry: { attemptsMax: 5 } }).catch((error) =>
        error instanceof StepInDoubt && !(error instanceof StepFailed)),
      await flow.run("shop.lost", {}, { compensate: { step: echo } }).catch(({ name }) => name),
    ], { stubs });
    assert.deepEqual([output, compensated], [[3, "busy", true, "StepFailed"], ["shop.lost#2"]]);
  },

  async "a sub-workflow is in doubt if one of its operations was"() {
    const inner = shop.workflow("shop.gives_up", async (flow, { step }) => {
      await flow.run(step).catch(() => {});
      throw new Failed("gave_up");
    });
    const { output } = await run(async (flow) => [
      await flow.workflow(inner, { step: "shop.refuse" }).catch(({ name }) => name),
      await flow.workflow(inner, { step: "shop.lost" }).catch(({ name }) => name),
    ], { stubs: { "shop.lost": throwing(new Failed("lost")) } });
    assert.deepEqual(output, ["StepFailed", "StepInDoubt"]);
  },

  async "time, ids, secrets, messages and logs are the same in every replay"() {
    const { output, logs, messages } = await run(async (flow) => {
      flow.log.info("once");
      await flow.sleep(1500);
      await flow.publish("shop.seen", { random: flow.random() });
      const args = { "a/b": [flow.secret("key")], large: 2n ** 63n, $ref: "/args", id: 1 };
      const result = [flow.now(), flow.uuid(), flow.uuid(), await flow.run(echo, args)];
      void (async () => await flow.run(ship))();
      return result;
    }, { now: new Date(0), secrets: { key: "hush" } });
    assert.equal(output[0], "1970-01-01T00:00:01.500Z");
    assert.match(output[1], /^[\da-f]{8}-[\da-f]{4}-4[\da-f]{3}-[89ab][\da-f]{3}-[\da-f]{12}$/);
    assert.notEqual(output[1], output[2]);
    assert.deepEqual(output[3], { "a/b": ["hush"], large: 2n ** 63n, $ref: "/args", id: 1 });
    assert.ok(messages[0].body.random > 0 && messages[0].body.random < 1);
    assert.match(logs.map(({ message }) => message).join("|"), /^once\|[^|]*ship#1.*dropped/);
  },

  async "a clock or a random number is found wherever it goes"() {
    const [RealDate, random] = [Date, Math.random];
    for (const body of [
      (flow) => flow.run(echo, { day: new Date().getDay() }),
      async (flow) => (await flow.run(echo), Math.floor(Date.now() / 86_400_000)),
      (flow) => flow.run(Math.random() < 0.01 ? reserve : charge),
      (flow) => flow.run(echo, { id: randomUUID() }),
      () => Math.floor(performance.now() / 3_600_000),
    ]) await assert.rejects(run(body), /shop.it is not deterministic.*flow.now/);
    assert.ok(Date === RealDate && Math.random === random);
    assert.ok((await run((flow) => flow.run(echo, { at: Date.now() }, { id: "x" }).then(() => 1))));
  },

  async "changed code fits a history, or the error names both operations"() {
    const steps = (...list) => async (flow) => {
      for (const step of list) await (typeof step === "function" ? step(flow) : flow.run(step));
    };
    const named = (step, args) => (flow) => flow.run(step, args, { id: "pay" });
    const fields = (args) => (flow) => flow.run(echo, args);
    const old = [reserve, named(charge, { a: 1 }), fields({ a: 1, b: 2 })];
    const history = JSON.stringify((await run(steps(...old))).history);
    const replay = (...list) => replayOf(steps(...list), history);
    const decisions = [];
    const patch = (name) => (flow) => decisions.push(flow.patched(name));

    await replay(patch("a"), reserve, named(charge, { a: 2 }), fields({ b: 2, a: 1 }), patch("a"),
      patch("b"), ship);
    assert.deepEqual(decisions, [false, false, true]);
    for (const [list, message] of [
      [[ship], /starts shop.ship#1, where the history has shop.reserve#1/],
      [[reserve], /returns, where the history has pay/],
      [[reserve, named(ship)], /pay with another step type/],
      [[reserve, old[1], fields({ a: 2 })], /shop.echo#1 with other arguments/],
      [[old[1], reserve], /waits for pay, where the history has shop.reserve#1/],
      [[reserve, () => Promise.reject(new Refused("no"))], /fails, where the history has pay/],
    ]) await assert.rejects(replay(...list), { name: "WorkflowChanged", message });

    const pair = (flow) => [flow.run(echo), flow.sleep("1h")];
    const raced = await run((flow) => flow.first(...pair(flow)));
    await assert.rejects(replayOf((flow) => Promise.all(pair(flow)), raced.history),
      /history discards wait.sleep#1/);
  },

  async "bad input is a bug, even if the function catches it"() {
    const loop = {};
    loop.loop = loop;
    const twice = async (flow, timer = flow.sleep("1h")) => {
      await flow.first(flow.run(echo), timer);
      await flow.first(flow.run(echo), timer);
    };
    for (const [body, message] of [
      [() => sleep(1), /blocked, but has no open operation.*flow.sleep/],
      [(flow) => flow.run(echo, { to: flow.run(echo) }), /echo#2: args.to is a promise: await/],
      [(flow) => flow.run(echo, { list: [NaN] }), /args.list.0 is NaN/],
      [(flow) => flow.run(echo, { call() {} }), /args.call is a function/],
      [(flow) => flow.run(echo, loop), /contains itself/],
      [(flow) => flow.run(echo, [1]), /args is not an object/],
      [(flow) => flow.run(shop), /not a step or a workflow.*worker.define/],
      [(flow) => flow.run(echo, {}, { timeOut: 1 }), /shop.echo.*no option timeOut/],
      [(flow) => flow.run(echo, {}, { compensate: echo }), /compensate as \{ step, args \}/],
      [(flow) => [1, 2].map(() => flow.sleep(1, { id: "x" })), /two operations have the id "x"/],
      [(flow) => flow.sleep(1, { id: "a#1" }), /must have no #/],
      [(flow) => flow.sleep("soon"), /wait.sleep.*soon is not a duration/],
      [(flow) => flow.event(42), /the key must be a string/],
      [(flow) => flow.workflow("a", { key: flow.secret("key") }), /args.key is a secret/],
      [(flow) => flow.first(flow.run(echo).then(() => 1)), /flow.first takes/],
      [(flow) => flow.sleepUntil("2027-01-01T09:00:00"), /is not a time.*zone/],
      [(flow) => flow.set("a", { b: NaN }), /flow.set\("a"\): value.b is NaN/],
      [(flow) => flow.set("a", "x".repeat(65_535)), /flow.set\("a"\).*store it elsewhere/],
      [(flow) => [..."abcde"].map((name) => flow.set(name, "x".repeat(60_000))), /reuse names/],
      [(flow) => flow.defer(echo, {}, { within: 1 }), /flow.defer.*no option within/],
      [(flow) => flow.submit(order), /this is not a job/],
      [(flow) => void (async () => await flow.submit(order.job()))(), /await flow.submit/],
      [twice, /has discarded wait.sleep#1/],
      [(flow) => ({ late: flow.run(echo) }), /output.late is a promise/],
    ]) {
      const swallowing = (flow) => Promise.resolve(flow).then(body).catch(() => {});
      await assert.rejects(run(swallowing), { name: "WorkflowBug", message });
    }
    await assert.rejects(run((flow) => `Bearer ${flow.secret("key")}`), /whole value/);
    await assert.rejects(run((flow) => flow.run("mail.send")), /call kit.stub\("mail.send"/);
    await assert.rejects(run((flow) => flow.event("x")), /waits forever for the event "x"/);
    await assert.rejects(kitOf().replay("{}"), /this is not a history/);
    assert.throws(() => new Steps().include(shop), /step server cannot serve.*shop.order/);
    assert.throws(() => shop.workflow("a.b", { execute() {}, compensate() {} }), /no option comp/);
  },

  async "a function that continues between turns fails its next turn"() {
    let release;
    const outside = new Promise((resolve) => (release = resolve));
    const body = async (flow) => {
      flow.sleep("1h");
      await outside;
      await flow.run(ship);
    };
    const delays = { "shop.release": 1 };
    await assert.rejects(run((flow) => Promise.all([body(flow), flow.run("shop.release")]),
      { delays, stubs: { "shop.release": () => release() } }), /flow.run was called between two/);
  },

  async "a thousand operations are open at most, however the results are divided"() {
    const wide = (flow) => Promise.all(Array.from({ length: 2500 }, () => flow.run(echo)));
    const execution = new Execution(wide, {}, { idempotencyKey: "key" });
    const take = (from, length) => isolated(execution.take({ started_at_ms: 0, operations: 0,
      results: Array.from({ length }, (_, n) => ({ operation: from + n, state: "succeeded" })) }, {}));
    const turns = [await take(0, 0), await take(0, 1), await take(1, 999), await take(1000, 1000)];
    assert.deepEqual(turns.map(({ start }) => [start.length, start[0].name]), [[1000, "shop.echo#1"],
      [1, "shop.echo#1001"], [999, "shop.echo#1002"], [500, "shop.echo#2001"]]);
    assert.equal((await take(2000, 500)).output.length, 2500);
  },

  async "large operations start in portions, also if a replay comes between them"() {
    const text = "x".repeat(900_000);
    const wide = (flow) => Promise.all(Array.from({ length: 12 }, () => flow.run(echo, { text })));
    const [cached, fresh] = [1, 2].map(() => new Execution(wide, {}, {}));
    const { start } = await isolated(cached.take({ operations: 0 }, {}));
    assert.deepEqual([start.length, cached.takeFields()], [9, ',"unread":[],"more":true']);
    for (const execution of [cached, fresh]) {
      const rest = await isolated(execution.take({ operations: 9, more: true,
        history: { operations: start, results: [] } }, {}));
      assert.deepEqual([rest.start.map(({ number }) => number), execution.takeFields()],
        [[9, 10, 11], ',"unread":[]']);
    }
  },

  async "within ends the retries of a step, and tells doubt from failure"() {
    const stubs = { "shop.lost": throwing(new Retry("lost")), "shop.ship": throwing(new Retry("x")),
      "shop.down": throwing(new Retry("down", "", { noEffect: true })) };
    const { output, elapsedMs, compensated } = await run((flow) => Promise.all(
      ["shop.lost", "shop.down", "shop.ship"].map((type) => flow.run(type, {}, { within: "10s" })
        .catch(({ name, code }) => `${name} ${code}`))), { stubs });
    assert.deepEqual([output, elapsedMs, compensated], [["StepInDoubt timed_out",
      "StepFailed timed_out", "StepFailed timed_out"], 10_000, ["shop.ship#1"]]);

    await assert.rejects(run((flow) => flow.run("shop.down"), { stubs }), /stepd would go on/);
    const timed = (type) => run((flow) => flow.first(flow.run(type), flow.sleep("5s")), { stubs });
    assert.match((await timed("shop.lost")).warnings.join(), /shop.lost#1.*within/);
    assert.deepEqual((await timed("shop.ship")).warnings, []);
  },

  async "values, submitted jobs and deferred steps outlast a rollback"() {
    const seen = [];
    const notify = functionOf(async (flow) => {
      await flow.sleepUntil("1970-01-01T02:00+01:00");
      await flow.run("shop.note", { what: "notified" });
    });
    const body = new Worker().workflow("shop.outer", async (flow) => {
      flow.defer(notify);
      flow.defer("shop.note", { what: "released" });
      await flow.run(reserve);
      flow.set("next", typeof await flow.submit(order.job({ order: 1 })));
      throw new Refused("no");
    });
    const stubs = { "shop.note": ({ what }) => void seen.push(`${what} ${effects.size}`) };
    const { values, submitted, elapsedMs } = await kitOf({ stubs, now: new Date(0) }).run(body);
    assert.deepEqual([values, submitted, seen, elapsedMs],
      [{ next: "string" }, [order.job({ order: 1 })], ["released 0", "notified 0"], 3_600_000]);
  },

  async "a later defer does not take the place of one that a deploy has removed"() {
    const version = (hasFirst) => async (flow) => {
      if (hasFirst) flow.defer(echo, { what: "removed" });
      await flow.sleep("1s");
      flow.defer(echo, { what: "later" });
    };
    const { history } = await run(version(true));
    const deferredBy = async (body) => {
      const execution = new Execution(body, {}, {});
      await isolated(execution.take(history.workflow, {}));
      const answer = JSON.parse(`{${execution.attachments.take().slice(1)}}`);
      return [answer.defer.map(({ args }) => args.what), answer.deferred_before];
    };
    assert.deepEqual(await deferredBy(version(true)), [["removed", "later"], 1]);
    assert.deepEqual(await deferredBy(version(false)), [["later"], 0]);
  },

  async "each run of each kit has its own idempotency keys"() {
    const keys = new Set();
    const stubs = { "shop.pay": (_, call) => void keys.add(call.idempotencyKey) };
    const payout = functionOf((flow) => flow.run("shop.pay"));
    const kit = kitOf({ stubs });
    for (const each of [kit, kit, kitOf({ stubs })]) await each.run(payout);
    assert.equal(keys.size, 3);
  },

  async "failEach fails an operation whose id differs in each run"() {
    const named = functionOf((flow) => flow.run(echo, {}, { id: flow.uuid() }));
    const failures = [];
    for await (const { injected, operations: [only] } of kitOf().failEach(named)) {
      failures.push([only.state, only.name === injected, only.name.includes("#")]);
    }
    assert.deepEqual(failures, [["failed", true, false]]);
  },

  async "failEach leaves out a run that only waits because its timer has failed"() {
    const raced = functionOf((flow) => flow.first(flow.event("never"), flow.sleep("1h")));
    for await (const { injected } of kitOf().failEach(raced)) assert.equal(injected, "wait.event#1");
  },

  async "an exception in a background task fails the test, unless something handles it"() {
    const withTask = (use) => run(async (flow) => {
      const task = (async () => (await flow.run(echo), await null, await { then: (go) => go() }).x)();
      await flow.sleep("1h");
      await Promise.resolve().then(() => use(task)).catch(() => {});
    });
    for (const use of [() => {}, (task) => void task.then(() => 1)]) {
      await assert.rejects(withTask(use), /background task of shop.it.*TypeError/);
    }
    for (const use of [(task) => task, async (task) => await task, (task) => task.finally(() => {}),
      ...["all", "any", "race", "allSettled"].map((name) => (task) => Promise[name]([1, task])),
      async (task) => {
        for await (const each of [task]) assert.fail(each);
      }]) await withTask(use);
    const { error } = await run((flow) => (flow.run(refuse), flow.sleep(1)));
    assert.equal(error.operation, "shop.refuse#1");
  },

  async "the kit asks for an id where a restore would change a key"() {
    const warningsOf = async (argsOf, hasId) => (await run((flow) => Promise.all(["a", "b"].map(
      async (payee) => {
        await flow.run(echo, { payee });
        await flow.run(charge, { payee, ...argsOf(flow) }, hasId ? { id: payee } : {});
      })))).warnings.join();
    for (const argsOf of [(flow) => ({ at: flow.now() }), (flow) => ({ id: flow.uuid() })]) {
      assert.match(await warningsOf(argsOf), /shop.charge#.*give it an id/);
      assert.equal(await warningsOf(argsOf, true), "");
    }
    assert.equal(await warningsOf(() => ({})), "");
  },

  async "a replay allows reordered sets and new defaults, but no other arguments or draws"() {
    const newer = new Worker().define("shop.echo",
      { execute() {}, argsSchema: { properties: { fee: { default: 5 } } } });
    const version = (step, args, draws = 1) => (flow) => {
      for (let count = 0; count < draws; count += 1) flow.uuid();
      return flow.run(step, { key: flow.secret("key"), tags: new Set("ab"), ...args });
    };
    const { history } = await run(version(echo));
    await replayOf(version(newer, { tags: new Set("ba"), fee: 5 }), history);
    for (const args of [{ tags: ["b", "a"] }, { tags: new Set("ac") }, { fee: 6 }, { key: "" },
      { other: null }, { key: undefined }]) {
      await assert.rejects(replayOf(version(newer, args), history), /with other arguments/);
    }
    await assert.rejects(replayOf(version(echo, {}, 2), history), /flow.uuid 2 times/);
  },

  async "an instance's first reply to an event counts, unless its turn fails"() {
    const kit = new WorkflowKit(shop, { instance: "ada" });
    for (const id of ["a", "b", "c"]) kit.event("add/ada", id, { id });
    const body = async (flow) => {
      const next = () => flow.event(`add/${flow.instance}`);
      flow.reply(await next(), null);
      const second = await next();
      for (const id of ["a", second.id, second.id]) flow.reply(id, second.data += "!");
      flow.reply(await next(), "dropped");
      throw new Refused("closed");
    };

    const { replies, history } = await kit.run(functionOf(body));

    assert.deepEqual(replies, { a: null, b: "b!!" });
    await replayOf(body, history);
    assert.equal((await run((flow) => flow.instance ?? "none")).output, "none");
  },

  async "a replay sends only its new replies"() {
    const body = async (flow) => {
      flow.reply("old", 1);
      await flow.sleep(1);
      flow.reply("new", 2);
    };
    const { workflow: turn } = (await run(body)).history;
    const execution = new Execution(body, {}, {});

    await isolated(execution.take(turn, {}));

    assert.equal(execution.takeFields(), ',"replies":{"new":2},"unread":[]');
  },

  async "a failure keeps what is committed, and its error replies"() {
    const body = async (flow) => {
      await flow.run(reserve);
      const later = flow.run(charge);
      flow.reply("paid", 1);
      flow.commit();
      await later;
      flow.reply("dropped", 2);
      flow.replyError("declined", new Refused("no_funds", "too little"));
      flow.reply("declined", 3);
      throw new Refused("closed");
    };

    const { compensated, replies, errorReplies } = await run(body);

    effects.clear();
    assert.deepEqual([compensated, replies], [["shop.charge#1"], { paid: 1 }]);
    assert.deepEqual(errorReplies, { declined: { code: "no_funds", message: "too little" } });
    await assert.rejects(run((flow) => flow.replyError("a", new Error("x"))), /code must be/);
    const inner = new Worker().workflow("shop.inner", (flow) => flow.commit());
    await assert.rejects(run((flow) => flow.workflow(inner)), /outermost function/);
  },

  async "an instance continues once it should"() {
    const counter = functionOf(async (flow, { count }) => {
      for (; !flow.shouldContinue; count += 1) await flow.sleep("1d");
      await flow.sleep(1); // A replay has to see the flag turn at the same place.
      await flow.continueAsNew({ count });
      throw new Error("it goes on");
    });
    const runWith = (options) =>
      new WorkflowKit(shop, { continueAfter: 3, ...options }).run(counter, { count: 10 });

    const { continued, output } = await runWith({ instance: "ada" });

    assert.deepEqual([continued, output], [{ count: 13 }, undefined]);
    await assert.rejects(runWith({}), /only an instance/);
  },

  async "a bad reply is a bug"() {
    for (const [body, message] of [[(flow) => flow.reply(undefined, 1), /not an event/],
      [(flow) => flow.reply("a", "x".repeat(1 << 20)), /limit is 1048576/],
      [(flow) => Array.from({ length: 1001 }, (_, id) => flow.reply(`${id}`, 1)), /1000 replies/]]) {
      await assert.rejects(run(body), { name: "WorkflowBug", message });
    }
  },

  async "an outbox takes the job of a function"() {
    const statements = [];
    await new Outbox((sql) => statements.push(sql) && 1).start(order, { order: 42 });
    const content = statements[0].match(/'(eyJ[^']*)'/)[1];
    assert.deepEqual(JSON.parse(atob(content)), order.job({ order: 42 }));
  },

  async "concurrent turns keep their own asynchronous context"() {
    const storage = new AsyncLocalStorage();
    const turnOf = (name) => storage.run(name, () => isolated(function* () {
      yield;
      return storage.getStore();
    }()));
    assert.deepEqual(await Promise.all(["a", "b"].map(turnOf)), ["a", "b"]);
  },

  async "an extra argument of an operation is a bug, unless the history has that operation"() {
    const version = (...extra) => (flow) => flow.event("approve/42", "3h", ...extra);
    const { history } = await run(version());
    await replayOf(version({ id: "approval" }), history);
    await assert.rejects(run(version({ id: "approval" })),
      { name: "WorkflowBug", message: /flow.event.*got \{ id \}: move it into options/ });
  },

  "a call's line keeps its unsafe integers, and a long turn stays a turn for the link"() {
    const line = (args, more = "") => `{"type":"call","call":7,"args":${args}${more}}`;
    const expected = [1790000000000000, 9007199254740991, 9007199254740993n, -10000000000000001n];
    assert.deepEqual(parseCall(line(`[${expected}]`)).args, expected);
    for (const each of expected) assert.equal(parseCall(line(`${each}`)).args, each);
    const long = JSON.stringify({ a: "x".repeat(9000), args: 1 });
    assert.deepEqual(parseWithoutData(line(long)), { type: "call", call: 7 });
    assert.deepEqual(parseWithoutData(line(long, ',"workflow":{}')).workflow, {});
  },
};

for (const [name, test] of Object.entries(tests)) {
  console.log(name);
  effects.clear();
  await test();
}
