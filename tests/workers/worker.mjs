// The worker of README.md in Node.js.

import { readFileSync } from "node:fs";
import { connect } from "node:net";
import { setTimeout } from "node:timers/promises";

import { parse, stringify } from "../../sdk/node/lib/json.js";
import {
  EffectUnknown, Failed, Refused, Retry, Suspend, Worker,
} from "../../sdk/node/lib/worker.js";

const CHECK = JSON.parse(process.env.CHECK);
const FIELDS = ["step_type", "phase", "tenant", "job", "step", "attempt", "outcome_unknown",
  "idempotency_key", "execute_key", "fencing_token", "output", "checkpoint", "traceparent",
  "tracestate", "labels"];
const OUTCOMES = { retry: Retry, refused: Refused, failed: Failed, effect_unknown: EffectUnknown };

const ACTIONS = {
  poll() {},
  beat: (call, fields) => call.heartbeat(fields),
  save: (call, { checkpoint }) => call.save(checkpoint),
  log: (call, { message }) => call.log.warn(message),
  publish: (call, { type, body, id }) => call.publish(type, body, { id }),
  block: (_, { pipe }) => readFileSync(pipe),
  await_stop: (call) => setTimeout(3_600_000, null, { signal: call.signal }),
};

function finish(verb, { output, outcome, code, message, details, checkpoint, after_ms: afterMs }) {
  if (verb === "raise") throw new OUTCOMES[outcome](code, message, { details });
  if (verb === "suspend") throw new Suspend({ afterMs, checkpoint });
  if (verb === "throw") throw new Error(message);
  return { return: output, return_unencodable: NaN, took_effect: { tookEffect: true, output },
    no_effect: { tookEffect: false } }[verb];
}

async function obey(args, call) {
  const test = connect(CHECK.socket).setEncoding("utf8");
  const send = (value) => test.write(`${stringify(value)}\n`);
  send({ worker: CHECK.name, args, ...Object.fromEntries(FIELDS.map(
    (name) => [name, call[name.replace(/_(.)/g, (_, letter) => letter.toUpperCase())]])) });
  let line = "";
  // Leaving the loop closes the socket.
  for await (const piece of test) {
    line += piece;
    if (!piece.endsWith("\n")) continue;
    const { do: verb, ...fields } = parse(line);
    line = "";
    if (!(verb in ACTIONS)) return finish(verb, fields);
    await ACTIONS[verb](call, fields);
    send({ stopped: call.cancelled });
  }
  throw new Error("the test has closed the connection");
}

let count = 0;
const argsSchema = { type: "object", required: ["order"], additionalProperties: false,
  properties: CHECK.build === "1" ? { order: {} } : { order: {}, coupon: { type: "string" } } };

export const worker = new Worker({ name: CHECK.name, concurrency: CHECK.slots, build: CHECK.build,
  labels: CHECK.labels, exits: CHECK.exits,
  graceMs: CHECK.grace_ms, stopLimitMs: CHECK.stop_limit_ms })
  .step("check.plain", obey)
  .step("check.saga", { execute: obey, compensate: obey })
  .step("check.probed", { execute: obey, probe: obey })
  .step("check.beating", { execute: obey, heartbeatMs: 4000 })
  .step("check.count", (args, call) => (args.directed ? obey(args, call) : ++count))
  .step("check.queued_node", { execute: obey, priority: 5,
    queue: { per_key: { key: "args.account", concurrency: 1 } } })
  .step("check.order", { execute: obey, compensate: obey, argsSchema });
if (process.argv[1].endsWith("worker.mjs")) await worker.run();
