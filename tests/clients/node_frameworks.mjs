// Transactions that Knex, Drizzle or a pool own. node_test.py provides $DATABASE_URL and $DIALECT.

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";

import { sql } from "drizzle-orm";
import knex from "knex";

import { Client, Outbox, ref, tableStatements } from "../../sdk/node/lib/index.js";

const { DATABASE_URL: url, DIALECT: dialect } = process.env;
const isPostgres = dialect === "postgres";
const client = new Client();
const library = (await import(isPostgres ? "pg" : "mysql2/promise")).default;
const pool = isPostgres ? new library.Pool({ connectionString: url, max: 1 })
  : library.createPool(`${url}?connectionLimit=1`);
const { drizzle } = await import(`drizzle-orm/${isPostgres ? "node-postgres" : "mysql2"}`);
const rowsIn = (result) => (isPostgres ? result.rowCount : result[0].affectedRows);

const frameworks = {
  knex: {
    // Knex's own parser drops the socket's folder from a PostgreSQL URL.
    db: knex(isPostgres ? { client: "pg", connection: { connectionString: url } }
      : { client: "mysql2", connection: url }),
    sqlIn: (trx) => (text) => trx.raw(isPostgres ? text.replaceAll("?", "\\?") : text).then(rowsIn),
  },
  drizzle: { db: drizzle(pool), sqlIn: (tx) => (text) => tx.execute(sql.raw(text)).then(rowsIn) },
};

const jobOf = (key, checkAfter = "1h") => ({
  key, name: key, steps: [{ id: "it", step: "demo.noop" }],
  output: ref("/steps/transaction/output"), transaction: { check_after: checkAfter },
});
const order = (cart) => `INSERT INTO orders VALUES ('${cart}')`;
const settled = (id) => client.wait(id, { timeout: 60_000 });

async function until(fact) {
  for (;;) {
    const found = await fact();
    if (found) return found;
    await sleep(20);
  }
}

async function commits(name, { db, sqlIn }) {
  const start = await client.prepare("shop", jobOf(name));
  await db.transaction(async (tx) => {
    await start.writeRow(sqlIn(tx));
    await sqlIn(tx)(order(name));
    await start.writeOutput(sqlIn(tx), null);
    await start.writeOutput(sqlIn(tx), { id: 2n ** 60n });
    await assert.rejects(tx.transaction(async (nested) => {
      await start.writeOutput(sqlIn(nested), "rolled back");
      throw new RangeError();
    }), RangeError);
  });
  assert.equal(await start.submit(), true);
  assert.deepEqual((await settled(start.id)).output, { id: 2n ** 60n });
  assert.equal((await client.prepare("shop", jobOf(name))).committed, true);
}

async function rollsBack(name, { db, sqlIn }) {
  for (const isNested of [false, true]) {
    const start = await client.prepare("shop", jobOf(`${name} ${isNested}`));
    const failing = (outer) => assert.rejects(outer.transaction(async (tx) => {
      await sqlIn(tx)(order("rolled back"));
      await start.writeRow(sqlIn(tx));
      throw new RangeError();
    }), RangeError);
    await (isNested ? db.transaction(failing) : failing(db));
    await start.submit();
    assert.equal((await settled(start.id)).state, "discarded");
    await assert.rejects(db.transaction((tx) => start.writeRow(sqlIn(tx))),
      { name: "RowTaken", code: isPostgres ? "23505" : "1062", message: /^duplicate/i });
  }
}

async function refusesMistakes(name, { db, sqlIn }) {
  const start = await client.prepare("shop", jobOf(`${name} mistakes`));
  const writing = (connectionOf) => db.transaction((tx) => start.writeRow(connectionOf(tx)));
  const advice = { code: "unsupported_connection", message: /a function that runs SQL/ };
  await assert.rejects(writing((tx) => tx), advice);
  await assert.rejects(client.transaction(db, "shop", jobOf("never"), assert.fail), advice);
  await assert.rejects(writing(() => () => {}), { code: "no_row_count" });
  await assert.rejects(writing((tx) => (text) => sqlIn(tx)(text.replaceAll("_once", "_once_x"))),
    { name: "DatabaseFailed", message: /^(?!.*INSERT).*stepctl database table shop/s });
}

async function usesOutbox(name, { db, sqlIn }) {
  const correlation = `${name}'s \\' 42\\`;
  await db.transaction(async (tx) => {
    await assert.rejects(tx.transaction(async (nested) => {
      await new Outbox(sqlIn(nested)).publish(`shop.${name}`, { lost: true });
      throw new RangeError();
    }), RangeError);
    await new Outbox(sqlIn(tx)).publish(`shop.${name}`, {}, { correlation });
  });
  return async () => {
    const { messages } = await client.request("GET", `/v1/messages?type=shop.${name}`);
    return messages.length > 0 && !assert.deepEqual(messages.map((one) => one.correlation),
      [correlation]);
  };
}

/** The pool has one connection, so a query during a request to stepd proves that it is free. */
async function holdsNoConnection() {
  const { Transport } = (await import("../../sdk/node/lib/transport.js")).default;
  const { call } = Transport.prototype;
  const asked = [];
  Transport.prototype.call = async function (method, path, ...more) {
    await pool.query("SELECT 1");
    asked.push(path.split(/[/:]/).at(-1));
    return call.call(this, method, path, ...more);
  };
  await client.transaction(pool, "shop", jobOf("pooled"), (db) => db.query(order("pooled")));
  await assert.rejects(client.transaction(pool, "shop", jobOf("failed"), () => {
    throw new RangeError();
  }), RangeError);
  const start = await client.prepare("shop", jobOf("unwritten"));
  await assert.rejects(frameworks.drizzle.db.transaction(() => start.writeRow(() => 0)),
    { code: "wrong_database" });
  await client.prepare("shop", jobOf("next"));
  Transport.prototype.call = call;
  assert.deepEqual(asked, ["jobs", "submit", "jobs", "check", "jobs", "check", "jobs"]);
}

async function outlastsBusyPool() {
  const held = await (isPostgres ? pool.connect() : pool.getConnection());
  const placing = client.transaction(pool, "shop", jobOf("late"), (db) => db.query(order("late")));
  const first = await until(async () => (await client.search({ name: "late" }).next()).value);
  await client.request("POST", `/v1/jobs/${first.id}:check`, { wait: "60s" });
  held.release();
  const { job } = await placing;
  assert.notEqual(job, first.id);
  assert.equal((await settled(job)).state, "succeeded");
}

assert.equal(tableStatements(dialect, "shop").map((one) => `${one};\n`).join(""),
  process.env.TABLES);
const published = [];
for (const [name, framework] of Object.entries(frameworks)) {
  published.push(await usesOutbox(name, framework));
  for (const check of [commits, rollsBack, refusesMistakes]) await check(name, framework);
}
await holdsNoConnection();
await outlastsBusyPool();
for (const isPublished of published) await until(isPublished);
await frameworks.knex.db.destroy();
await pool.end();
