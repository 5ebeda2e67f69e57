// The steps of supervisor_test.py in Node.js. Files in the current folder direct them.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { appendFileSync, existsSync, readFileSync } from "node:fs";
import { request } from "node:http";
import { createServer } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { Worker } from "stepd/worker";

function note(name, event, pid = process.pid) {
  appendFileSync("notes", `${name} ${event} ${pid}\n`);
}

note("module", "imported");
if (existsSync("broken")) throw new Error("the module is broken");
if (existsSync("port")) createServer().listen(Number(readFileSync("port")), "127.0.0.1");
if (existsSync("custom")) process.on("SIGHUP", () => note("module", "signalled"));
if (existsSync("closes")) {
  note("module", "numbered", process.env.STEPD_PROCESS_NUMBER);
  process.once("SIGTERM", () => {
    note("module", "closing");
    worker.stop().then(() => sleep(20)).then(() => note("module", "closed"));
  });
}
process.on("message", (message) => process.send(`${message} pong`));
export const worker = new Worker({ build: existsSync("custom") ? `${process.pid}` : undefined });
if (existsSync("extra")) worker.step("test.extra", () => {});
const leaked = [];
const compensate = ({ name }) => note(name, "undone");

// It waits while the file NAME.hold exists, and obeys a stop only during that time.
worker.step("test.act", { compensate, async execute({ name, then }, call) {
  note(name, "began");
  while (existsSync(`${name}.hold`)) await call.sleep(20);
  if (then === "crash") {
    console.error("last words");
    process.kill(process.pid, "SIGSEGV");
  } else if (then === "throw") {
    note(name, "child", spawn("sleep", ["600"]).pid);
    throw new Error("the program stays behind");
  } else if (then === "run_program") {
    await once(spawn(`echo ${name} child $$ >>notes; exec sleep 600`, { shell: true }), "exit");
    throw new Error("the program has failed");
  } else if (then === "throw_odd") {
    throw Object.assign(Object.create(null), { message: "Declined" });
  } else if (then === "leak") {
    leaked.push(Buffer.alloc(200 << 20, "x"));
  } else if (then === "hang" || then === "block") {
    note(name, "child", spawn("sleep", ["600"]).pid);
    if (then === "block") Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
    await new Promise(() => {});
  }
  await worker.connected();
  return process.pid;
} });

worker.step("test.plain", ({ name }) => {
  note(name, "child", spawn("sleep", ["600"]).pid);
  throw new Error("the program stays behind");
});

// It obeys its stop, which ends the shell, but the shell's program goes on.
worker.step("test.spawn", { compensate, async execute({ name }, { signal }) {
  const command = `sleep 600 & echo ${name} child $! >>notes; wait`;
  await once(spawn(command, { shell: true, signal }), "exit");
} });

// It sends a request to the test. With "leave", it ends at its stop without the response.
worker.step("test.request", { compensate, async execute({ name, then }, call) {
  note(name, "began");
  const sent = request({ socketPath: "partner", method: "POST", signal: call.signal }).end();
  const answer = once(sent, "response").then(() => note(name, "answered"));
  answer.catch(() => {});
  while (!call.cancelled) await sleep(20);
  note(name, "stopped");
  await (then === "leave" ? call.heartbeat() : answer);
} });

worker.workflow("test.limited", async (flow, args) => {
  await flow.first(flow.run("test.act", args), flow.event(args.name));
});
