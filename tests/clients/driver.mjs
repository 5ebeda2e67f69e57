// The Node.js application of the shared scenarios; see applications.py.

import { createInterface } from "node:readline";

import {
  Client, Outbox, StepdError, cel, literal, ref, secret, text,
} from "../../sdk/node/lib/index.js";
import { parse, stringify } from "../../sdk/node/lib/json.js";

const REFERENCES = { cel, literal, ref, secret, text };

/** Makes the calls that `made` of applications.py stands for. */
function withReferences(value) {
  if (Array.isArray(value)) return value.map(withReferences);
  if (typeof value !== "object" || !value) return value;
  const fields = Object.entries(value).map(([name, item]) => [name, withReferences(item)]);
  const [name = "", given] = fields[0] ?? [];
  return name.endsWith("()") ? REFERENCES[name.slice(0, -2)](...given) : Object.fromEntries(fields);
}

/** The application's own failure. */
class Declined extends Error {
  name = "Declined";
}

const lines = createInterface({ input: process.stdin })[Symbol.asyncIterator]();
let client;
let shop;

async function pauseAt(point, command) {
  if (command.pause !== point) return;
  console.log('{"paused": true}');
  await lines.next();
}

function sqlShop(connection) {
  return {
    connection,
    begin: () => connection.query("BEGIN"),
    insert: (given, cart) => given.query(`INSERT INTO orders VALUES ('${cart}')`),
    end: (commit, given = connection) => given.query(commit ? "COMMIT" : "ROLLBACK"),
  };
}

async function openShop(driver, url) {
  if (driver === "mongodb") {
    const mongo = new (await import("mongodb")).MongoClient(url);
    const [session, db] = [mongo.startSession(), mongo.db()];
    return {
      connection: { session, db },
      begin: (w = "majority") => session.startTransaction({ writeConcern: { w } }),
      insert: (_, cart) => db.collection("orders").insertOne({ cart }, { session }),
      end: (commit) => (commit ? session.commitTransaction() : session.abortTransaction()),
    };
  }
  const library = (await import(driver.startsWith("pg") ? "pg" : "mysql2/promise")).default;
  // With one connection in a pool, a scenario hangs if the client does not give it back.
  if (driver === "pg pool") return sqlShop(new library.Pool({ connectionString: url, max: 1 }));
  if (driver === "mysql2 pool") return sqlShop(library.createPool(`${url}?connectionLimit=1`));
  const connection =
    await (driver === "pg" ? new library.Client(url) : library.createConnection(url));
  connection.on("error", () => {});
  if (driver === "pg") await connection.connect();
  return sqlShop(connection);
}

async function insertOrder(connection, c) {
  await pauseAt("row", c);
  await shop.insert(connection, c.cart);
  await pauseAt("order", c);
  if (c.then?.startsWith("commit")) {
    await shop.end(true, connection);
    await pauseAt("own commit", c);
  }
  if (c.then?.endsWith("fail")) throw new Declined();
  return c.output;
}

async function inTransaction(c, write) {
  if (c.begin ?? true) await shop.begin(...c.w ?? []);
  try {
    await write(shop.connection);
  } catch (error) {
    if (c.begin ?? true) await shop.end(false);
    throw error;
  }
  await pauseAt("written", c);
  await shop.end(!c.lost);
  await pauseAt("committed", c);
}

async function all(items) {
  const list = [];
  for await (const item of items) list.push(item);
  return list;
}

const withSucceeded = (job) => ({ ...job, succeeded: job.succeeded });

const commands = {
  connect(c) {
    client = new Client({
      server: c.server, tenant: c.tenant, tokenFile: c.token_file, caFile: c.ca_file,
      timeout: c.timeout_ms ?? 60_000, defaults: c.defaults,
    });
  },
  async open(c) {
    shop = await openShop(c.driver, c.url);
  },
  run: (c) => client.run(c.job, { timeout: c.timeout_ms }).then(withSucceeded),
  submit: (c) => client.submit(c.job),
  schedule_job: (c) => client.schedule(c.name, "0 0 1 1 *", c.job),
  job: (c) => client.job(c.id).then(withSucceeded),
  wait: (c) => client.wait(c.id, { timeout: c.timeout_ms }).then(withSucceeded),
  async follow(c) {
    const rows = [];
    for await (const { kind, data } of client.follow(c.id)) {
      if (kind === "settled") return { rows, state: data.state };
      if (kind === "journal" && rows.push(data.row) === 1) await pauseAt("row", c);
    }
  },
  async search(c) {
    for (const [name, text] of Object.entries(c.times ?? {})) c.filter[name] = new Date(text);
    return (await all(client.search(c.filter))).map((job) => job.id);
  },
  event: (c) => client.sendEvent(c.key, c.data, { id: c.id }),
  send: (c) => client.send(c.function, c.instance, c.key, c.data, { id: c.id }),
  reply: (c) => client.reply(c.id, { wait: c.timeout_ms ?? 60_000 }),
  instance: (c) => client.instance(c.function, c.instance),
  publish: (c) => client.publish(c.type, c.body, { id: c.id }),
  async act(c) {
    if (c.verb === "rerun_again") return (await client.rerun(c.id, { again: true })).job;
    if (c.verb === "rerun_failed") {
      return (await client.rerun(c.id, { failed: true, repeatCleanups: true })).job;
    }
    const more = { skip: ["it"], abandon: ["it"], resolve: ["it", "done"], priority: [7],
      delay: [{ delay: "2h" }], run_at: [{ runAt: new Date(1e12) }] };
    const verb = c.verb.replace("priority", "setPriority").replace(/delay|run_at/, "reschedule");
    return (await client[verb](c.id, ...more[c.verb] ?? [], { reason: "test" })).job ?? c.id;
  },
  delete: (c) => client.delete(c.id),
  simple: (c) => client.transaction(shop.connection, c.name, c.job, (it) => insertOrder(it, c)),
  async manual(c) {
    const start = await client.prepare(c.name, c.job);
    if (start.committed) return { job: start.id, repeated: true };
    await pauseAt("prepared", c);
    await inTransaction(c, async (connection) => {
      await start.writeRow(connection, c.row_first ? undefined : c.output);
      const output = await insertOrder(connection, c);
      if (c.row_first) await start.writeOutput(connection, output);
    });
    return { job: start.id, repeated: false, confirmed: await start.submit() };
  },
  outbox: (c) => inTransaction(c, async (connection) => {
    const outbox = new Outbox(connection);
    await outbox.submit(c.job);
    await outbox.publish("shop.ordered", c.output, { correlation: c.cart });
    await insertOrder(connection, c);
  }),
  nested: (c) => inTransaction(c, () => commands.simple(c)),
  async together(c) {
    const runs = await Promise.allSettled(c.orders.map(commands.simple));
    return runs.map((run) => run.reason?.code ?? run.status);
  },
};

for (let line = await lines.next(); !line.done; line = await lines.next()) {
  const given = parse(line.value);
  const command = line.value.includes('()"') ? withReferences(given) : given;
  try {
    console.log(stringify({ result: await commands[command.do](command) ?? null }));
  } catch (error) {
    if (!(error instanceof StepdError || error instanceof Declined)) throw error;
    const { name, message, code = "", job, key } = error;
    console.log(stringify({ error: name, message, code, job, key }));
  }
}
process.exit();
