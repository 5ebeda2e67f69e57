"use strict";
// The worker of everyday_functions_test.py. Only the last two functions are not in Python too.

const { setTimeout: pause } = require("node:timers/promises");
const { Refused, Suspend, Worker } = require("../../sdk/node/lib/worker.js");

const VERSION = Number(process.env.VERSION);
const worker = new Worker();
const ballast = [];
module.exports = { worker };

const say = worker.define("app.say", ({ what }) => {
  if (what === "never") throw new Suspend({ afterMs: 3_600_000 });
  if (what === "no") throw new Refused("no_route");
  if (what !== "ballast") return what;
  globalThis.gc();
  return String(ballast.filter((each) => each.deref()).length);
});

worker.workflow("app.invite", async (flow) => {
  const said = await flow.run(say, { what: `text ${VERSION}` });
  for (let round = 0; round < 2; round++) await flow.event(flow.outermostJob);
  return said;
});

const remind = worker.workflow("app.remind", async (flow) => {
  for (let round = 0; round < 2; round++) {
    await flow.sleep(VERSION);
    await flow.event(flow.outermostJob, `${VERSION}d`);
  }
});

worker.workflow("app.outer", (flow) => flow.workflow(remind, {}));

worker.workflow("app.swap", (flow) => flow.first(flow.event(flow.job, VERSION === 1 ? "3d" : {}),
  ...(VERSION === 1 ? ["1d", "2d"] : ["2d", "1d"]).map((time) => flow.sleep(time))));

if (VERSION === 1) worker.workflow("app.retired", (flow) => flow.event(flow.job));

worker.workflow("app.count", async (flow) => {
  let votes = 0;
  const early = await flow.condition(() => votes, 1);
  void (async () => {
    while (await flow.event("vote")) {
      flow.unset(`vote ${votes}`);
      flow.set(`vote ${++votes}`, "x".repeat(60_000));
    }
  })();
  return [early, await flow.condition(() => votes === 6, "1d"), votes];
});

worker.workflow("app.hold", async (flow) => {
  ballast.push(new WeakRef(flow));
  void (async () => {
    await flow.run(say, { what: "never" });
  })();
  await flow.event(flow.job);
  return flow.job;
});

worker.workflow("app.throw", (_, { customer }) => customer.name);

worker.workflow("app.stray", async (flow) => {
  flow.event("withdraw");
  await (VERSION === 1 ? pause(1) : flow.sleep(1));
  const cut = "a\u{1F600}".slice(0, 2);
  return [cut, await flow.run(say, { what: cut })];
});

worker.workflow("app.any", (flow) => Promise.any([1, 2].map(() => flow.run(say, { what: "no" }))));
