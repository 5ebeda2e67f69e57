"use strict";
// `stepd-node replay` replays the running jobs against a worker's functions (rule H6), and has
// stepd check the pending steps and the schedules against its step types.

const { Client } = require("../client.js");
const { NotFound } = require("../errors.js");
const { loadState } = require("../instances/request.js");
const { Registry } = require("../registry.js");
const { descriptionsOf } = require("../worker/descriptions.js");
const { WorkflowChanged } = require("../workflow/errors.js");
const { classOf } = require("../workflow/handles.js");
const { WorkflowKit } = require("./index.js");

const UNDER_WAY = ["ready", "running", "retrying", "suspended", "parked"];
const STATES_MAX = 1000;

/**
 * Resolves to the answer, or to undefined if there is no such thing.
 * @type {(client: Client, path: string) => Promise<any>}
 */
const find = (client, path) => client.request("GET", path).catch((error) => {
  if (!(error instanceof NotFound)) throw error;
});

/**
 * @param {Client} client
 * @param {string} type
 */
async function* runningSteps(client, type) {
  for (const body of [false, true]) {
    const jobs = client.search(
      { state: ["queued", "running", "waiting", "paused", "parked"], step: type, body });
    for await (const { id } of jobs) {
      const job = await find(client, `/v1/jobs/${id}`);
      for (const step of job && job.pin !== "exact" ? job.steps : []) {
        const isUnderWay = step.phase === "execute" && UNDER_WAY.includes(step.state);
        if (step.type === type && isUnderWay) yield [id, step.id];
      }
    }
  }
}

/**
 * Yields the job, the type and the problem of each running function.
 * @param {Client} client
 * @param {Registry} worker
 * @param {Set<string>} reported stepd has found a problem with these types.
 */
async function* verdicts(client, worker, reported) {
  const kit = new WorkflowKit(worker);
  /** @type {{ type: string, workflow_function?: boolean }[]} */
  const types = (await find(client, "/v1/step-types")).step_types;
  const functions = types.filter((each) => each.workflow_function).map((each) => each.type);
  for (const [type, { step }] of Registry.entries(worker)) if (step.workflow) functions.push(type);
  for (const type of new Set(functions)) {
    for await (const [job, step] of runningSteps(client, type)) {
      if (Registry.entry(worker, type)?.step.workflow) {
        const history = await find(client, `/v1/jobs/${job}/history?step=${step}`);
        if (!history) continue;
        yield [job, type, await kit.replay(history).catch((error) => (
          error instanceof WorkflowChanged
            ? `would park: ${error.message}` : `would have a bug: ${error}`))];
      } else {
        if (reported.has(type)) break;
        console.error(`not checked: ${type} has running jobs, and is not in this code`);
        break;
      }
    }
  }
}

/**
 * Yields the steps still to run and the classes that this code lacks or does not fit.
 * @type {(client: Client, worker: Registry) => AsyncGenerator<any>}
 */
async function* pendingProblems(client, worker) {
  const steps = descriptionsOf(Registry.entries(worker));
  for (let after; after !== null;) {
    /** @type {any} */
    const page = await client.request("POST", "/v1/step-types:check", { steps, after });
    yield* page.problems;
    after = page.next;
  }
}

/** @type {(problems: any[]) => number} Prints and counts them. */
function printPending(problems) {
  for (const { job, schedule, instance, step_type: type, message } of problems) {
    console.log(job ?? (schedule ? `schedule:${schedule}` : `instance:${instance}`), type, message);
  }
  const { length } = problems;
  if (length > 0) console.error(`${length} pending steps, schedules and classes would be stranded`);
  return length;
}

/**
 * Yields the first stored states of a class.
 * @type {(client: Client, name: string) => AsyncGenerator<{ correlation: string, saved: any }>}
 */
async function* storedStates(client, name) {
  for (let count = 0, after = ""; count < STATES_MAX;) {
    const page = await find(client, `/v1/sagas?name=${name}&with_state=true&limit=100${after}`);
    yield* page?.sagas ?? [];
    if (!page?.next) return;
    count += page.sagas.length;
    after = `&after=${encodeURIComponent(page.next)}`;
  }
}

/**
 * Prints the stored states that this code could not read and save, and counts them.
 * @param {Client} client
 * @param {Registry} worker
 */
async function checkStates(client, worker) {
  const classes = new Map(Registry.entries(worker).filter(([, { step }]) => classOf(step))
    .map(([type, { step }]) => [type.slice(0, type.lastIndexOf(".")), classOf(step)]));
  let found = 0;
  for (const [name, Class] of classes) {
    for await (const { correlation, saved } of storedStates(client, name)) {
      try {
        loadState(Class, saved).save();
      } catch (error) {
        found += 1;
        console.log(name, correlation, `would park: ${/** @type {Error} */ (error).message}`);
      }
    }
  }
  if (found > 0) console.error(`${found} stored states would not be read`);
  return found;
}

/**
 * Prints the jobs that would stop, and resolves to the exit status. It changes no job.
 * @param {Registry} worker
 * @param {ConstructorParameters<typeof Client>[0]} options
 */
async function replayRunningJobs(worker, options) {
  const client = new Client(options);
  const pending = await Array.fromAsync(pendingProblems(client, worker));
  const [types, reported] = [new Set(pending.map((each) => each.step_type)), new Set()];
  let [replayed, stopped] = [0, 0];
  for await (const [job, type, problem] of verdicts(client, worker, types)) {
    replayed += 1;
    if (!problem) continue;
    stopped += 1;
    reported.add(job);
    console.log(job, type, problem);
  }
  console.error(`${stopped} of ${replayed} running functions would stop`);
  stopped += printPending(pending.filter(({ job }) => !reported.has(job)));
  stopped += await checkStates(client, worker);
  await new Promise((resolve) => process.stdout.write("", resolve));
  return stopped > 0 ? 1 : 0;
}

module.exports = { replayRunningJobs };
