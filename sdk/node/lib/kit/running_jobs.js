"use strict";
// `stepd-node replay` replays the running jobs against a worker's functions (rule H6).

const { Client } = require("../client.js");
const { NotFound } = require("../errors.js");
const { Registry } = require("../registry.js");
const { WorkflowChanged } = require("../workflow/errors.js");
const { WorkflowKit } = require("./index.js");

const UNDER_WAY = ["ready", "running", "retrying", "suspended", "parked"];

/**
 * @param {Client} client
 * @param {string} type
 */
async function* historiesOf(client, type) {
  /** @type {(path: string) => Promise<any>} A job may be gone, or have no history yet. */
  const find = (path) => client.request("GET", path).catch((error) => {
    if (!(error instanceof NotFound)) throw error;
  });
  const jobs = client.search(
    { state: ["queued", "running", "waiting", "paused", "parked"], step: type });
  for await (const { id } of jobs) {
    const job = await find(`/v1/jobs/${id}`);
    for (const step of job && job.pin !== "exact" ? job.steps : []) {
      if (step.type !== type || !UNDER_WAY.includes(step.state)) continue;
      const history = await find(`/v1/jobs/${id}/history?step=${step.id}`);
      if (history) yield history;
    }
  }
}

/**
 * Prints the jobs that would stop, and resolves to the exit status. It changes no job.
 * @param {Registry} worker
 * @param {ConstructorParameters<typeof Client>[0]} options
 */
async function replayRunningJobs(worker, options) {
  const [kit, client] = [new WorkflowKit(worker), new Client(options)];
  let [replayed, stopped] = [0, 0];
  for (const [type, { step }] of Registry.entries(worker)) {
    for await (const history of step.workflow ? historiesOf(client, type) : []) {
      replayed += 1;
      await kit.replay(history).catch((error) => {
        stopped += 1;
        console.log(history.job, type, error instanceof WorkflowChanged
          ? `would park: ${error.message}` : `would have a bug: ${error}`);
      });
    }
  }
  console.error(`${stopped} of ${replayed} running functions would stop`);
  await new Promise((resolve) => process.stdout.write("", resolve));
  return stopped > 0 ? 1 : 0;
}

module.exports = { replayRunningJobs };
