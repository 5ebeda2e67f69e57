// The top of a job's page says what has happened: how it ended, what came from outside, and which
// jobs came before and after it.

import { address, read } from "./access.js";
import { make } from "./dom.js";
import { knows, say } from "./language.js";
import { stateMark } from "./marks.js";
import { errorText, folded, shortPath, summaryLine } from "./texts.js";
import { instantOf, moment } from "./times.js";

/** @typedef {{earlier?: {id: string}, later?: {id: string}}} Neighbours */

const HAPPENINGS_SHOWN = 5;
const HAND_OVER_TIME = 1000; // A successor is made within so many milliseconds of a job's end.

/** Returns the steps with all steps inside them. @param {any[]} steps @returns {any[]} */
function allSteps(steps) {
  return steps.flatMap((step) =>
    [step, ...allSteps(step.bodies.flatMap((/** @type {any} */ body) => body.steps))]);
}

/** @param {any} step */
function stepName(step) {
  return [make("b", {}, step.label ?? shortPath(step.path)), summaryLine(step.summary)];
}

/**
 * Returns the innermost step whose error has ended the job.
 * @param {any} job @param {any[]} steps
 */
function failedStep({ error }, steps) {
  const outermost = steps.find((step) => step.id === error.step);
  /** @param {{inBody?: {job: any, step: any}}} step */
  const hasError = ({ inBody }) => inBody && inBody.job.error?.step === inBody.step.id &&
    inBody.job.error.code === error.code && inBody.job.error.message === error.message;
  return allSteps([outermost]).findLast(hasError) ?? outermost;
}

/**
 * Returns how a job has ended, if a step has failed or someone has cancelled it.
 * @param {any} job @param {any[]} steps
 */
export function ending(job, steps) {
  if (job.error?.step) {
    return [say("story.failed"), " ", stepName(failedStep(job, steps)), " — ",
      folded(errorText(job.error)),
      job.state === "compensated" && make("div", { class: "quiet" }, say("story.rolled_back"))];
  }
  if (job.error?.code !== "cancelled") return null;
  return [say("story.cancelled"), " ", folded(job.error.message ?? "")];
}

/** @param {any} job @param {any} entry @param {any} [step] */
function happening(job, entry, step) {
  const verb = entry.verb === "rerun" && job.origin?.resumed ? "rerun_failed" : entry.verb;
  // The journal also has stepd's own actions, such as the undo of a body.
  const key = [`verb.${verb}`, `step_verb.${verb}`].find(knows);
  if (entry.type === "operator_acted" && key && (entry.actor || verb !== "undo")) {
    return [make("b", {}, say(key)), step && [" ", stepName(step)],
      entry.actor && ` · ${entry.actor}`, entry.reason && [" · ", folded(entry.reason)]];
  }
  return entry.type === "wait_ended" && entry.event && entry.key && !step?.hasBodies &&
    [say("story.event"), " ", make("b", {}, entry.key), summaryLine(step?.summary)];
}

/**
 * Lists the newest events and operators' actions in the job and its bodies.
 * @param {any} job @param {any[]} rows @param {any[]} steps
 */
export function happenings(job, rows, steps) {
  const bodies = allSteps(steps).flatMap((step) => step.bodies);
  const all = [{ run: { rows }, steps }, ...bodies].flatMap(({ run, undo, steps: own }) =>
    [...run.rows, ...undo?.rows ?? []].flatMap(({ at, entries }) =>
      // A verb on the whole job is repeated in the bodies that it reaches.
      entries.filter((/** @type {any} */ entry) => entry.step || own === steps)
        .map((/** @type {any} */ entry) => ({ at, words: happening(job, entry, own.find(
          (/** @type {any} */ step) => (step.inBody?.step ?? step).id === entry.step)) }))))
    .filter(({ words }) => words).sort((one, other) => Date.parse(one.at) - Date.parse(other.at));
  return all.length > 0 && make("ul", { class: "story", id: "happened" },
    all.length > HAPPENINGS_SHOWN && make("li", { class: "quiet" }, "…"),
    all.slice(-HAPPENINGS_SHOWN).map(({ at, words }) => make("li", {}, moment(at), " ", words)));
}

/**
 * Returns the jobs before and after this one, if it runs a function's instance.
 * @param {any} job @param {{code: string}[]} reasons @returns {Promise<Neighbours>}
 */
export async function readNeighbours(job, reasons) {
  const { instance, workflow } = job.tags;
  if (!instance || workflow !== job.message?.instance_of || job.body_of) return {};
  const filter = { tag: `instance=${instance}`, workflow, body: false, successful_undo: false };
  const list = async (/** @type {object} */ query) =>
    (await read(address("/v1/jobs", { ...filter, ...query }))).jobs;
  const [[earlier], around] = await Promise.all([list({ before: job.id, limit: 1 }),
    reasons.some(({ code }) => code === "continued") ? list({ since: job.created_at, limit: 200,
      until: instantOf(Date.parse(job.settled_at) + HAND_OVER_TIME) }) : []]);
  return { earlier, later: around.findLast((/** @type {{id: string}} */ { id }) => id > job.id) };
}

/** Links the jobs that belong to the same story. @param {any} job @param {Neighbours} neighbours */
export function storyLinks({ origin, derived, undo }, { earlier, later }) {
  /** @type {(key: string, id: string, state?: ?string) => Element} */
  const link = (key, id, state) => make("li", { "data-id": key },
    make("a", { href: `/jobs/${id}` }, say(`story.${key}`)), state && [" ", stateMark(state)]);
  const rerun = derived.findLast((/** @type {{kind: string}} */ { kind }) => kind === "rerun");
  const links = [
    origin && link(origin.resumed ? "resumes" : `is_${origin.kind}`, origin.job),
    earlier && earlier.id !== origin?.job && link("earlier", earlier.id),
    later && link("later", later.id), rerun && link("rerun", rerun.job),
    undo && link("undo", undo.job, undo.state)].filter(Boolean);
  return links.length > 0 && make("ul", { class: "story", id: "story" }, links);
}
