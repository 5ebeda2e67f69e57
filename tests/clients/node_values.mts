// A table of types in every position. values_test.py compiles this with --strict, and runs it.

import assert from "node:assert/strict";
import { Client, Refused, RequestRefused, type Received } from "stepd";
import * as steps from "stepd/steps";
import { WorkflowKit } from "stepd/testing";
import { CallRefused, Suspend, Worker, type Flow, type StepHandle } from "stepd/worker";

class Money {
  constructor(readonly cents: number) {}
  format() { return `${this.cents}`; }
}
interface Tree { at: Date; children: Tree[] }
interface Plain { id: string & { brand?: 1 }; next?: Plain; two: [1, string]; all: readonly Plain[] }
type Nested = Date | Nested[];
type Json = null | boolean | number | string | Json[] | { [name: string]: Json };

const [date, text] = [new Date(0), "1970-01-01T00:00:00.000Z"];
const sent = {
  date, url: new URL("http://a/"), small: 5n, large: 2n ** 60n, money: new Money(1),
  map: new Map([["a", date]]), set: new Set([date]), pair: [date, 1] as [Date, number],
  buffer: Buffer.from([1]), bytes: new Uint8Array([1]), pattern: /a/, holes: [undefined, 1],
  tree: { at: date, children: [{ at: date, children: [] }] } as Tree, nested: [[date]] as Nested,
  absent: undefined as Date | undefined, decimal: { toJSON: () => "1.5" },
};
const arrived = {
  date: text, url: "http://a/", small: 5, large: 2n ** 60n, money: { cents: 1 },
  map: { a: text }, set: [text], pair: [text, 1], buffer: { type: "Buffer", data: [1] },
  bytes: { 0: 1 }, pattern: {}, holes: [null, 1], decimal: "1.5", nested: [[text]],
  tree: { at: text, children: [{ at: text, children: [] }] },
};
type Sent = typeof sent;
type Arrived = Received<Sent>;

type Same<A, B> =
  (<T>() => T extends A ? 1 : 2) extends <T>() => T extends B ? 1 : 2 ? true : false;
type All<Facts extends true[]> = Facts;
export type Inferred = All<[
  Same<Arrived["date" | "url" | "decimal"], string>, Same<Arrived["small"], number | bigint>,
  Same<Arrived["money"]["format"], undefined>, Same<Arrived["map"]["a"], string>,
  Same<Arrived["set"], string[]>, Same<Arrived["pair"], [string, number]>,
  Same<Arrived["buffer"]["data"], number[]>, Same<keyof Arrived["pattern"], never>,
  Same<Arrived["holes"], (number | null)[]>, Same<Arrived["absent"], string | undefined>,
  Same<Arrived["tree"]["children"][0]["at"], string>, Same<Received<1 | undefined>, 1 | null>,
  Same<Received<Plain>, Plain>, Same<Received<Json>, Json>, Same<Received<unknown>, unknown>,
  Same<Received<void>, void>, Same<Received<object>, object>, Same<Received<never>, never>,
  Same<Received<Error>["message"], string | undefined>,
  Same<Received<{ name: string; message: string }>, { name: string; message: string }>,
]>;

export function declaredArguments(other: Worker) {
  other.step("a.fine", (args: { at: Date | string; id: number | bigint; plain: Plain }) => args);
  other.step("a.optional", (args?: { json: Json; any: unknown; all: object }) => args);
  other.step("a.void", (args: void) => args);
  other.step("a.tuple", (args: { range: [number, number?] }) => args);
  other.step("a.unknown", (args: unknown) => args);
}

export async function generic<Args, Output>(other: Worker, flow: Flow, name: string,
  execute: (args: Args) => Output, bare: StepHandle<object, Output>): Promise<Output> {
  other.define(name, execute) satisfies StepHandle<Args, Output>;
  const fromContext: Plain = await flow.run("a.plain");
  (await flow.event<Output>(fromContext.id)).data satisfies Output;
  return flow.run(bare);
}

const seen = new Set<string>();
function check(position: string, value: Arrived | null | undefined) {
  assert.deepEqual(value, arrived, position);
  seen.add(position);
}

const worker = new Worker({ exits: false });
const make = worker.define("values.make", {
  execute(_: object, call) {
    if (!call.checkpoint) throw new Suspend({ afterMs: 0, checkpoint: sent });
    check("checkpoint", call.checkpoint as Arrived);
    return sent;
  },
  compensate: (_, call) => check("compensation", call.output),
});
const take = worker.define("values.take", (args: Arrived) => check("argument", args));
const inner = worker.workflow("values.inner", (_, args: Arrived) => {
  check("function's argument", args);
  return sent;
});
const outer = worker.workflow("values.outer", async (flow, { fails }: { fails: boolean }) => {
  const result = await flow.run(make);
  check("result", result);
  if (fails) throw new CallRefused("no");
  await flow.run("values.take", sent);
  await flow.run(take, result);
  check("by name", (await flow.first(flow.run<Sent>("values.make"))).value);
  check("function's result", await flow.workflow(inner, result));
  check("event", (await flow.event<Sent>("values")).data);
  return sent;
});

let seed = Number(process.env.STEPD_SEED ?? 1);
const below = (limit: number) => (seed = (seed * 48271 + 1) % 2147483647) % limit;

/** Returns a random value, and what must arrive. */
function generated(depth: number): [unknown, unknown] {
  const names = Object.keys(arrived) as (keyof typeof arrived)[];
  const name = names[below(names.length)];
  const scalar = [null, true, "\"😀\u2028", "9007199254740993", below(1e9) / 7, 1e300, 2 ** 53 - 1,
    2n ** 53n + BigInt(below(1e9)), -(2n ** 63n)][below(9)];
  if (depth === 0) return below(2) ? [sent[name], arrived[name]] : [scalar, scalar];
  const pairs = Array.from({ length: 1 + below(3) }, () => generated(below(depth)));
  const list = (side: 0 | 1) => pairs.map((pair) => pair[side]);
  const entries = (side: 0 | 1) => list(side).map((item, index) => [`$${index}`, item] as const);
  if (below(2)) return [list(0), list(1)];
  return [below(2) ? new Map(entries(0)) : Object.fromEntries(entries(0)),
    Object.fromEntries(entries(1))];
}
const pairs = Array.from({ length: 200 }, () => generated(4));
const [values, expected] = [0, 1].map((side) => pairs.map((pair) => pair[side]));
const echo = worker.define("values.echo", (args: { values: unknown }) => [args.values, values]);
const trip = worker.workflow("values.trip", async (flow, args: { values: unknown }) =>
  [args.values, ...await flow.run(echo, { values })]);

class Cart {
  #prices = [100, 19];
  get total() { return this.#prices[0] + this.#prices[1]; }
}
class Order extends Cart {
  nanos = [2 ** 53, -1e18];
  carts = [new Cart()];
  get payer(): string { throw new Error("unpaid"); }
}
const order = { nanos: [2n ** 53n, -(10n ** 18n)], carts: [{}] };
const warnings: string[] = [];
process.on("warning", ({ message }) => warnings.push(message));
const open = worker.define("values.open", (args: { total: number }) => [args, new Order()]);
const closed = worker.define("values.closed", { execute: (args: object) => Object.keys(args),
  argsSchema: { properties: { nanos: {}, carts: {} }, additionalProperties: false } });
worker.step("values.untyped", (args) => [args, new Cart()]);
const getters = worker.workflow("values.getters", async (flow, args: { total: number }) =>
  [args, new Order(), ...await flow.run(open, new Order()), await flow.run(closed, new Order()),
    ...await flow.run<unknown[]>("values.untyped", { cart: new Cart(), nanos: 1e18 })]);
const gotten =
  [order, order, order, order, ["nanos", "carts"], { cart: {}, nanos: 10n ** 18n }, {}];

const cart = worker.define("values.cart", { execute: (args: { reads?: true }) => args && new Cart(),
  compensate: ({ reads }, call) => reads && call.output?.total });
const pay = worker.define("values.pay", ({ total }: { total?: number }) => total ?? 3);
const reads = worker.workflow("values.reads", async (flow, { where }: { where: string }) => {
  if (where === "function") return (await flow.run(cart)).total;
  if (where === "step") return flow.run(pay, await flow.run(cart));
  if (where === "compensation") {
    await flow.run(cart, { reads: true });
    throw new CallRefused("no");
  }
  return [Object.setPrototypeOf(await flow.run(cart), { total: 1 }).total,
    Object.assign(await flow.run(cart), { total: 2 }).total, await flow.run(pay, {})];
});

export async function additions(flow: Flow, client: Client) {
  flow.defer(pay, { total: 1 }, { retry: { attemptsMax: 3 } });
  // @ts-expect-error: the arguments of a deferred step are checked
  flow.defer(pay, { total: "1" });
  flow.set("paid", await flow.run(pay, {}, { within: "5s" }) satisfies number);
  await flow.sleepUntil(flow.now());
  const id: string = await flow.submit(reads.job({ where: flow.outermostJob }, { delay: "1d" }));
  await client.value<Date>(id, "due", { wait: 5000 }) satisfies string;
}

const kit = new WorkflowKit(worker).event("values", sent);
check("output", (await kit.run(outer, { fails: false })).output);
await kit.run(outer, { fails: true });
assert.equal(seen.size, 9);
check("stub", (await kit.stub(make, () => sent).run(outer, { fails: false })).output);
assert.deepEqual((await kit.run(trip, { values })).output, [expected, expected, expected]);
const lossy = await kit.run(getters, new Order());
assert.deepEqual(lossy.output, gotten);
function checkWarnings(text: string) {
  for (const place of ["arguments of values.closed", "result of values.getters"]) {
    assert.ok(text.includes(`${place}, getters are not sent (Order.total, Order.payer)`), text);
    assert.equal(text.includes(`${place}, nanos is a number beyond 2^53`),
      place === "result of values.getters", text);
  }
  assert.doesNotMatch(text, /of values\.(untyped|open)/);
}
checkWarnings(JSON.stringify(lossy.logs));
const nested = worker.workflow("values.nested", async () => ({ toJSON: () => [new Cart()] }));
assert.match(JSON.stringify((await new WorkflowKit(worker).run(nested, {})).logs), /Cart\.total/);

seen.clear();
const [client, wait] = [new Client(), { timeout: 60_000 }];
await worker.start().connected();
await client.sendEvent("values", sent);
const job = await client.run(outer.job({ fails: false }), wait);
check("output", job.output);
check("output", (await client.wait<Sent>(job.id)).output);
await client.run(outer.job({ fails: true }), wait);
assert.equal(seen.size, 9);
const { output } = await client.run(trip.job({ values }), wait);
assert.deepEqual(output, [expected, expected, expected]);
assert.deepEqual((await client.run(getters.job(new Order()), wait)).output, gotten);
checkWarnings(warnings.join());
const unsent = /Cart.total is read from the (arguments|result) of values\.\w+, but getters/;
for (const where of ["function", "step", "compensation"]) {
  const ended = await kit.run(reads, { where }).then((run) => JSON.stringify(run.logs), String);
  assert.match(ended, unsent, where);
}
assert.deepEqual((await client.run(reads.job({ where: "nowhere" }), wait)).output, [1, 2, 3]);
await worker.stop();

assert.deepEqual([RequestRefused, CallRefused, steps.CallRefused],
  [Refused, steps.Refused, steps.Refused]);
