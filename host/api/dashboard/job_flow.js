// The control flow of a step: its branches, loops and handlers.

import { make } from "./dom.js";
import { jsonText } from "./exact_json.js";
import { say } from "./language.js";

/**
 * @typedef {{form: string, workflow?: string, fail?: {code?: unknown}, steps: Step[],
 *   timeout?: unknown, race?: {id: string, body: Body}[]}} Body
 * @typedef {{codes: string[], body: Body}} Handler
 * @typedef {{if?: string, for_each?: string, parallel?: number, until?: string,
 *   every?: string | null, times_max?: number, body: Body, from_data?: object,
 *   only_if_done?: boolean, catch?: Handler, catches?: Handler[]}} Branch
 * @typedef {{if: string, result?: boolean, branch?: number | null, values?: object}} Condition
 * @typedef {{id: string, step: string, condition?: Condition, flow?: Branch[],
 *   compensate?: Branch, entry?: {winner?: ?string},
 *   workflow_function?: boolean, iterations?: {total: number | null, finished: number}}} Step
 */

/** @param {unknown} value */
export function plainText(value) {
  return typeof value === "string" ? value : jsonText(value);
}

/**
 * In the words of the job's file, which are not translated.
 * @param {Branch} branch
 * @param {number} index
 */
function branchLabel(branch, index) {
  const { parallel, every, times_max: timesMax } = { ...branch, ...branch.from_data };
  const pause = every ? `, every ${plainText(every)}` : "";
  return [index > 0 && "else", branch.if && `if ${branch.if}`,
    branch.for_each && `for_each ${branch.for_each}, parallel ${plainText(parallel)}`,
    branch.until && `until ${branch.until}${pause}, times_max ${plainText(timesMax)}`];
}

/** @type {(body: Body) => string} */
function bodyLabel({ form, workflow, fail, steps }) {
  if (form === "workflow") return `workflow ${workflow}`;
  if (form === "fail") return typeof fail?.code === "string" ? `fail ${fail.code}` : "fail";
  return form === "step" ? typeLabel(steps[0]) : form;
}

/** @type {(words: unknown[], body: Body, kind: string) => HTMLElement} */
function flowPart(words, body, kind) {
  const label = [...words, body.timeout && `timeout ${plainText(body.timeout)}`]
    .filter(Boolean).join(" ");
  const [only] = body.form === "step" ? body.steps : [];
  return make("li", { class: kind }, make("code", {}, label && `${label} → `, bodyLabel(body)),
    body.race && make("ul", {}, body.race.map((racer) => flowPart([racer.id], racer.body, ""))),
    only && (only.flow || only.compensate) && flowParts(only),
    !only && body.steps.length > 0 && make("ul", {}, body.steps.map((step) =>
      make("li", { class: "inner" }, step.id, " ",
        !step.flow && make("span", { class: "quiet" }, step.step,
          step.condition && !step.compensate && ` if ${step.condition.if}`),
        (step.flow || step.compensate) && flowParts(step)))));
}

/** @type {(step: Step) => HTMLElement} */
function flowParts(step) {
  const isDecided = step.condition?.result !== undefined;
  /** @param {number} index */
  const kindOf = (index) => (isDecided && step.condition?.branch !== index ? "not-taken" : "");
  if (!step.flow) {
    return make("ul", {}, step.condition &&
      make("li", { class: kindOf(0) }, make("code", {}, `if ${step.condition.if}`)),
    step.compensate && flowPart(["compensate", step.compensate.only_if_done && "only_if_done"],
      step.compensate.body, kindOf(0)));
  }
  return make("ul", {}, step.flow.map((branch, index) => [
    flowPart(branchLabel(branch, index), branch.body, kindOf(index)),
    (branch.catches ?? (branch.catch ? [branch.catch] : [])).map(({ codes, body }) =>
      flowPart(["catch", codes.join(", ")], body, `handler ${kindOf(index)}`))]));
}

/** @param {Step} step */
function flowResult({ condition, iterations, entry, workflow_function: isFunction }) {
  const values = Object.entries(condition?.values ?? {})
    .map(([name, value]) => `${name} = ${jsonText(value)}`).join(", ");
  const counted = iterations && !isFunction &&
    (iterations.total === null ? "flow.repeats" : "flow.items");
  return [condition?.result !== undefined && say(condition.result ? "flow.true" : "flow.false"),
    values, counted && say(counted, iterations),
    entry?.winner && say("race.won", { id: entry.winner })].filter(Boolean).join(" · ");
}

/**
 * What a step is, without the name of the built-in type that runs bodies.
 * @param {Step} step @returns {string}
 */
export function typeLabel({ step, flow, condition }) {
  if (!flow) return step;
  const branch = flow[condition?.branch ?? 0];
  return [branch.for_each && "for_each", branch.until && "until", bodyLabel(branch.body)]
    .filter(Boolean).join(" ") + (branch.catch ? ", catch" : "");
}

/** Nothing for a step without control flow. @param {Step} step */
export function flowOutline(step) {
  if (!step.flow && !step.condition && !step.compensate) return null;
  const result = flowResult(step);
  return make("div", { class: "flow" }, flowParts(step),
    result && make("p", { class: "quiet" }, result));
}
