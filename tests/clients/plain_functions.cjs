"use strict";
// The functions of plain_functions.py in Node.js.

const { z } = require("zod");
const { Refused, StepFailed, Worker } = require("../../sdk/node/lib/worker.js");

const FIELD = process.env.VERSION === "2" ? "total" : "cents";
const worker = new Worker();
module.exports = { worker };

const call = (flow, name) => flow.run("api.call", { name });

const square = worker.define("plain.square", ({ number }) => {
  if (number < 0) throw new Refused("negative");
  return number * number;
});

async function holdLock(flow) {
  await call(flow, "lock");
  try {
    await call(flow, "work");
    await flow.event("go");
  } finally {
    await flow.cleanup(() => call(flow, "unlock"));
  }
}

const locked = worker.workflow("plain.locked", holdLock);

worker.workflow("plain.siblings", async (flow, { gathers }) => {
  const ship = async () => {
    await flow.event("ship");
    await call(flow, "ship");
  };
  const holder = holdLock(flow);
  await (gathers ? Promise.all([holder, ship()]) : ship());
  return "shipped";
});

worker.workflow("plain.outer", async (flow) => {
  await call(flow, "open");
  try {
    await flow.workflow(locked, {});
    await call(flow, "report");
  } finally {
    await flow.cleanup(async () => {
      await call(flow, "close");
    });
  }
});

worker.workflow("plain.mails", async (flow) => {
  for (let number = 0; number < 4; number++) {
    try {
      await call(flow, `mail${number}`);
    } catch {
      // The other mails are still sent.
    }
  }
});

worker.workflow("plain.stubborn", async (flow) => {
  try {
    await flow.event("go");
  } finally {
    await call(flow, "ship");
  }
});

worker.workflow("plain.forgetful", async (flow) => {
  await call(flow, "charge");
  call(flow, "ship");
});

worker.workflow("plain.approval", async (flow) => {
  await call(flow, "ask");
  for (const pause of ["1ms", "1ms", "1d"]) {
    const approved = await Promise.race([flow.event("approve"), flow.sleep(pause)]);
    if (approved) return approved.data;
    await call(flow, "remind");
  }
  return "expired";
});

worker.workflow("plain.invoice", {
  argsSchema: z.object({ [FIELD]: z.number().default(0) }),
  async execute(flow, bill) {
    await flow.event("go");
    await call(flow, `charge${bill[FIELD]}`);
  },
});

worker.workflow("plain.selector", async (flow) => {
  const names = ["a", "b", "c"];
  const pending = names.map((name) => call(flow, name));
  while (pending.length > 0) {
    const index = await flow.next(pending);
    await pending.splice(index, 1)[0];
    await call(flow, `got-${names.splice(index, 1)[0]}`);
  }
});

const item = worker.workflow("plain.item", async (flow, { number }) => {
  await call(flow, `item${number}`);
  return number * number;
});

worker.workflow("plain.window", async (flow, { numbers }) => {
  const started = [];
  const running = [];
  for (const number of numbers) {
    if (running.length === 2) await running.splice(await flow.next(running), 1)[0];
    started.push(flow.workflow(item, { number }));
    running.push(started.at(-1));
  }
  return Promise.all(started);
});

worker.workflow("plain.items", (flow, { numbers }) =>
  flow.map(item, numbers.map((number) => ({ number })), { parallel: 2 }));

worker.workflow("plain.squares", (flow, { numbers }) =>
  flow.map(square, numbers.map((number) => ({ number }))));

worker.workflow("plain.batch", async (flow, { numbers }) => {
  try {
    await flow.map("api.call", numbers.map((number) => ({ name: `item${number}` })), { parallel: 2 });
  } catch (error) {
    if (!(error instanceof StepFailed)) throw error;
    await call(flow, "caught");
  }
});
