// Workflows: the list, and one version with its definition and a form that starts it.

import { address, change, hasRole, read, Refused } from "./access.js";
import { make } from "./dom.js";
import { jsonText, verbatim } from "./exact_json.js";
import { stateChips } from "./job_filter.js";
import { jobsTable } from "./jobs.js";
import { number, say } from "./language.js";
import { emptyNote } from "./tables.js";
import { distance } from "./times.js";
import { workflowGraph } from "./workflow_graph.js";

/**
 * @typedef {{name: string, version: number, description: ?string, applied_at: string}} WorkflowLine
 * @typedef {{required?: string[]}} ArgumentsSchema
 * @typedef {WorkflowLine & {versions: {version: number}[],
 *   definition: {args_schema?: ArgumentsSchema, finally?: import("./workflow_graph.js").Part,
 *   steps: import("./workflow_graph.js").SourceStep[]}}} Workflow
 * @typedef {{jobs: object[], count: import("./job_filter.js").Count}} Runs
 * @typedef {{key: string, error: string}} StartForm The key makes a second click start no new job.
 * @typedef {{query: URLSearchParams, go: (path: string) => void, redraw: () => void}} ViewContext
 */

/** @param {string} name @param {string} text */
function workflowLink(name, text) {
  return make("a", { href: address("/workflows", { name }) }, text);
}

/** @param {WorkflowLine[]} all */
function workflowList(all) {
  if (all.length === 0) return emptyNote(say("workflow.none"));
  /** @param {WorkflowLine} each */
  const line = (each) => make("tr", { class: "row", "data-id": each.name },
    make("td", {}, workflowLink(each.name, each.name)), make("td", {}, String(each.version)),
    make("td", { class: "wide" }, each.description),
    make("td", { class: "when" }, distance(each.applied_at)));
  return make("table", { class: "list" },
    make("thead", {}, make("tr", {}, ["name", "latest", "description", "applied"].map((column) =>
      make("th", { scope: "col" }, say(`workflow.${column}`))))),
    make("tbody", {}, all.map(line)));
}

/** @param {ArgumentsSchema} [schema] */
function argumentsToFill(schema) {
  return jsonText(Object.fromEntries((schema?.required ?? []).map((name) => [name, null])), 2);
}

function newJobKey() {
  return `dashboard-${crypto.getRandomValues(new Uint32Array(4)).join("-")}`;
}

/** @param {Workflow} workflow @param {StartForm} form @param {ViewContext} context */
function startForm(workflow, form, { go, redraw }) {
  /** @param {Event & {target: {elements: {args: HTMLTextAreaElement}}}} event */
  const start = async (event) => {
    event.preventDefault();
    try {
      const args = verbatim(event.target.elements.args.value);
      const job = await change("POST", "/v1/jobs",
        { workflow: `${workflow.name}@${workflow.version}`, args, key: form.key });
      go(`/jobs/${job.id}`);
    } catch (fault) {
      if (!(fault instanceof Refused || fault instanceof SyntaxError)) throw fault;
      form.error = fault.message;
      redraw();
    }
  };
  return make("form", { id: "start", onsubmit: start }, make("h2", {}, say("workflow.start")),
    make("fieldset", { disabled: !hasRole("submit") },
      make("label", {}, say("workflow.args"),
        make("textarea", { name: "args", class: "typed", rows: 6, spellcheck: "false" },
          argumentsToFill(workflow.definition.args_schema))),
      make("p", { class: "bad", role: "alert", hidden: !form.error }, form.error),
      make("button", {}, say("workflow.start"))));
}

/** A workflow that another one calls runs as a body, so bodies count. @param {string} name */
function runsOf(name) {
  return { workflow: name, successful_undo: false };
}

/** @param {Workflow} workflow @returns {Promise<Workflow & Runs>} */
async function withRuns(workflow) {
  const filter = runsOf(workflow.name);
  const [{ jobs }, count] = await Promise.all([
    read(address("/v1/jobs", { ...filter, limit: 5, with_tags: true })),
    read(address("/v1/jobs:count", { ...filter, since: "24h", quick: true }))]);
  return { ...workflow, jobs, count };
}

/** Cancelled and unsettled runs count neither way. @param {Workflow & Runs} workflow */
function runsSection({ name, jobs, count }) {
  const failed = count.states.failed + count.states.compensated;
  const n = failed + count.states.succeeded;
  const filter = { ...runsOf(name), body: "any", since: "24h", state: [] };
  const period = say(count.complete ? "range.24h" : "workflow.newest", { n: count.total });
  return make("section", { id: "runs" },
    make("h2", {}, say("workflow.runs"), make("small", {}, period)),
    n > 0 && make("p", { class: failed > 0 && "bad" }, say("workflow.failure_rate",
      { n, failed: number(failed), rate: number(Math.round((failed / n) * 1000) / 10) })),
    jobs.length === 0 ? emptyNote(say("list.nothing"))
      : [stateChips(filter, count), jobsTable(jobs, filter)]);
}

/** @param {Workflow & Runs} workflow @param {StartForm} form @param {ViewContext} context */
function workflowPage(workflow, form, context) {
  /** @param {{version: number}} each */
  const version = (each) => [" ", each.version === workflow.version
    ? make("b", {}, String(each.version))
    : workflowLink(`${workflow.name}@${each.version}`, String(each.version))];
  const { steps } = workflow.definition;
  const jobs = address("/jobs", { workflow: workflow.name, body: "any" });
  return [make("h1", {}, `${workflow.name}@${workflow.version}`),
    workflow.description && make("p", {}, workflow.description),
    make("p", { id: "versions" }, say("workflow.versions"), workflow.versions.map(version), " · ",
      make("a", { href: jobs }, say("nav.jobs"))),
    runsSection(workflow),
    make("section", { id: "graph" }, make("h2", {}, say("job.steps", { n: steps.length })),
      workflowGraph(steps, workflow.definition.finally)),
    startForm(workflow, form, context),
    make("details", { id: "definition" }, make("summary", {}, say("workflow.source")),
      make("pre", {}, jsonText(workflow.definition, 2)))];
}

/** @param {ViewContext} context */
export function workflows(context) {
  const name = context.query.get("name");
  const form = { key: newJobKey(), error: "" };
  /** @type {?Workflow} The version must not change while its arguments are being typed. */
  let shown = null;
  const load = async () => {
    if (!name) return read("/v1/workflows");
    shown ??= await read(`/v1/workflows/${encodeURIComponent(name)}`);
    return withRuns(/** @type {Workflow} */ (shown));
  };
  return {
    title: () => name || say("nav.workflows"),
    every: () => 5000,
    load,
    /** @param {Workflow & Runs & {workflows: WorkflowLine[]}} given */
    draw: (given) => (name ? workflowPage(given, form, context)
      : [make("h1", {}, say("nav.workflows")), workflowList(given.workflows)]),
  };
}
