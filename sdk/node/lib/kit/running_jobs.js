"use strict";
// `stepd-node replay` replays the running jobs against a worker's functions (rule H6), and has
// stepd check the pending steps and the schedules against its step types.

const { Client } = require("../client.js");
const { NotAllowed, NotFound } = require("../errors.js");
const { loadState } = require("../instances/request.js");
const { Registry } = require("../registry.js");
const { descriptionsOf } = require("../worker/descriptions.js");
const { WorkflowChanged } = require("../workflow/errors.js");
const { classOf } = require("../workflow/handles.js");
const { WorkflowKit } = require("./index.js");

const UNDER_WAY = ["ready", "running", "retrying", "suspended", "parked"];
const STATES_MAX = 1000;

/**
 * Resolves to the answer, or to undefined after the expected error.
 * @type {(client: Client, path: string, expected?: Function) => Promise<any>}
 */
const find = (client, path, expected = NotFound) => client.request("GET", path).catch((error) => {
  if (!(error instanceof expected)) throw error;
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
 * Resolves to the types that only the pools which are most like this code serve.
 * @param {Client} client Its token may be limited to some tenants, and then sees no pool.
 * @param {Registry} worker
 */
async function replacedTypes(client, worker) {
  /** @type {{ workers: number, step_types: string[] }[]} */
  const listed = (await find(client, "/v1/workers", NotAllowed))?.pools ?? [];
  const pools = listed.filter((pool) => pool.workers > 0).map((pool) => pool.step_types);
  const shared = pools.map((types) => types.filter((type) => Registry.entry(worker, type)).length);
  const others = pools.filter((_, index) => shared[index] < Math.max(1, ...shared)).flat();
  return pools.flat().filter((type) => !others.includes(type));
}

/**
 * Yields the job, the type and the problem of each running function.
 * @param {Client} client
 * @param {Registry} worker
 * @param {string[]} replaced
 */
async function* verdicts(client, worker, replaced) {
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
      } else if (replaced.includes(type)) {
        yield [job, type, "would wait for a worker: this code lacks the function; keep it"];
      } else {
        console.error(`not checked: ${type} has running jobs, and is not in this code`);
        break;
      }
    }
  }
}

/**
 * Prints the pending steps and the schedules that this code could not run, and counts them.
 * @param {Client} client
 * @param {Registry} worker
 * @param {string[]} replaced
 * @param {Set<string>} reported These jobs have been printed.
 */
async function checkPending(client, worker, replaced, reported) {
  const steps = descriptionsOf(Registry.entries(worker));
  const removed = [...new Set(replaced)].filter((type) => !Object.hasOwn(steps, type));
  let found = 0;
  for (let after; after !== null;) {
    /** @type {any} */
    const page = await client.request("POST", "/v1/step-types:check", { steps, removed, after });
    for (const { job, schedule, step_type: type, message } of page.problems) {
      if (reported.has(job)) continue;
      found += 1;
      console.log(job ?? `schedule:${schedule}`, type, message);
    }
    after = page.next;
  }
  if (found > 0) console.error(`${found} pending steps of jobs and schedules would not run`);
  return found;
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
  const [replaced, reported] = [await replacedTypes(client, worker), new Set()];
  let [replayed, stopped] = [0, 0];
  for await (const [job, type, problem] of verdicts(client, worker, replaced)) {
    replayed += 1;
    if (!problem) continue;
    stopped += 1;
    reported.add(job);
    console.log(job, type, problem);
  }
  console.error(`${stopped} of ${replayed} running functions would stop`);
  stopped += await checkPending(client, worker, replaced, reported);
  stopped += await checkStates(client, worker);
  await new Promise((resolve) => process.stdout.write("", resolve));
  return stopped > 0 ? 1 : 0;
}

module.exports = { replayRunningJobs };
