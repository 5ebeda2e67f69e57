// `play` of multi_waits_app.py as a Node.js worker. With the argument `kit`, it runs in the kit.

import { json } from "node:stream/consumers";

import { WorkflowKit } from "../../sdk/node/lib/testing.js";
import { Worker } from "../../sdk/node/lib/worker.js";

const worker = new Worker();

async function perform(flow, node) {
  const { keys, limit, linger, timeout } = node;
  if (node.do === "send") return Boolean(await flow.send(node.to, node.instance, keys[0], node.data));
  if (node.do === "any") {
    const event = await flow.event(keys, { timeout });
    return event ? [event.key, event.data] : null;
  }
  const wait = flow.events(keys, { limit, linger, timeout });
  if (node.do === "ignore") return await flow.sleep(node.sleep) ?? null;
  if (node.do === "race" && (await flow.first(wait, flow.sleep(node.sleep))).index === 1) {
    return "timer";
  }
  return (await wait).map(({ data }) => data);
}

const play = worker.workflow("node.play", async (flow, { body }) => {
  const results = [];
  for (const node of body) results.push(await perform(flow, node));
  return results;
});

async function runInKit({ events, body }) {
  const kit = new WorkflowKit(worker).stop({ after: "1d" });
  for (const [key, data, after] of events) kit.event(key, data, { after });
  const { stopped, output, sent, elapsedMs } = await kit.run(play, { body });
  return { output: stopped ? "stopped" : output, sent, seconds: Math.round(elapsedMs / 1000) };
}

if (process.argv[2] === "kit") {
  const runs = [];
  for (const test of await json(process.stdin)) runs.push(await runInKit(test));
  process.stdout.write(JSON.stringify(runs));
} else {
  await worker.run();
}
