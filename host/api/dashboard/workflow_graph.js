// The graph of a workflow, drawn from its source. Blocks, handlers and branches are nested in it.

import { address } from "./access.js";
import { make } from "./dom.js";
import { plainText } from "./job_flow.js";
import { say } from "./language.js";
import { inOrder, railsBelow, railsOf, railsPicture, widthOf } from "./rails.js";

/**
 * @typedef {{step?: string, steps?: SourceStep[], workflow?: string, fail?: {code?: unknown},
 *   codes?: string[], catch?: Part | Part[], else?: Part, race?: SourceStep[], compensate?: Part,
 *   finally?: Part} & Record<string, any>} Part A step, or a part of it that is written like one.
 * @typedef {Part & {id: string, after?: string[], pivot?: boolean}} SourceStep
 */

const CONTROL_FIELDS = ["if", "for_each", "as", "parallel", "until", "every", "times_max",
  "timeout", "only_if_done"];

/** @param {Part} part */
function bodyName({ step, steps, workflow, fail, race }) {
  if (race) return "race";
  if (workflow) {
    return ["workflow ", make("a", { href: address("/workflows", { name: workflow }) }, workflow)];
  }
  if (fail) return typeof fail.code === "string" ? `fail ${fail.code}` : "fail";
  return step ?? (steps ? "steps" : "output");
}

/** The fields have the names of the source, which are not translated. @param {Part} part */
function summary(part) {
  const fields = CONTROL_FIELDS.filter((name) => name in part && part[name] !== null);
  return [make("code", {}, bodyName(part)), fields.map((name) =>
    make("code", { class: "control" }, make("i", {}, name), ` ${plainText(part[name])}`))];
}

/** @type {(keyword: string, part: Part) => HTMLElement} */
function alternative(keyword, part) {
  return make("div", { class: "alternative" }, make("div", { class: "line" },
    make("code", { class: "control" }, make("i", {}, keyword),
      part.codes && ` ${part.codes.join(", ")}`, " →"), summary(part)), nested(part));
}

/** @type {(part: Part) => unknown[]} */
function nested(part) {
  return [part.steps && workflowGraph(part.steps, part.finally),
    ...(part.race ?? []).map((racer) => alternative(racer.id, racer)),
    part.compensate && alternative("compensate", part.compensate),
    ...[part.catch ?? []].flat().map((clause) => alternative("catch", clause)),
    part.else && alternative("else", part.else)].filter(Boolean);
}

/**
 * A graph too wide for rails names the steps that each one follows.
 * @param {SourceStep[]} steps @param {Part} [last] The `finally`. @returns {HTMLElement}
 */
export function workflowGraph(steps, last) {
  const linked = steps.map((step, place) =>
    ({ ...step, after: [...new Set(step.after ?? (place > 0 ? [steps[place - 1].id] : []))] }));
  const followed = new Set(linked.flatMap((step) => step.after));
  const ends = steps.map((step) => step.id).filter((id) => !followed.has(id));
  const order = inOrder(last ? [...linked, { ...last, id: "finally", after: ends }] : linked);
  const lines = railsOf(order);
  const width = widthOf(lines);
  /** @param {() => Element} picture */
  const rails = (picture) => width > 0 && make("td", { class: "graph", width }, picture());
  /** @param {SourceStep & {after: string[]}} step @param {number} place */
  const rows = (step, place) => {
    const inner = nested(step);
    const tone = step.pivot ? "wait" : "quiet";
    return [make("tr", { class: "row", "data-id": step.id },
      rails(() => railsPicture(lines[place], width, tone)),
      make("td", {}, make("div", { class: "line" }, make("b", {}, step.id), summary(step),
        step.pivot && make("span", { class: "wait" }, say("workflow.pivot")),
        width === 0 && step.after.length > 0 && make("code", { class: "control" },
          make("i", {}, "after"), ` ${step.after.join(", ")}`)))),
    inner.length > 0 && make("tr", { class: "below", "data-id": `${step.id}/flow` },
      rails(() => railsBelow(lines[place], width)), make("td", { class: "nested" }, inner))];
  };
  return make("table", { class: "steps outline" }, make("tbody", {}, order.map(rows)));
}
