// values_test.py runs the steps, the functions and the client as separate processes.

import assert from "node:assert/strict";
import { Client } from "stepd";
import { WorkflowKit } from "stepd/testing";
import { CallRefused, Worker } from "stepd/worker";

const NUMBERS = [2 ** 53, 2 ** 60, -1e18, 1234567890123456800, 2 ** 64 - 2048, 2n ** 60n];
class Cart {
  numbers = NUMBERS;
  get total() { return 119; }
}

/** Says what has arrived, without reading the getter. */
function shapeOf(cart) {
  const isExact = NUMBERS.every((number, index) => number === cart.numbers[index]);
  return `${Object.keys(cart)} ${isExact ? "exact" : "bigint"} ${"total" in cart}`;
}
const [GUARDED, EXACT, PLAIN] = ["exact true", "exact false", "bigint false"]
  .map((shape) => `numbers ${shape}`);

function requireGuarded(cart) {
  assert.equal(shapeOf(cart), GUARDED);
  assert.throws(() => cart.total, /Cart.total is read from the (arguments|result) of shop/);
}

const [steps, functions] = [new Worker(), new Worker()];
const make = steps.define("shop.make", { execute: () => [new Cart()],
  compensate: (_, call) => requireGuarded(call.output[0]) });
const look = steps.define("shop.look", ({ cart }) => shapeOf(cart));
const clean = steps.define("shop.clean", requireGuarded);
const strict = steps.define("shop.strict", { execute: ({ cart }) => shapeOf(cart), argsSchema: {
  properties: { filled: { default: 1 }, cart: { additionalProperties: false,
    properties: { numbers: { items: { type: "integer" } } } } } } });
const inner = functions.workflow("shop.inner", (_, { cart }) => [shapeOf(cart), cart]);
const send = functions.workflow("shop.send", async (flow, args) => {
  const cart = new Cart();
  flow.defer(clean, cart);
  return { jobs: [await flow.submit(inner.job({ cart })),
    await flow.submit(inner.job({ cart }, { key: "submitted" }))],
  shapes: [shapeOf(args), await flow.run(look, { cart }), await flow.run(look, { cart, $a: 1 }),
    await flow.run(look, { cart, padding: "x".repeat(1000 << 10) }),
    await flow.run(strict, { cart }), await flow.run("shop.look", { cart })] };
});
const SENT = [EXACT, GUARDED, GUARDED, EXACT, EXACT, PLAIN];
const receive = functions.workflow("shop.receive", async (flow) => {
  const [cart] = await flow.run(make);
  const [shape, returned] = await flow.workflow(inner, { cart });
  return [shapeOf(cart), shape, shapeOf(returned), shapeOf((await flow.run("shop.make"))[0])];
});
const RECEIVED = [GUARDED, GUARDED, GUARDED, PLAIN];
const undo = functions.workflow("shop.undo", async (flow) => {
  await flow.run(make);
  await flow.run(look, { cart: new Cart() }, { compensate: { step: clean, args: new Cart() } });
  throw new CallRefused("no");
});
const late = functions.workflow("shop.late", async (flow) => {
  const [cart] = await flow.run(make);
  flow.set("made", true);
  await flow.event("wake");
  requireGuarded(cart);
});

async function checkKit() {
  const kit = new WorkflowKit(functions).event("wake");
  assert.deepEqual((await kit.run(send, new Cart())).output.shapes, SENT);
  const run = await kit.run(receive);
  assert.deepEqual(run.output, RECEIVED);
  assert.deepEqual(run.operations[0].output, [{ numbers: NUMBERS }]);
  await kit.replay(run.history);
  assert.equal((await kit.run(undo)).compensated.length, 2);
  assert.ifError((await kit.run(late)).error);
}

async function checkClient() {
  const [client, wait] = [new Client(), { timeout: 60_000 }];
  const { jobs, shapes } = (await client.run(send.job(new Cart(), { key: "a" }), wait)).output;
  assert.deepEqual(shapes, SENT);
  assert.equal((await client.wait(jobs[0], wait)).output[0], GUARDED);
  const [shape, output] = (await client.wait(jobs[1], wait)).output;
  assert.deepEqual([shape, shapeOf(output)], [EXACT, PLAIN]);
  // A job that is written by hand has the same content.
  for (const [id, key, args] of [["send", "a", new Cart()],
    ["inner", "submitted", { cart: new Cart() }]]) {
    const step = `shop.${id}`;
    assert.ok((await client.submit({ name: step, key, steps: [{ id, step, args }] })).existing);
  }
  assert.deepEqual((await client.run(receive.job(), wait)).output, RECEIVED);
  assert.equal((await client.run(undo.job(), wait)).state, "compensated");
  const { id } = await client.start(late);
  await client.value(id, "made", { wait: wait.timeout });
  console.log(id);
}

const roles = { kit: checkKit, client: checkClient, steps: () => steps.run(),
  functions: () => functions.run(), wake: () => new Client().sendEvent("wake") };
await roles[process.argv[2]]();
