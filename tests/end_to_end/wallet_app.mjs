// The wallet of wallet_app.py in Node.js.

import { appendFileSync, existsSync } from "node:fs";

import { Refused, StepFailed, Worker } from "../../sdk/node/lib/worker.js";

const { WALLET_CACHE = 100 } = process.env;
const worker = new Worker({ workflowCache: Number(WALLET_CACHE) });

const charge = worker.define("wallet.charge", {
  execute({ ledger, item }, call) {
    if (existsSync(`${ledger}.${item}`)) throw new Refused("declined", `${item} is declined`);
    appendFileSync(ledger, `charge ${item} ${call.idempotencyKey}\n`);
  },
  compensate: ({ ledger, item }) => appendFileSync(ledger, `refund ${item}\n`),
});

worker.workflow("wallet.wallet", async (flow, { balance = 0 }) => {
  while (!flow.shouldContinue) {
    const event = await flow.event("request");
    const { do: action, ledger } = event.data;
    if (action === "close") return balance;
    if (action === "hand_over") break;
    try {
      await flow.run(charge, { ledger, item: event.id });
    } catch (error) {
      if (!(error instanceof StepFailed)) throw error;
      flow.replyError(event, error);
      continue;
    }
    if (action === "twice") await flow.run(charge, { ledger, item: `${event.id}-2` });
    if (action === "hang") await flow.event("go");
    balance += 1;
    flow.reply(event, balance);
    flow.commit();
    if (action === "fail") {
      flow.reply("uncommitted", balance);
      throw new Refused("closed", "the wallet is closed");
    }
    if (action === "bug") throw new Error("a bug");
  }
  return flow.continueAsNew({ balance });
});

await worker.run();
