// Only compiled, in the project of projects_test.py: `stepd` is the installed package, `source` is
// sdk/node, and stepd-api.d.ts was generated from the daemon's OpenAPI document.

import type { ClientSession, Db } from "mongodb";
import type * as mysql from "mysql2/promise";
import type * as pg from "pg";
import * as stepd from "stepd";
import * as steps from "stepd/steps";
import * as testing from "stepd/testing";
import * as worker from "stepd/worker";
import { z } from "zod";

import clientSource from "./source/lib/index.js";
import stepsSource from "./source/lib/steps.js";
import workerSource from "./source/lib/worker.js";
import type { components, paths } from "./stepd-api.js";

export const implementsClient: Omit<typeof stepd, "default"> = clientSource;
export const implementsSteps: Omit<typeof steps, "default"> = stepsSource;
export const implementsWorker: Omit<typeof worker, "default"> = workerSource;

export const shop: worker.Worker = new worker.Worker({ concurrency: 2 }).include(new steps.Steps())
  .step("shop.export", {
    heartbeatMs: 1000,
    async execute({ url }: { url: string }, call) {
      call.heartbeat({ progress: 0.5, checkpoint: 1 });
      // @ts-expect-error: progress is a number
      call.heartbeat({ progress: "half" });
      return (await fetch(url, { signal: call.signal })).status;
    },
    compensate: (_, call) => call.output satisfies number | undefined,
  });
export const pay: worker.Task<{ cents: number }, string> =
  shop.define("shop.pay", ({ cents }: { cents: number }) => `${cents}`,
    { compensate: ({ cents }, call) => [cents.toFixed(), call.output?.length] });
shop.define("shop.tip", ({ cents }) => cents.toFixed(),
  { argsSchema: z.object({ cents: z.number() }) }).job({ cents: 1 });
shop.workflow("shop.buy", (flow) => flow.run(pay, { cents: 1 }), { queue: "orders" });
// @ts-expect-error: the option is `compensate`
shop.step("shop.send", () => {}, { undo() {} });
// @ts-expect-error: the option is `graceMs`
new worker.Worker({ grace: 1 });

// A test builds a `Call` from these members alone.
const literal: steps.Call<number> = {
  stepType: "shop.count", tenant: "default", job: "1", step: "count", attempt: 1,
  outcomeUnknown: false, idempotencyKey: "key", executeKey: "key", timeLeftMs: 1000,
};
const count: steps.StepDefinition<object, number> = { execute: (_, call) => call.attempt };
count.execute({}, literal);
count.compensate?.({}, literal);
shop.step("shop.count", count).step("shop.wait", {
  execute: (_: object, call: worker.ActiveCall) => call.sleep(1).then(() => 1),
  compensate: (_, call: worker.ActiveCall<number>) => call.heartbeat(),
});

const reserve = shop.define("shop.reserve", async ({ order }: { order: number }) => ({ order }));
const call = shop.define("shop.call", {
  execute: (args: { id: string; timeout?: number; headers: { key: string } }) => args.id,
});
const tidy = shop.define("shop.tidy", () => {});
const order = shop.workflow("shop.order", async (flow, { order }: { order: number }) => {
  (await flow.run(reserve, { order })).order satisfies number;
  await flow.run(tidy);
  // @ts-expect-error: the argument is `order`
  await flow.run(reserve, { ordre: order });
  // @ts-expect-error: there is no argument `rush`
  await flow.run(reserve, { order, rush: true });
  // @ts-expect-error: the arguments are missing
  await flow.run(reserve);
  // @ts-expect-error: a secret is no number
  await flow.run(reserve, { order: flow.secret("key") });
  // @ts-expect-error: the result is an object
  (await flow.run(reserve, { order })) satisfies string;
  await flow.run(call, { id: "a", timeout: 1, headers: { key: flow.secret("key") } },
    { id: "b", timeout: "1s", compensate: { step: reserve, args: { order } } });
  // @ts-expect-error: a compensation's arguments are typed too
  await flow.run("mail.send", {}, { compensate: { step: reserve, args: { ordre: order } } });
  (await flow.event<{ by: string }>("approve")).data.by satisfies string;
  // @ts-expect-error: the wait may time out
  (await flow.event("approve", { timeout: "1d" })).id satisfies string;
  const won = await flow.first(flow.run(reserve, { order }), flow.sleep("1h"));
  if (won.index === 0) won.value.order satisfies number;
  // @ts-expect-error: other promises are no operations
  await flow.first(Promise.resolve(1));
  return flow.run<string>("shop.ship", { order });
});
export const parent = shop.workflow("shop.parent", async (flow) => {
  // @ts-expect-error: a step is no workflow
  await flow.workflow(reserve, { order: 1 });
  return (await flow.workflow(order, { order: 1 })) satisfies string;
});

export async function start(client: stepd.Client, postgres: pg.Pool, single: pg.Client) {
  await client.start(order, { order: 42 }, { key: "order/42" });
  await client.start("shop.order", { order: 42 });
  await client.start(parent);
  await client.start(reserve, { order: 42 }, { delay: "1h" });
  // @ts-expect-error: a step's arguments are typed too
  await client.start(reserve, { order: "42" });
  (await client.run(reserve.job({ order: 42 }))).output?.order satisfies number | undefined;
  (await client.submitMany([reserve.job({ order: 42 })]))[0].id satisfies string;
  await client.schedule("nightly", "@daily", reserve.job({ order: 42 }), { overlap: "allow" });
  await new stepd.Outbox(single).start(reserve, { order: 42 });
  shop.lifespan(async () => () => postgres.end())
    .step("shop.next", (_, active) => active.submit(reserve.job({ order: 42 })))
    .step("shop.stop", (_, { signal }: import("stepd/worker").Call) => signal?.throwIfAborted());
  // @ts-expect-error: the argument is `order`
  await client.start(order, { order: 42, ordre: 42 });
  (await client.run(order.job({ order: 42 }))).output satisfies string | null;
  await client.transaction(postgres, "shop", order.job({ order: 42 }), () => {});
  await new stepd.Outbox(single).start(order, { order: 42 });
  const kit = new testing.WorkflowKit(shop).stub(reserve, (args) => args).stub("a.b", () => "");
  // @ts-expect-error: a stub has its step's types
  kit.stub(reserve, () => "reserved");
  (await kit.run(order, { order: 42 })).output satisfies string | undefined;
}

const Reminder = z.object({ due: z.iso.date().transform(Date.parse), to: z.string().default("") });
const remind = shop.define("shop.remind", { argsSchema: Reminder, limit: { rate: "5/s" },
  queue: { per_key: { key: "args.to", concurrency: 1 } }, execute: ({ due }) => due + 1 });
const renew = shop.workflow("shop.renew",
  { argsSchema: Reminder, priority: 1, execute: (flow, { to }) => flow.firstJob + to.trim() });
const loose = shop.define("shop.loose",
  { argsSchema: z.toJSONSchema(z.object({ id: z.int() })), execute: (args: object) => args });

export async function test(kit: testing.TaskKit) {
  (await kit.run(remind, { due: "2030-01-01" }, { lastAttempt: true })) satisfies number;
  renew.job({ due: "2030-01-01" }, { priority: null });
  // @ts-expect-error: a sender passes the schema's input
  remind.job({ due: 1 });
  await stepd.currentCall()?.save(1, { jobs: { one: loose.job({} as object) } });
}

type Body = paths["/v1/jobs"]["post"]["requestBody"]["content"]["application/json"];
export const job: Body = {
  steps: [{ id: "a", step: "demo.greet", args: { name: "Ada" }, retry: { initial: "1s" } }],
};
// @ts-expect-error: a step needs an id
export const withoutId: Body = { steps: [{ step: "demo.noop" }] };

type Schemas = components["schemas"];
export const responses = (
  found: Schemas["Job"], line: Schemas["JobLine"], sent: Schemas["EventSent"],
  published: Schemas["MessagePublished"], acted: Schemas["VerbAnswer"],
): [stepd.Job, stepd.JobSummary, stepd.EventSent, stepd.MessagePublished, stepd.ActionResult] =>
  [found, line, sent, published, acted];

export async function use(client: stepd.Client, postgres: pg.Pool, single: pg.Client,
  pool: mysql.Pool, connection: mysql.Connection, session: ClientSession, db: Db) {
  const done = await client.run<{ text: string }>(job);
  done.succeeded satisfies boolean;
  // @ts-expect-error: the field is `steps`
  await client.submit({ stpes: [] });
  await client.transaction(postgres, "shop", job, (it) => it satisfies pg.PoolClient);
  await client.transaction(single, "shop", job, (it) => it satisfies pg.Client);
  await client.transaction(pool, "shop", job, (it) => it satisfies mysql.PoolConnection);
  await client.transaction(connection, "shop", job, (it) => it satisfies mysql.Connection);
  await client.transaction({ session, db }, "shop", job, (it) => it satisfies ClientSession);
  // @ts-expect-error: the callback's parameter is typed
  await client.transaction(postgres, "shop", job, (it) => it.qeury("SELECT 1"));
  for (const it of [single, connection, { session, db }]) await new stepd.Outbox(it).submit(job);
  await new stepd.Outbox(async (sql) => (await single.query(sql)).rowCount).submit(job);
  // @ts-expect-error: the function returns the number of rows
  await new stepd.Outbox((sql) => single.query(sql)).submit(job);
  return done.output?.text.length;
}

// A method may name its class's handle, and still have an inferred result.
class Wallet {
  balance = 0;
  seen = new Map<string, Date>();
  topUp(_: worker.Flow, { cents }: { cents: number }) { return this.balance += cents; }
  async give(flow: worker.Flow, { to }: { to: string }) {
    flow.send(wallet.topUp, to, { cents: 1 }, { delay: "1m" });
    return { at: flow.now() };
  }
  close(flow: worker.Flow) { flow.clearState(); }
  helper() { return this.balance; }
}
const cents = z.object({ cents: z.number().default(1) });
const wallet = new worker.Worker().instance("shop.wallet", Wallet,
  { requests: { topUp: { argsSchema: cents }, give: {}, close: {} } });
const listed = new worker.Worker().instance("shop.wallet", Wallet, { requests: ["topUp"] });
// @ts-expect-error: the class has no such method
new worker.Worker().instance("shop.wallet", Wallet, { requests: ["topup"] });
// @ts-expect-error: the schema lacks `to`
new worker.Worker().instance("shop.wallet", Wallet, { requests: { give: { argsSchema: cents } } });

export async function requests(client: stepd.Client, flow: worker.Flow, kit: testing.WorkflowKit) {
  await client.call(wallet.topUp, "ada") satisfies number;
  (await client.reply(await client.send(wallet.give, "ada", { to: "bob" }))).at satisfies string;
  (await client.instance(wallet, "ada")).saved.seen satisfies Map<string, Date>;
  await client.send(wallet.close, "ada");
  // @ts-expect-error: `cents` is missing
  await client.send(listed.topUp, "ada");
  // @ts-expect-error: `to` is a string
  await flow.send(wallet.give, "ada", { to: 1 });
  // @ts-expect-error: a helper is no request
  await flow.call(wallet.helper, "ada");
  await flow.call(listed.topUp, "ada", { cents: 5 },
    { compensate: { request: wallet.give, args: { to: "bob" } } }) satisfies number;
  const compensate = { request: wallet.give, args: { to: 1 } };
  // @ts-expect-error: the compensation's arguments are typed
  await flow.call(wallet.close, "ada", {}, { compensate });
  (await kit.call(wallet.topUp, "ada")).output satisfies number | undefined;
  kit.state(wallet, "ada")?.balance satisfies number | undefined;
  (await flow.event("pay", { schema: cents })).data.cents satisfies number;
  (await flow.events(["pay"], { schema: cents, limit: 9 }))[0].data.cents satisfies number;
  (await flow.event<{ n: 1 }>(["pay"], { schema: { type: "object" } })).data.n satisfies 1;
}

// The generated types cover every filter and response.
for await (const job of new stepd.Client().search({ notice: "in_doubt", hasRerun: false })) {
  job.waits_code satisfies string | null | undefined;
}
// @ts-expect-error: the filter is `notice`
new stepd.Client().search({ notices: "in_doubt" });
const jobPage = await new stepd.Client().request<stepd.api.JobPage>("GET", "/v1/jobs");
jobPage.next satisfies string | null;
// Released programs fake these responses with the fields that they knew.
export const fakeEvent: stepd.EventSent = { id: "1", given_to: null, repeated: false };
export const fakeAction: stepd.ActionResult = { id: "1", request_id: "1" };
