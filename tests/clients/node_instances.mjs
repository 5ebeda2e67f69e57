// Checks classes and the rules of loops without a daemon. instance_classes_test.py uses one.

import assert from "node:assert/strict";
import { z } from "zod";
import { WorkflowBug, WorkflowChanged, WorkflowKit } from "../../sdk/node/lib/testing.js";
import { Refused, Worker } from "../../sdk/node/lib/worker.js";
import { descriptionsOf } from "../../sdk/node/lib/worker/descriptions.js";
import { Registry } from "../../sdk/node/lib/registry.js";

const worker = new Worker();
const deliver = worker.define("t.deliver", { execute: () => {}, compensate: () => {} });

class Wallet {
  balance = 0;
  opened = new Date();
  topUp(flow, { cents }) { return this.balance += cents; }
  withdraw(flow, { cents }) { return this.#take(cents); }
  async give(flow, { cents }) {
    await flow.run(deliver, { since: this.opened });
    flow.send(wallet.topUp, "bob", { cents }, { delay: "1s" });
    await flow.run(deliver);
    return this.#take(cents);
  }
  close(flow) { flow.clearState(); }
  helper() {}
  #take(cents) {
    if (cents > this.balance) throw new Refused("no_funds");
    return this.balance -= cents;
  }
}
const wallet = worker.instance("t.wallet", Wallet, { requests: { withdraw: {}, give: {}, close: {},
  topUp: { argsSchema: z.object({ cents: z.number().default(1) }) } } });

/** Returns a function that makes a request which runs `change`, on a class with these defaults. */
function boxOf(defaults, stored = null, migrate = undefined) {
  const own = new Worker();
  let act;
  const { use } = own.instance("t.box", class Box {
    static migrate = migrate;
    constructor() { Object.assign(this, defaults); }
    async use(flow) { await act(this, flow); }
    async pay(flow) { await flow.sleep("1s"); }
    async refuse() { throw new Refused("no"); }
  }, { requests: ["use"] });
  const kit = new WorkflowKit(own).setState("t.box", "one", stored);
  return (change = () => {}) => ((act = change), kit.call(use, "one"));
}

function loopOf(code, events = []) {
  const own = new Worker().include(worker);
  const kit = new WorkflowKit(own, { instance: "one" });
  events.forEach(([key, data], at) => kit.event(key, data, { id: `e${at}`, after: at + 1 }));
  return { kit, loop: own.workflow("t.loop", code) };
}

const checks = {
  async "a request commits its state and sends, or is compensated and commits nothing"() {
    const kit = new WorkflowKit(worker);
    const refused = await kit.call(wallet.give, "ada", { cents: 1 });
    assert.deepEqual([refused.error.code, refused.state, refused.sent, refused.compensated.length],
      ["no_funds", null, [], 2]);
    assert.equal((await kit.call(wallet.topUp, "ada")).output, 1);
    for await (const run of kit.failEach(wallet.give, "ada", { cents: 1 })) {
      assert.deepEqual([run.state.balance, run.sent], [1, []]);
    }
    const { state, sent, history } = await kit.call(wallet.give, "ada", { cents: 1 });
    assert.deepEqual([state.balance, sent], [0, [{ function: "t.wallet", instance: "bob",
      key: "top_up", data: { cents: 1 }, delay: "1000ms" }]]);
    await kit.replay(history);
    assert.equal((await kit.call(wallet.close, "ada")).state, null);
    assert.equal(wallet.helper, undefined);
    assert.throws(() => kit.run(wallet.topUp, "ada", {}), /write kit.call/);
  },

  async "a function calls instances, and a request compensates another"() {
    const kit = new WorkflowKit(worker).setState(wallet, "ada", { balance: 5 });
    const transfer = worker.workflow("t.transfer", async (flow, args) => {
      await flow.call(wallet.withdraw, "ada", args,
        { compensate: { request: wallet.topUp, args } });
      return flow.call("t.wallet", "bob", "top_up", args);
    });
    for await (const { states } of kit.failEach(transfer, { cents: 3 })) {
      assert.deepEqual([states["t.wallet"].ada.balance, states["t.wallet"].bob], [5, undefined]);
    }
    assert.equal((await kit.run(transfer, { cents: 3 })).output, 3);
    assert.equal((await kit.run(transfer, { cents: 3 })).error.code, "no_funds");
    assert.equal(kit.state(wallet, "ada").balance, 2);
  },

  async "state comes back as it was"() {
    const defaults = { any: null, stock: { pears: 1 }, note: "new" };
    const any = [new Map([[2, new Set([new Date(5)])], [1, undefined]]), 7n, 2 ** 60, -Infinity,
      { $date: "no" }, JSON.parse('{"__proto__": 1}')];
    const use = boxOf(defaults);
    await use((box) => (Object.assign(box, { any, note: undefined }), delete box.stock.pears));
    await use((box) => assert.deepEqual({ ...box }, { any, stock: {}, note: undefined }));
    assert.deepEqual(defaults.stock, { pears: 1 });
    assert.equal((await use((box) => (box.note = "x".repeat(1 << 18)))).error.code,
      "state_too_large");
  },

  async "state that would be lost is refused, and so are the methods of a loop"() {
    for (const [change, message] of [
      [(box) => (box.any = [new URL("http://example.com")]), /state.any\[0\] has the type URL/],
      [(box) => (box.any = { do() {} }), /state.any.do has the type function/],
      [(box) => (box.any = []).push(box.any), /contains itself/],
      [(box) => (box[Symbol("s")] = 1), /would not be stored/],
      [(box) => (box.count += undefined), /state.count is NaN/],
      [(box) => (box.count += "1"), /state.count has the type string/],
      [(box) => (box.other = 1), /state.other is not a field of Box/],
      [(box) => (box.best.cents = "9"), /state.best.cents has the type string/],
      [(box, flow) => (flow.clearState(), box.count = 7), /changed after flow.clearState/],
      [(box, flow) => void box.pay(flow), /nothing awaits a call of Box.pay/],
      [(box, flow) => (box.refuse(), flow.sleep("1s")), /nothing awaits a call of Box.refuse/],
      [(_, flow) => flow.reply("id", 1), /cannot use flow.reply: return/],
      [(_, flow) => flow.send(wallet.close, "ada", {}, { id: "once" }), /messageId/],
      [(_, flow) => flow.call(wallet.close, "ada"), /cannot use flow.call/],
    ]) {
      await assert.rejects(boxOf({ any: null, count: 0, best: { cents: 0 } })(change),
        (error) => error instanceof WorkflowBug && message.test(error.message), `${message}`);
    }
    await boxOf({})((box, flow) => Promise.race([box.pay(flow), box.refuse().catch(() => {})]));
    await boxOf({})(async (box, flow) => [await box.pay(flow), await Promise.all([box.pay(flow)])]);
    class Base { #count = 0; use() { return ++this.#count; } }
    const define = (Class) => new Worker().instance("t.box", Class, { requests: ["use"] });
    assert.throws(() => define(class extends Base {}), /Base has the private field #count/);
    assert.throws(() => define(class extends Map { use() {} }), /Map has internal state/);
    assert.throws(() => define(class {}), /use cannot be a request/);
    define(class Fine { static #fee = 1; color = "#fff;"; use() { return Fine.#fee; } });
  },

  async "a changed class gets defaults, and parks on what it cannot read"() {
    const defaults = { cents: 0, limits: { day: 1, week: 7 } };
    assert.deepEqual((await boxOf(defaults, { limits: { day: 2 } })()).state,
      { cents: 0, limits: { day: 2, week: 7 } });
    await assert.rejects(boxOf(defaults, { euros: 1 })(), /state.euros is not a field.*migrate/);
    await assert.rejects(boxOf(defaults, { cents: "1" })(), WorkflowChanged);
    const migrate = ({ euros, ...state }) => ({ cents: euros * 100, ...state });
    assert.equal((await boxOf(defaults, { euros: 1 }, migrate)()).state.cents, 100);
    await assert.rejects(boxOf(defaults, { euros: 1 }, ({ euros }) => ({ cents: euros }))(),
      /not saved: migrate turns state.cents into undefined/);
    await assert.rejects(boxOf(defaults, { euros: 1 }, ({ euros = 0 }) => ({ cents: euros }))(),
      /not saved: migrate changes state.cents/);
    await assert.rejects(boxOf(defaults, {}, ({ old }) => old.cents)(), /migrate has failed: /);
    await assert.rejects(boxOf(defaults, { limits: { daily: 2, week: 7 } })(),
      /state.limits.daily is unknown, and state.limits.day is missing/);
    const use = boxOf(defaults);
    await use((box) => (box.limits = { year: 365 }));
    await use((box) => assert.deepEqual(box.limits, { year: 365 }));
  },

  "a function announces its parameters"() {
    const own = new Worker();
    [async (flow, { n = 0 } = {}) => n, (flow, args) => args, async (flow) => flow,
      (flow /* , args */) => Math.max(flow, 1)]
      .forEach((code, at) => own.workflow(`t.f${at}`, code));
    const described = Object.values(descriptionsOf(Registry.entries(own)));
    assert.deepEqual(described.map((each) => each.args_schema?.additionalProperties),
      [true, true, undefined, undefined]);
  },

  async "an answered request stands only in a function with state"() {
    const serve = async (flow) => {
      for (;;) {
        const event = await flow.event("buy");
        await flow.run(deliver);
        if (event.data) throw new Refused("declined");
        flow.reply(event, "ok");
      }
    };
    for (const [code, count] of [[serve, 2], [(flow, args) => serve(flow, args), 1]]) {
      const { kit, loop } = loopOf(code, [["buy"], ["buy", "fail"]]);
      assert.equal((await kit.run(loop)).compensated.length, count);
    }
  },

  async "a loop commits when it awaits the next request, and not when it starts that wait"() {
    const { kit, loop } = loopOf(async (flow, { key = "buy" }) => {
      for (let next = flow.event(key); ;) {
        const event = await next;
        await flow.run(deliver);
        flow.reply(event, "ok");
        next = flow.event(key);
        await flow.run(deliver);
        if (event.data) throw new Refused("declined");
      }
    }, [["buy"], ["buy", "fail"]]);
    assert.deepEqual((await kit.run(loop)).compensated, ["t.deliver#4", "t.deliver#3"]);
  },

  async "a resume compares replies, and one retry accepts them with the arguments"() {
    const version = (fee, charge = 0) => loopOf(async (flow) => {
      await flow.run(deliver, { charge });
      try {
        for (;;) flow.reply(await flow.event("add"), fee);
      } finally {
        flow.reply("late", "This does not count.");
        await flow.cleanup(() => flow.run(deliver));
      }
    }, [["add"]]);
    const { kit, loop } = version(0);
    const { history } = await kit.cancel({ after: "1m" }).run(loop);
    await assert.rejects(version(1).kit.replay(history), /other replies/);

    const { operations, results } = history.workflow.history;
    const cut = (count) => Object.assign(history.workflow, { cancel: undefined, operations: count,
      history: { operations: operations.slice(0, count), results: results.slice(0, count - 1) },
      results: results.slice(count - 1, 2) });
    cut(2); // A resume gives the last turn's results as new ones.
    await version(0).kit.replay(history);
    await assert.rejects(version(1).kit.replay(history), /other replies/);
    cut(3);
    const { details } = await version(1, 1).kit.replay(history).catch((error) => error);
    history.workflow.accepted = [details.change];
    for (const fee of [1, 0]) await version(fee, 1).kit.replay(history);
  },

  async "a replay notices other replies, and takes more keys"() {
    const version = (keys, fee = 0, timeout = "1d") => loopOf(async (flow) => {
      for (let sum = 0; ;) {
        const { id, key = "add", data } = await flow.event(keys, timeout);
        await flow.event("approve", 0);
        flow.reply(id, [key, sum += data - fee]);
      }
    }, [["add", 5], ["add", 6]]);
    for (const keys of ["add", ["add"]]) {
      const { kit, loop } = version(keys);
      const { history } = await kit.stop({ after: "1m" }).run(loop);
      await version(["refund", "add"]).kit.replay(history);
      await version(["refund", "add"], 0, "2d").kit.replay(history);
      await assert.rejects(version(["refund"]).kit.replay(history), /other arguments/);
      await assert.rejects(version(keys, 1).kit.replay(history), /other replies/);
    }
  },

  async "a hand-over interrupts only the requests that tasks are serving"() {
    const { kit, loop } = loopOf(async (flow) => {
      const serve = async ({ id, data }) => {
        await flow.run(deliver);
        if (data === "slow") await flow.sleep("1h");
        if (data === "asks") await flow.event("approve");
        if (data === "queues") await flow.condition(() => false);
        if (data !== "silent") flow.reply(id, "done");
      };
      for (let count = 0; count < 6; count += 1) serve(await flow.event("ask"));
      await flow.continueAsNew({ pending: ["e5"] });
    }, ["slow", "silent", "quick", "asks", "queues", "slow"].map((data) => ["ask", data]));
    const { errorReplies, replies } = await kit.run(loop);
    assert.deepEqual([Object.keys(errorReplies).sort(), errorReplies.e0.code, replies],
      [["e0", "e3", "e4"], "interrupted", { e2: "done" }]);
  },

  async "a wait's schema parses its events, and a misfit is a bug"() {
    const run = (schema, data) => {
      const { kit, loop } = loopOf(async (flow) => (await flow.event("n", { schema })).data,
        [["n", data]]);
      return kit.run(loop);
    };
    assert.equal((await run(z.coerce.number(), "7")).output, 7);
    await assert.rejects(run({ type: "number" }, "7"), /e0 does not fit.*data has the type string/);
  },
};

for (const [name, check] of Object.entries(checks)) {
  console.log(name);
  await check();
}
