"use strict";
// Submits many jobs through POST /v1/jobs:batch.

const { KeyTaken, Refused, StepdError, Unsure } = require("./errors.js");
const { parse } = require("./json.js");
const { withKey } = require("./transactions.js");
const { JsonLines, encode, errorIn } = require("./transport.js");
const handles = require("./workflow/handles.js");

/**
 * @typedef {import("./transport.js").Transport} Transport
 * @typedef {import("../types/index.js").Submitted} Submitted
 * @typedef {Parameters<import("../types/index.js").Client["submitMany"]>[0]} Jobs
 * @typedef {{ key: string, line: string, isChecked: boolean }[]} Portion
 */

const JOBS_MAX = 1000;
const BYTES_MAX = 512 * 1024; // By default, nginx refuses a request of more than 1 MiB.

/** @param {Jobs} jobs */
async function* portionsOf(jobs) {
  /** @type {Portion} */
  const portion = [];
  let size = 0;
  for await (const given of jobs) {
    const job = withKey(given);
    const line = encode(job);
    const bytes = Buffer.byteLength(line);
    if (portion.length === JOBS_MAX || (size > 0 && size + bytes > BYTES_MAX)) {
      yield portion.splice(0);
      size = 0;
    }
    portion.push({ key: job.key, line, isChecked: handles.isChecked(job) });
    size += bytes;
  }
  if (portion.length > 0) yield portion;
}

/** @type {(error: StepdError, key: string) => StepdError} */
function errorOfJob(error, key) {
  if (error.code !== "unsure") return error;
  const message = `the job may have been recorded: repeat it with the key ${key} to find out`;
  return Object.assign(new Unsure(message, "unsure", { status: error.status }), { key });
}

/** @type {(answer: any, key: string) => Submitted | StepdError} */
function resultOf({ status, ...answer }, key) {
  return "existing" in answer
    ? { ...answer, key } : errorOfJob(errorIn(status, encode({ status, ...answer })), key);
}

/** @param {unknown} result Further jobs would meet a failure as well, unlike a refusal. */
function isFailure(result) {
  return result instanceof Error && !(result instanceof Refused || result instanceof KeyTaken);
}

/**
 * Appends a result for each job, and then throws if there was a failure.
 * @param {Transport} transport
 * @param {Portion} portion
 * @param {(Submitted | StepdError)[]} results
 */
async function submitPortion(transport, portion, results) {
  const body = new JsonLines(portion.map(({ line }) => line));
  const options = { key: portion[0].key, isChecked: portion.every((each) => each.isChecked) };
  const answers = await transport.call("POST", "/v1/jobs:batch", body, options)
    .catch((error) => {
      results.push(...portion.map(({ key }) => errorOfJob(error, key)));
      throw error;
    });
  let failure;
  for (const [index, { key, line, isChecked }] of portion.entries()) {
    // If stepd stops reading a batch, its last answer stands for all further jobs.
    let result = resultOf(answers[index] ?? answers.at(-1), key);
    const lackedHeader = isChecked && !options.isChecked && result instanceof Refused;
    if (!failure && (isFailure(result) || lackedHeader)) {
      // A single submit outlasts a restart or a full quota, and has a header of its own.
      result = await transport.call("POST", "/v1/jobs", parse(line), { key, isChecked })
        .then((answer) => resultOf(answer, key))
        .catch((error) => (result instanceof Unsure ? result : error));
      if (isFailure(result)) failure = result;
    }
    results.push(result);
  }
  if (failure) throw failure;
}

/** @type {(transport: Transport, jobs: Jobs) => Promise<Submitted[]>} */
async function submitMany(transport, jobs) {
  /** @type {(Submitted | StepdError)[]} */
  const results = [];
  try {
    for await (const portion of portionsOf(jobs)) {
      await submitPortion(transport, portion, results);
    }
    for (const result of results) if (result instanceof StepdError) throw result;
  } catch (error) {
    // The list contains the error itself, so a logger must not enumerate it.
    if (error instanceof StepdError) Object.defineProperty(error, "results", { value: results });
    throw error;
  }
  return /** @type {Submitted[]} */ (results);
}

module.exports = { submitMany };
