// The daemon says which reruns of a settled job it would accept, and what a resume would keep.

import { address, read } from "./access.js";
import { jobCommand } from "./commands.js";
import { make } from "./dom.js";
import { say } from "./language.js";
import { pathInWords } from "./texts.js";
import { after, ask, verbButton } from "./verb_dialog.js";
import { hasVersions, isSettled, statesFor } from "./verbs.js";

/**
 * @typedef {{refusal: ?string} & Record<typeof PLAN_LISTS[number], string[]>} Plan
 * @typedef {{reruns: {resume?: Plan & {already_rerun?: boolean}, whole?: Plan}, workflow: any,
 *   steps: [any], tree: ?import("./job_tree.js").Tree}} JobWithPlans
 */

const PLAN_LISTS = /** @type {const} */ (["kept", "same_key", "new_key", "cleanups"]);
const PATHS_SHOWN = 8;

/**
 * Returns the plans of a resume, of a whole rerun and of a rerun from the chosen step.
 * @param {{id: string, state: string, message?: object, tags?: {instance?: string}}} job
 * @param {string} step
 */
export async function readReruns(job, step) {
  if (!isSettled(job)) return {};
  // A damaged body must not keep the rest of the page from being shown.
  const plan = (query = {}) => read(address(`/v1/jobs/${job.id}/rerun-plan`, query))
    .catch((fault) => ({ refusal: fault.message }));
  const isCancelledInstance = job.state === "cancelled" && job.message && job.tags?.instance;
  const [resume, whole, from] = await Promise.all([
    Boolean(statesFor("rerun_failed").includes(job.state) || isCancelledInstance) && plan(),
    plan({ whole: true }), step && plan({ from: step })]);
  return { resume, whole, from, step };
}

/** @param {Plan} plan @param {JobWithPlans} job */
function planText(plan, { tree }) {
  const listed = (/** @type {string[]} */ paths) =>
    paths.slice(0, PATHS_SHOWN).map((path) => pathInWords(path, tree)).join(", ") +
    (paths.length > PATHS_SHOWN ? ", …" : "");
  return PLAN_LISTS.filter((name) => plan[name].length > 0)
    .map((name) => say(`resume.${name}`, { steps: listed(plan[name]) })).join(" ");
}

/**
 * Returns the main button of a failed job, if the job can be resumed.
 * @param {JobWithPlans} job @param {{go: Function, look: Function}} page
 */
export function resumeButton(job, page) {
  const plan = job.reruns.resume;
  if (!plan || plan.refusal) return null;
  const button = verbButton("verb", "rerun_failed", null, () => ask({
    title: say("verb.rerun_failed"), does: `${say("does.rerun_failed")} ${planText(plan, job)}`,
    fields: [...(hasVersions(job) ? ["latest"] : []),
      ...(plan.cleanups.length > 0 ? ["repeat_cleanups!"] : []), "reason"],
    outcome: after(page), command: jobCommand("rerun_failed", job) }));
  button.classList.toggle("confirm", !button.disabled);
  return button;
}

/**
 * Says why a failed job cannot be resumed, unless it has been, or cannot be rerun at all.
 * @param {JobWithPlans} job
 */
export function resumeRefusal({ reruns: { resume, whole }, tree }) {
  // The daemon names an operation by its path, which no row of the page shows.
  const paths = /operation "[^"]*" \((\S+\[\d+\])\)|\S+\[\d+\]$/g;
  return resume?.refusal && !resume.already_rerun && !whole?.refusal &&
    make("p", { id: "not-resumable", class: "quiet" },
      resume.refusal.replace(paths, (all, path = all) => pathInWords(path, tree)));
}
