// Finds out what a typed text names among the jobs: an id, a key or an error.

import { read, readChosen } from "./access.js";
import { errorCodesOf, isJobId } from "./texts.js";

/** A key or a correlation id may look like a job's id. @param {string} text */
export async function namesJob(text) {
  return isJobId(text) && read(`/v1/jobs/${text.toLowerCase()}/why`)
    .then(() => true, (fault) => fault.code === "no_such_job" && Boolean(fault.tenant));
}

/** @param {object} filter */
export async function hasJobs(filter) {
  return (await readChosen("/v1/jobs", { ...filter, body: false, limit: 1 })).jobs.length > 0;
}

/**
 * Returns the filters that find jobs with this error code or exception class, the failed ones
 * before the retrying ones.
 * @param {string} text @returns {Promise<{error: string, retrying: ?string}[]>}
 */
export async function errorFilters(text) {
  const filters = [null, "true"].flatMap((retrying) =>
    errorCodesOf(text).map((error) => ({ error, retrying })));
  const found = await Promise.all(filters.map(hasJobs));
  return filters.filter((_, at) => found[at]);
}
