"use strict";
// The steps of step_servers_test.py; shop.py has the same. Usage: shop.js PORT

const fs = require("node:fs");
const { EffectUnknown, Failed, Refused, Retry, Steps, Suspend } = require("stepd/steps");

const steps = new Steps({ token: "a long secret" });
const retry = { attemptsMax: 2, initialMs: 1, multiplier: 1.23456 };

steps.step("shop.next", {
  title: "Add one",
  argsSchema: { type: "object", required: ["number"], properties: { number: { type: "integer" } } },
  execute: async ({ number }) => BigInt(number) + 1n,
});

steps.step("shop.book", {
  retry,
  execute({ how }, { attempt, checkpoint = null, idempotencyKey }) {
    if (how === "suspend" && !checkpoint) {
      throw new Suspend({ afterMs: 10, checkpoint: { page: 2 } });
    }
    if (how === "retry" && attempt === 1) throw new Retry("busy", "", { afterMs: 10 });
    if (how === "crash" && attempt === 1) throw new RangeError("oops");
    if (how === "refuse") {
      throw new Refused("sold_out", "no seat is left", { details: { seats: 0 } });
    }
    if (how === "fail") throw new Failed("torn");
    return how === "nan" ? NaN : { key: idempotencyKey, attempt, checkpoint };
  },
  compensate(_, call) {
    fs.appendFileSync("cancelled", `${call.executeKey} ${call.output?.key ?? "none"}\n`);
  },
});

steps.step("shop.pay", {
  retry,
  execute(_, call) {
    if (call.attempt === 1) throw new EffectUnknown("line_cut");
    return "paid again";
  },
  probe: ({ arrives }) => ({ tookEffect: arrives, output: "found" }),
});

steps.step("shop.hold", {
  retry: { attemptsMax: 1 },
  async execute() {
    fs.writeFileSync("holding", "");
    await fs.promises.readFile("released"); // a FIFO
    return process.pid;
  },
});

steps.listen(Number(process.argv[2])).then((server) => {
  process.once("SIGTERM", () => server.close());
});
