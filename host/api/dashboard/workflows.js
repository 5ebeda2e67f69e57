// Workflows: the list, and one version with its definition and a form that starts it.

import { address, read } from "./access.js";
import { line } from "./commands.js";
import { make } from "./dom.js";
import { jsonText } from "./exact_json.js";
import { stateChips } from "./job_filter.js";
import { jobsTable } from "./jobs.js";
import { number, say } from "./language.js";
import { StartForm } from "./start_form.js";
import { emptyNote } from "./tables.js";
import { distance } from "./times.js";
import { workflowGraph } from "./workflow_graph.js";

/**
 * @typedef {{name: string, version: number, description: ?string, applied_at: string}} WorkflowLine
 * @typedef {import("./start_form.js").ArgumentsSchema} ArgumentsSchema
 * @typedef {WorkflowLine & {versions: {version: number}[],
 *   definition: {args_schema?: ArgumentsSchema, finally?: import("./workflow_graph.js").Part,
 *   steps: import("./workflow_graph.js").SourceStep[]}}} Workflow
 * @typedef {{jobs: object[], count: import("./job_filter.js").Count}} Runs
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
  const row = (each) => make("tr", { class: "row", "data-id": each.name },
    make("td", {}, workflowLink(each.name, each.name)), make("td", {}, String(each.version)),
    make("td", { class: "wide" }, each.description),
    make("td", { class: "when" }, distance(each.applied_at)));
  return make("table", { class: "list" },
    make("thead", {}, make("tr", {}, ["name", "latest", "description", "applied"].map((column) =>
      make("th", { scope: "col" }, say(`workflow.${column}`))))),
    make("tbody", {}, all.map(row)));
}

/** A workflow that another one calls runs as a body, so bodies count. @param {string} name */
function runsOf(name) {
  return { workflow: name, successful_undo: false };
}

/** @param {Workflow} workflow @returns {Promise<Workflow & Runs>} */
async function withRuns(workflow) {
  const filter = runsOf(workflow.name);
  const [{ jobs }, count] = await Promise.all([
    read(address("/v1/jobs", { ...filter, limit: 5, with_tags: true, with_summary: true })),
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

/** @param {Workflow & Runs} workflow @param {StartForm} form */
function workflowPage(workflow, form) {
  /** @param {{version: number}} each */
  const version = (each) => [" ", each.version === workflow.version
    ? make("b", {}, String(each.version))
    : workflowLink(`${workflow.name}@${each.version}`, String(each.version))];
  const { steps } = workflow.definition;
  const jobs = address("/jobs", { workflow: workflow.name, body: "any" });
  const chosen = `${workflow.name}@${workflow.version}`;
  return [make("h1", {}, chosen),
    workflow.description && make("p", {}, workflow.description),
    make("p", { id: "versions" }, say("workflow.versions"), workflow.versions.map(version), " · ",
      make("a", { href: jobs }, say("nav.jobs"))),
    runsSection(workflow),
    make("section", { id: "graph" }, make("h2", {}, say("job.steps", { n: steps.length })),
      workflowGraph(steps, workflow.definition.finally)),
    form.draw(workflow.definition.args_schema, (args) => ({ workflow: chosen, args }),
      line(["job", "submit"], { "--workflow": chosen, "--args": "JSON" })),
    make("details", { id: "definition" }, make("summary", {}, say("workflow.source")),
      make("pre", {}, jsonText(workflow.definition, 2)))];
}

/** @param {ViewContext} context */
export function workflows(context) {
  const name = context.query.get("name");
  const form = new StartForm(context);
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
    draw: (given) => (name ? workflowPage(given, form)
      : [make("h1", {}, say("nav.workflows")), workflowList(given.workflows)]),
  };
}
