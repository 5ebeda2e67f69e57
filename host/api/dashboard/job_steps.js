// The steps of a job, a line each: their graph, their states and their calls on one scale of time.

import { make } from "./dom.js";
import { groupFans } from "./fans.js";
import { valueBlock } from "./job_facts.js";
import { flowOutline, typeLabel } from "./job_flow.js";
import { operationCount, seriesOf } from "./job_operations.js";
import { jobValueBlock, pointerTo } from "./job_values.js";
import { number, say, word } from "./language.js";
import { stateMark, toneOf } from "./marks.js";
import { railsBelow, railsOf, railsPicture, widthOf } from "./rails.js";
import { dataTable } from "./tables.js";
import {
  clamped, errorLine, errorText, folded, shortPath, stepTypeLink, summaryLine,
} from "./texts.js";
import { scaleOf } from "./time_scale.js";
import {
  axisPicture, barsPicture, lengthOf, outcomeOfCall, timelineLegend, toneOfCall,
} from "./timeline.js";
import { distance, moment, span } from "./times.js";
import { askAboutStep, verbButton } from "./verb_dialog.js";
import { isSettled, STEP_VERBS } from "./verbs.js";

const DRAWN_MAX = 200; // steps and groups; more of them are lines without a graph
const CALLS_LISTED = 20; // of one step, the latest
const TROUBLED_SHOWN = 5; // of a closed group
const NEWEST_LINES = 20; // A function always shows so many of its last lines.
const DEPTH_MAX = 4; // of the indentation
const TROUBLED = ["parked", "retrying", "abandoned"];

const URGENCY = [
  "parked", "retrying", "stopping", "running", "abandoned", "suspended", "left", "ready"];

/** A rerun can begin at an operation of a function that is a step of the job itself. */
function operationRerun(job, { operation, label, path }, page) {
  const [, id] = /^([^[]+)\[\d+\]$/.exec(path) ?? [];
  if (!operation || operation.startsWith("deferred ") || !isSettled(job) || job.body_of ||
    job.origin?.kind === "undo" || !job.steps.some((step) => step.id === id) ||
    !STEP_VERBS.rerun.applies(job, { id: path })) return null;
  return make("div", { class: "verbs" },
    verbButton("step_verb", "rerun", null,
      () => askAboutStep("rerun", job, { id: path }, page, label ?? operation)));
}

/** A verb goes to the body that is shown, although its path may lead to a later one by now. */
function stepVerbs(outermost, shown, page) {
  const { job, step } = shown.inBody ?? { job: outermost, step: shown };
  if (shown.inBody && isSettled(job)) return operationRerun(outermost, shown, page);
  const name = shown.label ?? shown.operation;
  return make("div", { class: "verbs" }, Object.entries(STEP_VERBS)
    .filter(([verb, { applies }]) => (verb === "rerun") === isSettled(job) && applies(job, step))
    .map(([verb]) => verbButton("step_verb", verb, null,
      () => askAboutStep(verb, job, step, page, name))));
}

function factsOf(step) {
  const version = step.version === null ? "" : `@${step.version}`;
  const others = [step.label && `${step.operation} (${step.path})`,
    step.workflow_function && say("function.kind"), word("phase", step.phase),
    say("step.effect", { effect: word("effect", step.effect) }),
    step.workflow_function &&
      say("function.operations", { n: step.entry?.iterations?.started ?? 0 }),
    !step.hasBodies && say("step.calls", { n: step.calls, attempts: number(step.attempts) }),
    step.worker && say("step.worker", { name: step.worker }),
    step.waits_for && say("step.waits_for", { key: step.waits_for })].filter(Boolean);
  return [step.flow ? typeLabel(step) : [stepTypeLink(step.type), version],
    others.map((fact) => ` · ${fact}`)];
}

function callsTable({ ownCalls: calls, workflow_function: isFunction }, scale) {
  const rows = calls.map((call, place) => ({ ...call, place })).slice(-CALLS_LISTED);
  const all = isFunction ? "function.failed_turns" : "step.all_calls";
  return rows.length > 0 && make("details", { "data-id": "calls" },
    make("summary", {},
      say(rows.length < calls.length ? "step.last_calls" : all, { n: rows.length })),
    dataTable({ rows, idOf: (call) => String(call.place), columns: [
      ["call", "n", (call) => number(call.call)],
      ["phase", "", (call) => word("phase", call.phase)],
      ["started", "nowrap", (call) => moment(new Date(call.from).toISOString())],
      ["took", "n", (call) => span((call.to ?? scale.end) - call.from)],
      rows.some(({ worker }) => worker) && ["worker", "", ({ worker }) => worker],
      ["outcome", "wide", (call) => clamped(
        make("span", { class: toneOfCall(call) }, outcomeOfCall(call)), " ",
        errorLine(call.error))]] }));
}

/** @param {string} id @param {string} title @param {unknown} lines */
function crashBlock(id, title, lines) {
  return Array.isArray(lines) && lines.every((line) => typeof line === "string") &&
    make("details", { class: "value", open: true, "data-id": id },
      make("summary", {}, title), make("pre", {}, lines.join("\n")));
}

function details(step, { job, page, scale }) {
  // A compensation clears the step's error, but the call that crashed still has it.
  const crash = [...step.ownCalls, step].map(({ error }) => error?.details)
    .filter((each) => each?.backtrace).at(-1);
  const owner = step.inBody ?? { job, step };
  const pointer = pointerTo("/steps", owner.step.id);
  return make("div", { class: "details" }, make("p", {}, factsOf(step),
    step.due && [" · ", distance(step.due)],
    step.inBody && [" · ",
      make("a", { href: `/jobs/${step.inBody.job.id}` }, say("flow.open_body"))],
    step.kept_from && [" · ", say("step.kept_from"), " ",
      make("a", { href: `/jobs/${step.kept_from}` }, step.kept_from)]),
  step.error && step.shownState !== "cancelled" &&
    make("div", { class: "error" }, folded(errorText(step.error))),
  crashBlock("backtrace", say("step.backtrace"), crash?.backtrace),
  crashBlock("sanitizer", say("step.sanitizer_report"), crash?.sanitizer_report),
  jobValueBlock(say("step.args"), step.args, owner.job.id, `${pointer}/args`),
  jobValueBlock(say("step.output"), step.output, owner.job.id, `${pointer}/output`),
  step.error?.details && valueBlock(say("step.error_details"), step.error.details),
  callsTable(step, scale), stepVerbs(job, step, page));
}

/** Names the events that have come, if the step has waited for several keys. */
function cameKeys({ type, args, output }) {
  const events = type === "stepd.events" && args?.keys?.length > 1 && output?.events;
  return Array.isArray(events) && [...new Set(events.map(({ key }) => key))].join(", ");
}

/** A step of a handler is marked, because it may have the path of a step of the body. */
function nameOf(step) {
  const { path, inHandler, operation, compensates, hasWon, timed_out: timedOut } = step;
  const parts = shortPath(path).split(/(?=\.)/).map((part) => [make("wbr"), part]);
  const quiet = (content) => make("span", { class: "quiet" }, " ", content);
  const kept = (step.kept || step.kept_from) && quiet(say("step.kept"));
  if (step.label) {
    const came = cameKeys(step);
    return [step.label, came && [" → ", make("b", {}, came)], summaryLine(step.summary), kept,
      step.lost && quiet(say("race.loser")),
      step.output?.timed_out === true && quiet(word("outcome", "timed_out"))];
  }
  if (operation) return [operation, quiet(parts), hasWon && quiet(say("race.winner"))];
  return [parts, inHandler && quiet("catch"), compensates && quiet(say("legend.compensate")),
    kept, timedOut && quiet(word("outcome", "timed_out"))];
}

/** A label that stepd has made already says what type the operation has. */
function typeBeside(step) {
  return step.label && step.label !== step.operation ? "" : typeLabel(step);
}

/** `graph` is the cell of the rails. */
function stepLine(step, graph, given, style = "") {
  const { calls, scale, chosen, choose, progress } = given;
  const isChosen = chosen === step.id;
  const told = progress.get(step.path) ?? step.progress;
  const isRepeated = (!step.hasBodies || (step.workflow_function && step.state === "retrying")) &&
    step.attempts > (step.error ? 0 : 1);
  const attempts = isRepeated ? ` ×${number(step.attempts)}` : "";
  return make("tr", { class: `row ${style} ${isChosen ? "chosen" : ""}`, "data-id": step.id },
    graph, make("td", { class: "name" }, make("button", { class: "plain",
      "aria-expanded": String(isChosen),
      onclick: () => choose(isChosen ? "" : step.id) }, nameOf(step)),
    step.label && !isChosen && TROUBLED.includes(step.shownState) &&
      make("div", { class: "clamped error" }, errorText(step.error))),
    make("td", { class: "type" }, typeBeside(step)),
    make("td", { class: "now" }, stateMark(step.shownState),
      make("span", { class: "quiet" }, attempts,
        step.compensated_in_doubt && ` ${say("step.in_doubt")}`)),
    make("td", { class: "n spare" }, lengthOf([step], calls, scale)),
    make("td", { class: "time" }, barsPicture([step], calls, scale),
      told && step.state === "running" &&
        make("small", {}, `${told.permille / 10} % ${told.note}`)));
}

const indented = (depth) => `inner depth-${Math.min(depth, DEPTH_MAX)}`;

/** An iteration with several steps is one line, which is open unless it has ended well. */
function bodyLines(body, below, given, depth) {
  const { calls, scale, opened, chosen } = given;
  const lines = (level) => body.steps.map((step) =>
    stepLines(step, below(), below, given, indented(level), level));
  if (body.iteration === null || body.steps.length === 1) return lines(depth);
  const hasEndedWell = body.state === (body.undo ? "compensated" : "succeeded");
  const isOpen = opened.has(body.id) === hasEndedWell ||
    chosen.replaceAll("catch:", "").startsWith(`${body.path}.`);
  const toggle = () => {
    if (isOpen && chosen.includes(body.path)) given.choose("");
    if (isOpen === (opened.has(body.id) === hasEndedWell)) given.toggle(body.id);
  };
  return [make("tr", { class: `row ${indented(depth)}`, "data-id": body.id }, below(),
    make("td", { class: "name" }, make("button", { class: "plain fold",
      "aria-expanded": String(isOpen), onclick: toggle },
    nameOf({ ...body, inHandler: body.handler }))),
    make("td", { class: "type" }, say("job.steps", { n: body.steps.length })),
    make("td", { class: "now" }, stateMark(body.state)),
    make("td", { class: "n spare" }, lengthOf(body.steps, calls, scale)),
    make("td", { class: "time" }, barsPicture(body.steps, calls, scale))),
  isOpen && lines(depth + 1)];
}

/** Nothing if all iterations are shown. */
function pager(step, { turn, pageSize }, depth) {
  const { path, from, next, iterations } = step.entry;
  if (!iterations || (from === 0 && next === null)) return null;
  const { started } = iterations;
  const base = step.workflow_function ? 1 : 0; // Only a loop's iterations are named by index.
  const button = (key, index, isOffered) => make("button", { "data-id": key, disabled: !isOffered,
    onclick: () => turn(path, Math.max(index, 0)) }, say(key));
  return make("p", { class: `pager ${indented(depth)}` }, make("span", { class: "quiet" },
    say(step.workflow_function ? "function.page" : "flow.page",
      { first: from + base, last: (next ?? started) - 1 + base, n: started })),
  button("list.first", 0, from > 0), button("flow.previous", from - pageSize, from > 0),
  button("list.next", next, next !== null),
  button("flow.last", started - pageSize, next !== null));
}

/**
 * Waits that have lost a race appear only on request, and so do the early operations of a long
 * function that have ended well. A long series is one group.
 */
function innerLines(step, below, given, depth) {
  const isOpen = (part) => given.opened.has(`${step.id}/${part}`);
  const isChosen = (body) => given.chosen.startsWith(body.path);
  const fold = (part, key, n) => n > 0 &&
    make("tr", { class: indented(depth), "data-id": `${step.id}/${part}` }, below(),
      make("td", { class: "name", colspan: 5 }, make("button", { class: "plain fold quiet",
        "aria-expanded": String(isOpen(part)), onclick: () => given.toggle(`${step.id}/${part}`) },
      say(key, { n }))));
  const all = seriesOf(step.bodies.filter((body) =>
    !body.lost || isOpen("lost") || isChosen(body)));
  const early = all.slice(0, step.workflow_function ? -NEWEST_LINES : 0).filter(({ bodies }) =>
    bodies.every((body) => ["succeeded", "compensated"].includes(body.state) && !isChosen(body)));
  return [fold("lost", "race.losers", step.bodies.filter((body) => body.lost).length),
    fold("early", "function.early", early.flatMap(({ bodies }) => bodies).length),
    all.filter((each) => isOpen("early") || !early.includes(each)).map(({ id, label, bodies }) =>
      (label ? groupLines({ id, label, members: bodies.map((body) => body.steps[0]) }, below(),
        below, given, depth) : bodyLines(bodies[0], below, given, depth)))];
}

/** The step's line, its control flow, its details if it is chosen, and its bodies. */
function stepLines(step, graph, below, given, style, depth = 0) {
  const under = (id, content) => content && make("tr",
    { class: "below", "data-id": `${step.id}/${id}` }, below(),
    make("td", { colspan: 5 }, content));
  const isChosen = given.chosen === step.id;
  return [stepLine(step, graph, given, style),
    under("flow", (depth === 0 || isChosen) && flowOutline(step)),
    under("details", isChosen && details(step, given)),
    innerLines(step, below, given, depth + 1),
    under("pager", step.entry && pager(step, given, depth + 1))];
}

function urgencyOf(step) {
  const place = URGENCY.indexOf(step.state);
  return place < 0 ? URGENCY.length : place;
}

function mostUrgent(steps) {
  return steps.reduce((found, step) => (urgencyOf(step) < urgencyOf(found) ? step : found));
}

/**
 * A closed group still shows the members that have trouble. A series of operations has a `label`
 * and a `depth`, and also shows those that are under way.
 */
function groupLines({ id, label, members }, graph, below, given, depth = 0) {
  const { calls, scale, opened, chosen } = given;
  const isOpen = opened.has(id);
  const types = new Set(members.map(typeBeside));
  const states = [...new Set(members.map((step) => step.shownState))].map((state) => make("div", {},
    stateMark(state, `${number(members.filter((step) => step.shownState === state).length)} ` +
      word("state", state))));
  const troubled = [...members.filter((step) => TROUBLED.includes(step.shownState)),
    ...members.filter((step) => label && ["running", "waiting"].includes(step.shownState))]
    .slice(0, TROUBLED_SHOWN);
  const shown = members.filter((step, place) =>
    step.id === chosen || troubled.includes(step) || (isOpen && place < given.shown));
  return [make("tr", { class: `row group ${label ? indented(depth) : ""}`,
    "data-id": `${id}/group` }, graph,
    make("td", { class: "name" }, make("button", { class: "plain fold",
      "aria-expanded": String(isOpen), onclick: () => given.toggle(id),
      title: say("job.steps", { n: members.length }) },
    label ? `${label} × ${number(members.length)}` : `${id} … ${members.at(-1).id}`)),
    make("td", { class: "type" },
      types.size === 1 ? typeBeside(members[0]) : say("host.types", { n: types.size })),
    make("td", { class: "now" }, states),
    make("td", { class: "n spare" }, lengthOf(members, calls, scale)),
    make("td", { class: "time" }, barsPicture(members, calls, scale))),
  shown.map((step) => stepLines(step, below(), below, given,
    label ? indented(depth + 1) : "member", depth))];
}

function hasParkedBody(step) {
  return step.bodies.some((body) => body.state === "parked" || body.steps.some(hasParkedBody));
}

function zoomChoice(isZoomed, zoom) {
  const choice = (key, value) => make("button", { "aria-pressed": String(value === isZoomed),
    onclick: () => zoom(value) }, say(key));
  return make("span", { class: "segments", id: "zoom" }, choice("job.whole", false),
    choice("job.zoomed", true));
}

/** `state`: {chosen, shown, opened, isZoomed, progress, pageSize}, and functions to change it. */
export function stepsTable(job, { steps, calls }, state, page) {
  const { tree } = job;
  const all = groupFans(steps);
  const hasGraph = all.length <= DRAWN_MAX;
  // Those that somebody may be looking for come first where not all are drawn.
  const nodes = hasGraph ? all : all.toSorted((one, other) =>
    urgencyOf(mostUrgent(one.members)) - urgencyOf(mostUrgent(other.members)))
    .slice(0, state.shown);
  const lines = hasGraph ? railsOf(nodes) : [];
  const width = hasGraph ? widthOf(lines) : 0;
  const isParked = job.state === "parked" || steps.some(hasParkedBody);
  const scale = scaleOf(job, calls, state.isZoomed ?? isParked);
  const given = { ...state, job, page, calls, scale };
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
  const operations = operationCount(job.steps);
  return make("section", { id: "steps" },
    make("div", { class: "heading" }, make("h2", {}, operations
      ? say("function.operations", { n: operations }) : say("job.steps", { n: steps.length })),
      calls.size > 0 && zoomChoice(scale.zooms, state.zoom)),
    make("table", { class: "steps" }, make("thead", {}, make("tr", {},
      width > 0 && make("td", { class: "graph", width }), head("step"), head("type", "type"),
      head("state"), head("took", "n spare"), make("td", { class: "time" }, axisPicture(scale)))),
    make("tbody", {}, body)), timelineLegend(scale, tree?.steps.length > 0),
    tree?.truncated && make("p", { class: "quiet" }, say("flow.truncated")),
    isCut && make("button", { onclick: state.showMore }, say("job.more_steps")));
}
