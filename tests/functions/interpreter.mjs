// The interpreter of README.md as a Node.js worker. Arguments: its name, and its cache's size.
// With the third argument `kit`, it runs the tests on its standard input in the test kit instead.

import { appendFileSync, existsSync } from "node:fs";
import { basename } from "node:path";
import { json } from "node:stream/consumers";
import { setTimeout } from "node:timers/promises";

import { WorkflowKit } from "../../sdk/node/lib/testing.js";
import {
  EffectUnknown, Failed, Refused, Retry, StepFailed, StepInDoubt, Worker,
} from "../../sdk/node/lib/worker.js";

const [NAME, CACHE, MODE] = process.argv.slice(2);
const VERSION = process.env.STEPD_BUILD; // deploys.py sets this.
const ERRORS = { refused: Refused, failed: Failed, unknown: EffectUnknown };
const worker = new Worker({ concurrency: 800, workflowCache: Number(CACHE) });

const record = (ledger, line) => appendFileSync(ledger, `${JSON.stringify(line)}\n`);
const recorder = (phase) => ({ ledger, name, seen }, call) =>
  record(ledger, { phase, name, key: call.executeKey, seen });

const isDeployed = (ledger) => VERSION === "new" || existsSync(`${ledger}.deployed`);

async function execute(args, call) {
  recorder("execute")(args, call);
  if (existsSync(`${args.ledger}.${args.name}.slow`)) await setTimeout(100);
  if (args.outcome === "deploy") record(`${args.ledger}.deployed`, {});
  if (args.outcome === "stuck" || (args.outcome === "flaky" && call.attempt < 7)) {
    throw new Retry(args.outcome);
  }
  if (args.outcome in ERRORS) throw new ERRORS[args.outcome](args.outcome);
  return `${args.name}.`;
}

const act = worker.define(`${NAME}.act`, execute);
const saga = worker.define(`${NAME}.saga`, { execute, compensate: recorder("compensate") });
const revert = worker.define(`${NAME}.revert`, recorder("revert"));

const suffixOf = (output) => (output?.timed_out ? "~" : output?.data ?? output ?? "");

function retryOf({ outcome, attempts = 1 }) {
  const delay = { stuck: { initialMs: 3.6e6, maxMs: 3.6e6 }, flaky: { initialMs: 1 } }[outcome];
  return attempts === "default" ? delay : { ...delay, attemptsMax: attempts };
}

class Interpreter {
  constructor(flow, ledger) {
    this.flow = flow;
    this.ledger = ledger;
    this.isDeployed = isDeployed(ledger);
  }

  async block(body, seen) {
    let result = "";
    for (const node of body) {
      result += suffixOf(await this[node.do in this ? node.do : "start"](node, seen + result));
    }
    return result;
  }

  start(node, seen) {
    const { flow, ledger } = this;
    const bound = node.within ? { within: node.within } : {};
    if (node.do === "sleep") return flow.sleep(node.time, bound);
    if (node.do === "event") {
      const limit = { timeout: node.timeout, on_timeout: node.on_timeout };
      return flow.run("wait.event", { key: `${ledger}/${node.name}`, ...limit }, bound);
    }
    if (node.inline) return this.block(node.body, seen);
    if (node.do === "workflow") {
      return flow.workflow(interpret, { ledger, body: node.body, seen }, bound);
    }
    const args = { ledger, name: node.name, outcome: node.outcome, seen,
      nonce: node.nonce ?? `${flow.uuid()}${flow.now().getTime()}` };
    const options = { id: node.id, retry: retryOf(node), ...bound };
    if (node.do === "defer") return flow.defer(act, args, options);
    if (node.undo === "revert") options.compensate = { step: revert, args };
    return flow.run(node.undo === "compensate" ? saga : act, args, options);
  }

  async all(node, seen) {
    const operations = node.of.map((each) => this.start(each, seen));
    try {
      return `[${(await Promise.all(operations)).join("")}]`;
    } catch (error) {
      if (node.drain) await Promise.allSettled(operations);
      throw error;
    }
  }

  async first(node, seen) {
    const operations = [];
    for (const each of node.of) {
      operations.unshift(this.start(each, seen));
      if (node.in_turn) await Promise.allSettled(operations);
    }
    const { index, value } = await this.flow.first(...operations);
    return `<${node.name}=${operations.length - 1 - index}:${suffixOf(value)}>`;
  }

  async try(node, seen) {
    const [caught, mark] = node.catch === "failed" ? [StepFailed, "!"] : [StepInDoubt, "?"];
    try {
      return await this.block(node.body, seen);
    } catch (error) {
      if (!(error instanceof caught)) throw error;
      return `${mark}${error.code}.`;
    }
  }

  async hold() {
    await this.flow.event("hold");
  }

  set(node, seen) {
    this.flow.set(node.name, seen);
  }

  async submit(node) {
    await this.flow.submit({ name: basename(this.ledger), steps: [{ id: node.name, output: {} }] });
  }

  until() {
    return this.flow.sleepUntil(this.flow.now());
  }

  fail() {
    throw new Refused("gave_up");
  }

  patch(node, seen) {
    if (this.isDeployed !== isDeployed(this.ledger)) {
      throw new Error("the deploy ends this cached function");
    }
    return this.block(this.isDeployed && this.flow.patched(node.name) ? node.new : node.old, seen);
  }
}

const interpret = worker.workflow(`${NAME}.interpret`, (flow, { ledger, body, seen }) => {
  record(ledger, { phase: "begin" });
  return new Interpreter(flow, ledger).block(body, seen);
});

async function endsInKit(test) {
  const kit = new WorkflowKit(worker);
  for (const key of test.events) kit.event(key, "sent.");
  const ends = [];
  const { args } = test;
  const runs = test.fail_each ? kit.failEach(interpret, args) : [kit.run(interpret, args)];
  for await (const { error, output, values, submitted } of runs) {
    ends.push({ end: error?.code ?? output, values, submitted: submitted.length });
  }
  return ends;
}

if (MODE === "kit") {
  const ends = [];
  for (const test of await json(process.stdin)) ends.push(await endsInKit(test));
  process.stdout.write(JSON.stringify(ends));
} else {
  await worker.run();
}
