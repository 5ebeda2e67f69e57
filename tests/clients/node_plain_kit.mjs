// Cancels, forgotten steps, lost waits, fan-outs and renamed fields. The kit replays every turn.

import assert from "node:assert/strict";
import { z } from "zod";
import { stringify } from "../../sdk/node/lib/json.js";
import { Registry } from "../../sdk/node/lib/registry.js";
import { WorkflowKit } from "../../sdk/node/lib/testing.js";
import { Cancelled, Refused, StepFailed, Worker } from "../../sdk/node/lib/worker.js";
import { whyUnreadable } from "../../sdk/node/lib/worker/arguments.js";
import { placesOf, whyRenamed } from "../../sdk/node/lib/worker/renamed_fields.js";
import { Execution } from "../../sdk/node/lib/workflow/execution.js";
import { isolated } from "../../sdk/node/lib/workflow/isolation.js";

const shop = new Worker();
const calls = [];
const say = shop.define("shop.say", {
  execute({ what }) {
    if (what === "bad") throw new Refused("no");
    calls.push(what);
    return what;
  },
  compensate: ({ what }) => calls.push(`undo ${what}`),
});
const slow = shop.define("shop.slow", () => void calls.push("slow"));
const kitOf = (options) => new WorkflowKit(shop, options).takes(slow, "1h");
function run(body, kit = kitOf()) {
  calls.length = 0;
  const it = (flow) => body(flow, (what) => flow.run(say, { what }));
  return kit.run(new Worker().workflow("shop.it", it));
}
const cancelled = (body) => run(body, kitOf().cancel({ after: "1m" }));
const ignore = () => {};
const succeeded = (operation) => ({ operation, state: "succeeded", at_ms: 1 });
const take = (execution, turn) => isolated(execution.take(turn, { log: console }));

const tests = {
  async "a cancel runs the clean-up, then the compensations, then the deferred steps"() {
    const body = async (flow, step) => {
      flow.defer(say, { what: "deferred" });
      await step("lock");
      flow.uuid();
      try {
        await flow.run(slow);
      } catch (error) {
        flow.set("seen", [error instanceof Cancelled, error.code, flow.now().getTime()]);
      } finally {
        await flow.cleanup(async () => {
          flow.uuid();
          await step("bad").catch(ignore);
          await step("unlock");
        });
      }
      return "it counts for nothing";
    };
    const ran = await run(body, kitOf({ now: new Date(0) }).cancel({ during: slow }));

    assert.deepEqual([ran.cancelled, ran.succeeded, ran.warnings, ran.values.seen],
      [true, false, [], [true, "cancelled", 0]]);
    assert.deepEqual(calls, ["lock", "unlock", "undo lock", "deferred"]);
    assert.ok((await run(body)).succeeded);
  },

  async "a cancel that stops a clean-up asks for attention"() {
    const { warnings } = await cancelled((flow) => flow.cleanup(() => flow.run(slow)));

    assert.match(warnings.join("|"), /^shop.it has not run shop.slow#1 /);
  },

  async "a loop that catches sends nothing after a cancel, also during another's clean-up"() {
    const { warnings } = await cancelled((flow, step) => Promise.all([
      flow.sleep("1d").finally(() => flow.cleanup(() => step("one").then(() => step("two")))),
      (async () => {
        await flow.sleep("1d").catch(ignore);
        for (const mail of "abc") await step(mail).catch(ignore);
        throw new Refused("unsent");
      })()]));

    assert.deepEqual(calls, ["one", "two"]);
    assert.match(warnings.join("|"), /^shop.it has not run shop.say .*\|.*has failed \(unsent\)/);
  },

  async "every wait raises the cancel, and an endless loop ends"() {
    for (const waitOf of [(flow) => flow.sleep("1d"), (flow) => flow.event("x"), (_, open) => open,
      (flow) => flow.condition(() => false), (flow, open) => flow.next([open]),
      (flow, open) => flow.first(open), (flow, open) => Promise.race([open]),
      (flow, open) => flow.cleanup(() => open)]) {
      const { operations, warnings, values } = await cancelled(async (flow) => {
        const open = flow.event("never");
        for (let count = 0; ; count += 1) {
          try {
            await waitOf(flow, open);
          } catch (error) {
            if (error instanceof Cancelled) flow.set("count", count);
          }
        }
      });
      assert.ok(operations.length <= 2 && values.count >= 990 && values.count <= 1000, `${waitOf}`);
      assert.deepEqual(warnings, []);
    }
  },

  async "a wait that cuts a clean-up short is a warning"() {
    for (const [name, wait] of [["wait.sleep", (flow) => flow.sleep(1)],
      ["wait.event", (flow) => flow.event("x")],
      ["flow.condition", (flow) => flow.condition(() => false)]]) {
      const task = (flow) => flow.sleep("1d").finally(() => flow.cleanup(() => wait(flow)));
      assert.match((await cancelled(task)).warnings.join(), new RegExp(`not run ${name} after`));
      assert.match((await run((flow) => void task(flow))).warnings.join(),
        new RegExp(`cannot wait for ${name}:`));
    }
  },

  async "the failure of one task runs the clean-ups of the others"() {
    const body = (flow, step) => Promise.all([() => flow.sleep("1m").then(() => step("bad")),
      () => flow.run(slow), () => flow.event("never"), () => flow.condition(() => false),
      ignore].map(async (work, index) => {
      await using lock = { [Symbol.asyncDispose]: () => flow.cleanup(async () => {
        if (index > 0) await flow.next([flow.run("shop.pause")]);
        await step(index);
      }) };
      await work(lock);
    }));
    const kit = () => kitOf().stub("shop.pause", ignore).takes("shop.pause", "10m");

    const { error, warnings, elapsedMs } = await run(body, kit());
    assert.deepEqual([error.code, warnings, elapsedMs, calls.filter(Number.isInteger).sort()],
      ["no", [], 11 * 60_000, [0, 1, 2, 3, 4]]);

    const ran = await run(body, kit().cancel({ after: "5m" }));
    assert.ok(ran.cancelled && ran.warnings.every((each) => /not run shop.pause/.test(each)));
  },

  async "a clean-up at the return starts once the stopped steps are over, and outlasts a cancel"() {
    const body = async (flow) => {
      (async () => await flow.run(slow).finally(() => flow.cleanup(() => flow.run(say))))();
      await flow.sleep(1);
      return "done";
    };
    const [cached, stopped] = [1, 2].map(() => new Execution(body, {}, {}));
    const names = ({ start, discard }) => [start.map(({ name }) => name), discard];
    for (const execution of [cached, stopped]) {
      await take(execution, { operations: 0 });
      assert.deepEqual(names(await take(execution, { results: [succeeded(1)] })), [[], [0]]);
    }
    const cancel = { after: 1, operations: 2, at_ms: 1, code: "deadline" };

    for (const [execution, turn] of [[stopped, { cancel }],
      [cached, { results: [{ operation: 0, state: "cancelled", at_ms: 1 }] }]]) {
      assert.deepEqual(names(await take(execution, turn)), [["shop.say#1"], []]);
    }
    assert.equal((await take(cached, { results: [succeeded(2)] })).output, "done");
    await assert.rejects(take(stopped, { cancel, results: [succeeded(2)] }), { code: "deadline" });
  },

  async "after a return, a clean-up's unhandled failure rolls back"() {
    for (const [use, code] of [[ignore, "no"], [(task) => task.catch(ignore), undefined]]) {
      const { error, warnings } = await run(async (flow, step) => {
        use(flow.event("x").finally(() => flow.cleanup(async () => await step("bad"))));
        await step("charge");
      });
      assert.deepEqual([error?.code, calls.length, warnings], [code, code ? 2 : 1, []]);
    }
  },

  async "a task that catches the function's end changes no answer"() {
    const log = new Proxy({}, { get: (_, level) => assert.fail(level) });
    const answerOf = async (react, fails) => {
      const execution = new Execution(async (flow) => {
        const [output, unread] = [{ errors: [], large: [2n ** 60n, 1e21] }, flow.event("unread")];
        (async () => {
          try {
            await flow.event("never");
          } catch (error) {
            await react(flow, { error, output, unread });
          }
        })();
        await flow.sleep(1);
        if (fails) throw new Refused("no");
        return output;
      }, {}, { stepType: "shop.it" });
      await take(execution, { operations: 0 });
      const results = [{ ...succeeded(0), output: { timed_out: false, id: "a" } }, succeeded(2)];
      const end = await isolated(execution.take({ results }, { log, onWarning: assert.fail }))
        .catch(({ code }) => code);
      return [stringify(end.output ?? end), execution.openNumbers(), execution.takeFields()];
    };
    for (const react of [(flow) => flow.run(say), (flow) => flow.run(say, {}, { bad: 1 }),
      (flow) => flow.set("a", 1), (flow) => flow.defer(say), (flow) => flow.reply("a", 1),
      (flow) => flow.commit(), (flow) => flow.continueAsNew(), (flow) => flow.log.warn("a"),
      (_, { error }) => Promise.reject(error), (_, { error }) => error.details.retryAfter,
      (_, { error, output }) => output.errors.push(error), (_, { unread }) => unread,
      (flow, { unread }) => flow.first(unread, flow.run(say)),
      async (flow) => { for (;;) await flow.sleep(1).catch(ignore); }]) {
      for (const end of ['{"errors":[],"large":[1152921504606846976,1e+21]}', '"no"']) {
        assert.deepEqual(await answerOf(react, end === '"no"'), [end, [1], ',"unread":[0]'],
          `${react}`);
      }
    }
  },

  async "the return waits for a clean-up that nothing awaits"() {
    const forgetting = (what) => run((flow, step) => void flow.cleanup(async () => {
      await step("one");
      await flow.sleep(1);
      await step(what);
    }));
    assert.deepEqual([(await forgetting("two")).warnings, calls], [[], ["one", "two"]]);
    assert.match((await forgetting("bad")).error.message, /never awaited a flow.cleanup/);
  },

  async "a disposal that fails rolls back, also after another failure or a cancel"() {
    const using = (work) => async (flow, step) => {
      await using lock = { [Symbol.asyncDispose]: () => flow.cleanup(() => step("bad")) };
      await step("charge");
      await work(flow, step, lock);
    };
    assert.deepEqual([(await run(using((_, step) => step("bad")))).error.code, calls],
      ["no", ["charge", "undo charge"]]);
    assert.match((await cancelled(using((flow) => flow.event("x")))).warnings.join(),
      /clean-up of shop.it has failed \(no\)/);
    await assert.rejects(run(using(() => null.field)), TypeError);
  },

  async "a failed clean-up is a warning, also without await"() {
    for (const use of [(cleanup) => cleanup, ignore]) {
      const { warnings } = await cancelled((flow, step) =>
        flow.sleep("1d").finally(() => use(flow.cleanup(() => step("bad")))));
      assert.match(warnings.join(), /clean-up of shop.it has failed \(no\)/);
    }
    await assert.rejects(cancelled((flow) => new Promise((done) => flow.event("x").then(done))),
      /not of its flow.*flow.condition/);
  },

  async "a sub-function that loses or times out cleans up"() {
    const inner = new Worker().workflow("shop.inner", (flow) => flow.sleep("1d")
      .catch(({ code }) => flow.cleanup(() => flow.run(say, { what: code }))));
    await run(async (flow) => {
      await flow.first(flow.workflow(inner), flow.sleep("1h"));
      await flow.workflow(inner, {}, { within: "1h" }).catch(ignore);
    });
    assert.deepEqual(calls, ["cancelled", "timed_out"]);
  },

  async "a cancel between two portions drops the unsent operations"() {
    const text = "x".repeat(900_000);
    const body = (flow) => Promise.all(Array.from({ length: 12 }, () => flow.run(say, { text })))
      .finally(() => flow.cleanup(() => flow.run(slow)));
    const [cached, fresh, later] = [1, 2, 3].map(() => new Execution(body, {}, {}));
    const { start: operations } = await take(cached, { operations: 0 });
    const cancel = { after: 0, operations: 9, more: true, at_ms: 1, code: "deadline" };

    for (const execution of [cached, fresh]) {
      const { start, discard } = await take(execution,
        { operations: 9, cancel, history: { operations, results: [] } });
      assert.deepEqual([start.map(({ name, number }) => [name, number]), discard],
        [[["shop.slow#1", 9]], []]);
      if (execution === fresh) operations.push(...start);
    }
    await assert.rejects(take(later, { operations: 10, cancel, results: [succeeded(9)],
      history: { operations, results: [] } }), { name: "Cancelled", code: "deadline" });
  },

  async "the return waits for a forgotten step, but not for a loser or a background task"() {
    for (const [isRun, use] of [[true, ignore], [true, (it) => it.catch(ignore)],
      [true, (it) => it.then(ignore)], [true, (it) => it.finally(ignore).then(ignore)],
      [true, (it) => Promise.all([it])], [true, async (it) => it],
      [true, (it) => Promise.resolve(it)], [true, (it, flow) => flow.next([it, flow.sleep(1)])],
      [false, async (it) => await it], [false, async (it) => await it.then(ignore)],
      [false, (it, flow) => flow.first(it, flow.sleep(1))],
      [false, (it, flow) => Promise.race([it, flow.sleep(1)])],
      [false, async (it, flow) => await Promise.race([it.finally(ignore), flow.sleep(1)])],
      [false, async (it, flow) =>
        await Promise.all([it, flow.run(say, { what: "bad" })]).catch(ignore)],
      [false, (it, flow) =>
        new Promise((done) => [it, flow.sleep(1)].map((each) => each.then(done)))],
    ]) {
      const { output, elapsedMs } = await run(async (flow) => {
        flow.sleep("1d");
        flow.event("never");
        use(flow.run(slow), flow);
        await flow.sleep(2);
        return "done";
      });
      assert.deepEqual([output, elapsedMs], ["done", isRun ? 3_600_000 : 2], `${use}`);
    }
    await run((_, step) => void step("one").then(() => step("two")));
    assert.deepEqual(calls, ["one", "two"]);
  },

  async "a forgotten step's failure rolls back, unless a handler takes it"() {
    for (const [fails, use] of [[true, ignore], [true, (it) => it.then(ignore)],
      [true, (it) => it.finally(ignore)], [true, (it) => Promise.all([it])],
      [true, (it) => it.catch((error) => Promise.reject(error))], [false, (it) => it.catch(ignore)],
      [false, (it) => it.then(ignore, ignore)], [false, (it) => Promise.allSettled([it])]]) {
      for (const isEarlier of [false, true]) {
        const { error, compensated } = await run(async (flow, step) => {
          await step("charge");
          use(step("bad"));
          if (isEarlier) await flow.sleep(1);
        });
        assert.deepEqual([error instanceof StepFailed, compensated.length],
          [fails, +fails], `${use}`);
      }
    }
  },

  async "a forgotten failure says why it counts, and a failed loser does not count"() {
    const { error } = await run(async (flow, step) => {
      const [loser] = [step("bad"), step("bad")];
      await flow.sleep(1);
      await flow.first(loser, flow.sleep(1));
    });
    assert.equal(error.code, "no");
    assert.match(error.message, /^the function has never awaited shop.say#2 \(await it.*: no$/);
  },

  async "continueAsNew waits for a forgotten step, and commits only then"() {
    const continuing = (what) => run(async (flow, step) => {
      await step("charge");
      step(what);
      await flow.continueAsNew({ what });
    }, kitOf({ instance: "ada" }));
    assert.deepEqual([(await continuing("ship")).continued, calls],
      [{ what: "ship" }, ["charge", "ship"]]);
    assert.deepEqual([(await continuing("bad")).continued, calls],
      [undefined, ["charge", "undo charge"]]);
  },

  async "an event reaches the wait of a later race, whenever it arrives"() {
    const races = [(racers) => Promise.race(racers), (racers) => Promise.any(racers),
      ([event, timer]) => Promise.race([event.catch(ignore), timer]),
      async (racers, flow) => await racers[await flow.next(racers)]];
    for (const race of races) {
      for (const key of ["approve", ["approve", "reject"]]) {
        for (const after of ["30m", "90m", "150m", "210m"]) {
          const { output, warnings } = await run(async (flow) => {
            for (let round = 0; round < 3; round += 1) {
              const event = await race([flow.event(key), flow.sleep("1h")], flow);
              if (event) return event.data;
              await flow.run(slow);
            }
            return "expired";
          }, kitOf().event("approve", "yes", { after }));
          assert.deepEqual([output, warnings], ["yes", []], `${race} ${after}`);
        }
      }
    }
  },

  async "the wait that next has chosen uses up its event"() {
    const { output } = await run(async (flow) => {
      let pings = 0;
      while (pings < 5 && await flow.next([flow.event("ping"), flow.sleep("1h")]) === 0) pings += 1;
      return pings;
    }, kitOf().event("ping", 1, { after: "1m" }).event("ping", 2, { after: "2m" }));
    assert.equal(output, 2);
  },

  async "a discarded wait waits anew, and waits that are awaited stay"() {
    for (const use of [(it) => it, async (it) => await it, (it) => Promise.race([it]),
      async (it, flow) => (await flow.first(it, flow.sleep("9d"))).value,
      async (it, flow) => (await flow.next([it]), it)]) {
      for (const after of ["90m", "3h"]) {
        const { output, warnings } = await run(async (flow) => {
          const older = flow.event("key", { id: "older" });
          await Promise.race([older, flow.sleep("1h")]);
          await flow.run(slow);
          return [(await flow.event("key")).data, (await use(older, flow)).data];
        }, kitOf().event("key", 1, { after }).event("key", 2, { after: "1d" }));
        assert.deepEqual([output, warnings], [[1, 2], []], `${use} ${after}`);
      }
    }
    const { output, operations, warnings } = await run(async (flow) => {
      const reused = flow.event("key");
      for (const hours of [1, 2]) await Promise.race([reused, flow.sleep(`${hours}h`)]);
      const winner = Promise.race([reused, flow.sleep("9d")]);
      await flow.sleep("2d");
      return [(await flow.event("key")).data, (await winner).data];
    }, kitOf().event("key", 1, { after: "1d" }).event("key", 2, { after: "3d" }));
    assert.deepEqual([output, operations[0].state, warnings], [[2, 1], "succeeded", []]);
  },

  async "a wait is lost through then, and wanted again through it"() {
    const { output } = await run(async (flow) => {
      const older = flow.event("key").then(({ data }) => data);
      await Promise.race([older, flow.sleep("1h")]);
      return [(await flow.event("key")).data, await older];
    }, kitOf().event("key", 1, { after: "2h" }).event("key", 2, { after: "1d" }));
    assert.deepEqual(output, [1, 2]);
  },

  async "a history that has kept a lost wait replays, and then loses no event"() {
    const body = async (flow) => {
      for (;;) if (await Promise.race([flow.event("approve"), flow.sleep("1d")])) return;
    };
    const { start: [event, sleep] } = await take(new Execution(body, {}, {}), { operations: 0 });
    const operations = [event, sleep, event, sleep]
      .map(({ type, digest }, index) => ({ name: `${type}#${1 + (index >> 1)}`, digest }));
    const execution = new Execution(body, {}, {});

    const { discard } = await take(execution, { operations: 4,
      history: { operations, results: [succeeded(1)] },
      results: [{ ...succeeded(0), output: { timed_out: false, id: "a" } }] });

    assert.deepEqual([discard, execution.takeFields()],
      [[0], ',"unread":[],"memo":{"lost_waits":2}']);
  },

  async "next gives the operation that has ended first, and leaves the others"() {
    const { output } = await run(async (flow, step) => {
      const open = [flow.run(slow), flow.sleep("2m"), step("bad"), flow.sleep("1m")];
      await flow.sleep("5m");
      const indexes = [];
      while (open.length > 0) {
        indexes.push(await flow.next(open));
        await open.splice(indexes.at(-1), 1)[0].catch(ignore);
      }
      return indexes;
    });
    assert.deepEqual([output, calls], [[2, 2, 1, 0], ["slow"]]);
  },

  async "map runs so many items at a time, and is undone as a whole"() {
    const items = (...all) => all.map((what) => ({ what }));
    const inner = new Worker().workflow("shop.inner", (flow, args) => flow.run(say, args));
    const { output, elapsedMs, warnings } = await run(async (flow) => [
      await flow.map(say, items(1, 2, 3, 4, 5), { parallel: 2 }), await flow.map(say, []),
      await flow.map(inner, new Set(items(6)))], kitOf().takes(say, "1h"));
    assert.deepEqual([output, elapsedMs, warnings],
      [[[1, 2, 3, 4, 5], [], [6]], 4 * 3_600_000, []]);

    const { error } = await run(async (flow) => {
      await flow.map(say, items(1));
      await flow.map("shop.say", items(2, "bad", 3), { parallel: 1 });
    });
    assert.deepEqual([error.operation, error.code, calls],
      ["map shop.say#2", "no", [1, 2, "undo 2", "undo 1"]]);
  },

  async "map takes 100,000 items, and bad input is a bug"() {
    const items = Array.from({ length: 100_000 }, (_, what) => ({ what }));
    const { start: [{ text }] } =
      await take(new Execution((flow) => flow.map(say, items), {}, {}), { operations: 0 });
    const { name, step, map, args } = JSON.parse(text);
    assert.deepEqual([name, step, map, args.items.length],
      ["map shop.say#1", "shop.say", { parallel: 10 }, 100_000]);

    for (const [body, message] of [[(flow) => flow.map(say, [...items, {}]), /than 100000 items/],
      [(flow) => flow.map(say, [{}, 1]), /item 1 is not an object/],
      [(flow) => flow.map(say, {}), /not a list/],
      [(flow) => flow.map(say, [], { parallel: 0 }), /parallel is 0/],
      [(flow) => flow.map(say, [], { compensate: {} }), /no option compensate/],
      [(flow) => flow.map({ workflow: "a" }, [], { retry: {} }), /no option retry/],
      [(flow) => flow.map(say, [{ key: flow.secret("key") }]), /is a secret/],
      [(flow) => flow.next([]), /flow.next takes an array of one or more/],
      [(flow) => flow.cleanup(flow.run(slow)), /flow.cleanup takes a function/]]) {
      await assert.rejects(run(body), { name: "WorkflowBug", message });
    }
  },

  "a renamed field does not get its default"() {
    function read(kind, argsSchema, args, turn) {
      const worker = new Worker();
      worker[kind]("shop.it", { argsSchema, execute() {} });
      const [schema, gaps] = [Registry.entry(worker, "shop.it").step.argsSchema, []];
      const defaults = { ...turn?.memo?.defaults };
      const why = whyUnreadable(args = structuredClone(args), schema, { defaults, gaps });
      return { why: whyRenamed(args, schema, gaps, turn) ?? why,
        memo: { defaults, gaps: placesOf(gaps) } };
    }
    const total = z.number().default(0);
    const named = /amount is unknown, and args.*total would get its default.*keep amount/;
    assert.match(read("define", z.object({ total }), { amount: 5 }).why, named);
    for (const [wrap, put] of [[(it) => it, (it) => it], [(it) => z.array(it), (it) => [it]],
      [(it) => it.nullable(), (it) => it], [(it) => z.record(z.string(), it), (it) => ({ it })]]) {
      const schemaOf = (fields) => z.object({ line: wrap(z.object(fields)) });
      const [before, args] = [{ amount: z.number() }, { line: put({ amount: 5, extra: "x" }) }];
      const { why, memo } = read("workflow", schemaOf(before), args, { operations: 0 });
      const replay = (fields) => read("workflow", schemaOf(fields), args, { operations: 1, memo });
      assert.match(replay({ total }).why, named);
      assert.deepEqual([why, replay({ ...before, total }).why, replay({}).why,
        read("define", schemaOf({ ...before, total }), args).why], Array(4).fill(undefined));
      const first = { line: put({ amount: 5 }) };
      assert.equal(read("define", schemaOf({ total }), first).why, undefined);
      const strict = z.object({ line: wrap(z.strictObject({ total })) });
      assert.match(read("define", strict, first).why, /amount/);
    }
    const aliased = z.preprocess((it) => ({ total: it.amount ?? it.total }), z.object({ total }));
    for (const line of [aliased, z.looseObject({ total })]) {
      assert.equal(read("define", z.object({ line }), { line: { amount: 5 } }).why, undefined);
    }
    const plain = { properties: { total: { default: 0 } } };
    assert.match(read("workflow", plain, { amount: 5 }, { operations: 1 }).why, named);
  },
};

for (const [name, test] of Object.entries(tests)) {
  console.log(name);
  await test();
}
