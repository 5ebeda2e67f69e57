// The steps of a job, a line each: their graph, their states and their calls on one scale of time.

import { make } from "./dom.js";
import { groupFans } from "./fans.js";
import { valueBlock } from "./job_facts.js";
import { flowOutline } from "./job_flow.js";
import { number, say, word } from "./language.js";
import { stateMark, toneOf } from "./marks.js";
import { railsBelow, railsOf, railsPicture, widthOf } from "./rails.js";
import { dataTable } from "./tables.js";
import { clamped, errorLine, errorText, folded } from "./texts.js";
import {
  axisPicture, barsPicture, callsIn, lengthOf, outcomeOfCall, scaleOf, timelineLegend, toneOfCall,
} from "./timeline.js";
import { distance, moment, span } from "./times.js";
import { askAboutStep, verbButton } from "./verb_dialog.js";
import { isSettled, STEP_VERBS } from "./verbs.js";

const DRAWN_MAX = 200; // steps and groups; more of them are lines without a graph
const CALLS_LISTED = 20; // of one step, the latest
const TROUBLED_SHOWN = 5; // of a closed group
const TROUBLED = ["parked", "retrying", "abandoned"];

const URGENCY = [
  "parked", "retrying", "stopping", "running", "abandoned", "suspended", "left", "ready"];

function stepVerbs(job, step, page) {
  return make("div", { class: "verbs" }, Object.entries(STEP_VERBS)
    .filter(([verb]) => (verb === "rerun") === isSettled(job))
    .map(([verb, { obstacle }]) => verbButton("step_verb", verb, obstacle(job, step),
      () => askAboutStep(verb, job, step, page))));
}

function factsOf(step) {
  const version = step.version === null ? "" : `@${step.version}`;
  return [`${step.type}${version}`, word("phase", step.phase),
    say("step.effect", { effect: word("effect", step.effect) }),
    say("step.calls", { n: step.calls, attempts: number(step.attempts) }),
    step.waits_for && say("step.waits_for", { key: step.waits_for })].filter(Boolean).join(" · ");
}

function callsTable(calls, scale) {
  const rows = calls.map((call, place) => ({ ...call, place })).slice(-CALLS_LISTED);
  return rows.length > 0 && make("details", { "data-id": "calls" },
    make("summary", {}, say(rows.length < calls.length ? "step.last_calls" : "step.all_calls",
      { n: rows.length })),
    dataTable({ rows, idOf: (call) => String(call.place), columns: [
      ["call", "n", (call) => number(call.call)],
      ["phase", "", (call) => word("phase", call.phase)],
      ["started", "nowrap", (call) => moment(new Date(call.from).toISOString())],
      ["took", "n", (call) => span((call.to ?? scale.end) - call.from)],
      ["outcome", "wide", (call) => clamped(
        make("span", { class: toneOfCall(call) }, outcomeOfCall(call)), " ",
        errorLine(call.error))]] }));
}

function details(step, { job, page, calls, scale }) {
  return make("div", { class: "details" }, make("p", {}, factsOf(step),
    step.due && [" · ", distance(step.due)],
    step.kept_from && [" · ", say("step.kept_from"), " ",
      make("a", { href: `/jobs/${step.kept_from}` }, step.kept_from)]),
  step.error && make("div", { class: "error" }, folded(errorText(step.error))),
  valueBlock(say("step.args"), step.args, true), valueBlock(say("step.output"), step.output, true),
  step.error?.details && valueBlock(say("step.error_details"), step.error.details),
  callsTable(calls.get(step.id) ?? [], scale), stepVerbs(job, step, page));
}

/** `graph` is the cell of the rails. */
function stepLine(step, graph, given, style = "") {
  const { calls, scale, chosen, choose, progress } = given;
  const isChosen = chosen === step.id;
  const told = progress.get(step.id);
  const attempts = step.attempts > (step.error ? 0 : 1) ? ` ×${number(step.attempts)}` : "";
  return make("tr", { class: `row ${style} ${isChosen ? "chosen" : ""}`, "data-id": step.id },
    graph, make("td", { class: "name" }, make("button", { class: "plain",
      "aria-expanded": String(isChosen),
      onclick: () => choose(isChosen ? "" : step.id) }, step.id)),
    make("td", { class: "type" }, step.type),
    make("td", { class: "now" }, stateMark(step.state), make("span", { class: "quiet" }, attempts)),
    make("td", { class: "n spare" }, lengthOf([step], calls, scale)),
    make("td", { class: "time" }, barsPicture([step], calls, scale),
      told && step.state === "running" &&
        make("small", {}, `${told.permille / 10} % ${told.note}`)));
}

/** The step's line, its control flow and, if it is chosen, its details. */
function stepLines(step, graph, below, given, style) {
  const under = (id, content) => content && make("tr",
    { class: "below", "data-id": `${step.id}/${id}` }, below(),
    make("td", { colspan: 5 }, content));
  return [stepLine(step, graph, given, style), under("flow", flowOutline(step, given.children)),
    under("details", given.chosen === step.id && details(step, given))];
}

function urgencyOf(step) {
  const place = URGENCY.indexOf(step.state);
  return place < 0 ? URGENCY.length : place;
}

function mostUrgent(steps) {
  return steps.reduce((found, step) => (urgencyOf(step) < urgencyOf(found) ? step : found));
}

/** A closed group still shows the members that have trouble. */
function groupLines({ id, members }, graph, below, given) {
  const { calls, scale, opened, chosen } = given;
  const isOpen = opened.has(id);
  const types = new Set(members.map((step) => step.type));
  const states = [...new Set(members.map((step) => step.state))].map((state) => make("div", {},
    stateMark(state, `${number(members.filter((step) => step.state === state).length)} ` +
      word("state", state))));
  const troubled = members.filter((step) => TROUBLED.includes(step.state)).slice(0, TROUBLED_SHOWN);
  const shown = members.filter((step, place) =>
    step.id === chosen || troubled.includes(step) || (isOpen && place < given.shown));
  return [make("tr", { class: "row group", "data-id": `${id}/group` }, graph,
    make("td", { class: "name" }, make("button", { class: "plain fold",
      "aria-expanded": String(isOpen), onclick: () => given.toggle(id),
      title: say("job.steps", { n: members.length }) },
    `${id} … ${members.at(-1).id}`)),
    make("td", { class: "type" },
      types.size === 1 ? members[0].type : say("host.types", { n: types.size })),
    make("td", { class: "now" }, states),
    make("td", { class: "n spare" }, lengthOf(members, calls, scale)),
    make("td", { class: "time" }, barsPicture(members, calls, scale))),
  shown.map((step) => stepLines(step, below(), below, given, "member"))];
}

function zoomChoice(isZoomed, zoom) {
  const choice = (key, value) => make("button", { "aria-pressed": String(value === isZoomed),
    onclick: () => zoom(value) }, say(key));
  return make("span", { class: "segments", id: "zoom" }, choice("job.whole", false),
    choice("job.zoomed", true));
}

/** `state`: {chosen, shown, opened, isZoomed, progress}, with the functions that change them. */
export function stepsTable(job, rows, state, page, children) {
  const all = groupFans(job.steps);
  const hasGraph = all.length <= DRAWN_MAX;
  // Those that somebody may be looking for come first where not all are drawn.
  const nodes = hasGraph ? all : all.toSorted((one, other) =>
    urgencyOf(mostUrgent(one.members)) - urgencyOf(mostUrgent(other.members)))
    .slice(0, state.shown);
  const lines = hasGraph ? railsOf(nodes) : [];
  const width = hasGraph ? widthOf(lines) : 0;
  const calls = callsIn(rows);
  const scale = scaleOf(job, calls, state.isZoomed ?? job.state === "parked");
  const given = { ...state, job, page, children, calls, scale };
  const body = nodes.map((node, place) => {
    const cell = (picture) => width > 0 && make("td", { class: "graph" }, picture(lines[place]));
    const graph = cell((line) => railsPicture(line, width, toneOf(mostUrgent(node.members).state)));
    const below = () => cell((line) => railsBelow(line, width));
    return node.members.length > 1 ? groupLines(node, graph, below, given)
      : stepLines(node.members[0], graph, below, given);
  });
  const isCut = nodes.length < all.length ||
    nodes.some(({ id, members }) => state.opened.has(id) && members.length > state.shown);
  const head = (key, style) => make("th", { scope: "col", class: style }, say(`column.${key}`));
  return make("section", { id: "steps" },
    make("div", { class: "heading" }, make("h2", {}, say("job.steps", { n: job.steps.length })),
      calls.size > 0 && zoomChoice(scale.zooms, state.zoom)),
    make("table", { class: "steps" }, make("thead", {}, make("tr", {},
      width > 0 && make("td", { class: "graph", width }), head("step"), head("type", "type"),
      head("state"), head("took", "n spare"), make("td", { class: "time" }, axisPicture(scale)))),
    make("tbody", {}, body)), timelineLegend(scale),
    isCut && make("button", { onclick: state.showMore }, say("job.more_steps")));
}
