"use strict";
// The classes and loops of instance_classes.py in Node.js.

const { z } = require("zod");
const { Refused, Worker } = require("../../sdk/node/lib/worker.js");

const VERSION = Number(process.env.VERSION);
const FEE = 30;
const amount = z.object({ cents: z.int() });
const worker = new Worker();
module.exports = { worker };

class Wallet {
  balance = 0;
  items = [];

  topUp(flow, { cents }) {
    return this.balance += cents;
  }

  async buy(flow, { item, cents }) {
    this.balance -= cents;
    this.items.push(item);
    flow.send(wallet.topUp, "till", { cents });
    await flow.run("api.call", { name: item });
    if (this.balance < 0) throw new Refused("no_funds", `${flow.instance} cannot pay`);
    return { item, balance: this.balance };
  }

  promise(flow, { cents, millis }) {
    flow.send(wallet.topUp, flow.instance, { cents }, { delay: `${millis}ms` });
  }

  close(flow) {
    flow.clearState();
    return this.balance;
  }
}

const wallet = worker.instance("shop.wallet", Wallet, {
  requests: { topUp: { argsSchema: amount }, buy: {}, promise: {}, close: {} },
});

worker.workflow("shop.order", async (flow, { wallet: name, cents }) => {
  const compensate = { request: wallet.topUp, args: { cents } };
  const receipt = await flow.call(wallet.buy, name, { item: "lamp", cents }, { compensate });
  await flow.run("api.call", { name: "ship" });
  return receipt.balance;
});

class FirstCard {
  cents = 0;

  add(flow, { cents }) {
    return this.cents += cents;
  }
}

class SecondCard {
  cents = 0;
  visits = 0;

  add(flow, { cents }) {
    return this.cents += cents - FEE;
  }

  visit() {
    return ++this.visits;
  }
}

class RenamedCard {
  total = 0;
  visits = 0;

  add(flow, { cents }) {
    return this.total += cents - FEE;
  }
}

class MigratedCard extends RenamedCard {
  static migrate({ cents, ...state }) {
    return { total: cents, ...state };
  }
}

const Card = [FirstCard, SecondCard, RenamedCard][VERSION - 1] ?? MigratedCard;
worker.instance(VERSION === 5 ? "shop.pass" : "shop.card", Card, {
  requests: VERSION === 2 ? ["add", "visit"] : ["add"],
});

worker.workflow("shop.loop", async (flow, { balance = 0 }) => {
  const keys = VERSION === 1 ? ["top_up", "buy"] : ["top_up", "buy", "refund"];
  while (!flow.shouldContinue) {
    const event = await flow.event(keys, { schema: amount });
    if (event.key === "buy") {
      await flow.run("api.call", { name: `pay${event.data.cents}` });
      balance -= event.data.cents;
    } else {
      balance += event.data.cents - (VERSION >= 3 ? FEE : 0);
    }
    flow.reply(event, balance);
  }
  await flow.continueAsNew({ balance });
});

worker.workflow("shop.batches", async (flow, { balance = 0 }) => {
  while (!flow.shouldContinue) {
    for (const event of await flow.events("top_up", { limit: 3, linger: "1h", schema: amount })) {
      flow.reply(event, balance += event.data.cents);
    }
  }
  await flow.continueAsNew({ balance });
});
