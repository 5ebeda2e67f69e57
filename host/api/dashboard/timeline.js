// When the calls of a job ran: a bar for each, on one scale for all steps.

import { draw, make } from "./dom.js";
import { say, word } from "./language.js";
import { span, spanOf } from "./times.js";

const GOOD = ["succeeded", "suspended", "no_effect"];
const NEUTRAL = ["cancelled", "interrupted", "not_started", "lost"];
const WAITS = ["retrying", "suspended", "parked"];

/**
 * By step, from the rows of the journal: [{call, phase, from, to, outcome, error, worker, woken}].
 * `woken` is the end of the wait that a call has begun.
 */
export function callsIn(rows) {
  const calls = new Map();
  for (const row of rows) {
    const at = Date.parse(row.at);
    for (const entry of row.entries) {
      const last = entry.type === "step_moved" && calls.get(entry.step)?.at(-1);
      if (last?.outcome === "suspended" && entry.state !== "suspended") last.woken ??= at;
      if (entry.type !== "call_started" && entry.type !== "call_ended") continue;
      if (!calls.has(entry.step)) calls.set(entry.step, []);
      const own = calls.get(entry.step);
      if (entry.type === "call_started") {
        own.push({ call: entry.call, phase: entry.phase, from: at, to: null });
        continue;
      }
      const call = own.findLast((each) => each.call === entry.call && each.to === null);
      if (!call) continue;
      Object.assign(call, { to: at, outcome: entry.outcome, error: entry.error,
        worker: entry.worker });
      const ran = spanOf(entry.used?.ran);
      if (ran !== null) call.from = Math.min(call.from, at - ran);
    }
  }
  return calls;
}

export function toneOfCall(call) {
  if (call.to === null) return "busy";
  if (GOOD.includes(call.outcome)) return "good";
  return NEUTRAL.includes(call.outcome) ? "quiet" : "bad";
}

export function outcomeOfCall(call) {
  return call.to === null ? say("call.under_way") : word("outcome", call.outcome);
}

function told(call, end) {
  return `${say("call.title", { call: call.call, phase: word("phase", call.phase) })}, ` +
    `${span((call.to ?? end) - call.from)}: ${outcomeOfCall(call)}`;
}

const percent = (value) => `${Math.round(value * 100) / 100}%`;

function gridOf(scale) {
  return scale.ticks.map((tick) => percent(scale.at(scale.begin + tick)))
    .map((x) => draw("line", { class: "grid", x1: x, x2: x, y1: 0, y2: "100%" }));
}

/** After a call that is followed by another of its phase, and after the last if the step waits. */
function waitsOf(step, calls, scale) {
  if (step.hasBodies) return [];
  return calls.flatMap((call, place) => {
    const next = calls[place + 1];
    const waits = next ? call.outcome !== "succeeded" : call.woken || WAITS.includes(step.state);
    const to = next?.from ?? call.woken ?? scale.end;
    if (!waits || call.to === null || to <= call.to) return [];
    return draw("line", { class: "pause", x1: percent(scale.at(call.to)),
      x2: percent(scale.at(to)), y1: 12, y2: 12 },
    draw("title", {}, `${say("legend.pause")}, ${span(to - call.to)}`));
  });
}

/** The time that a step with bodies took, as far as it is on the scale. */
function extentBar({ from, to }, scale) {
  const [left, right] = [from, to ?? scale.now].map((time) =>
    Math.min(Math.max(scale.at(time), 0), 100));
  return draw("rect", { class: "extent", y: 4, height: 16, x: percent(left),
    width: percent(Math.max(right - left, 0)) },
  draw("title", {}, `${say("legend.extent")}, ${span((to ?? scale.now) - from)}`));
}

/** The line of one step, or of a group of steps. A call has a stroke, so the shortest is seen. */
export function barsPicture(steps, calls, scale) {
  const all = steps.flatMap((step) => calls.get(step.id) ?? []);
  const own = all.filter((call) => !call.isExtent);
  const extents = all.filter((call) => call.isExtent).map((each) => extentBar(each, scale));
  const bars = own.sort((one, other) =>
    Number(toneOfCall(one) === "bad") - Number(toneOfCall(other) === "bad")).map((call) => {
    const from = scale.at(call.from);
    return draw("rect", { class: `call ${toneOfCall(call)} ${call.phase}`, y: 7, height: 10,
      x: percent(from), width: percent(Math.max(scale.at(call.to ?? scale.end) - from, 0.01)) },
    draw("title", {}, told(call, scale.end)));
  });
  return draw("svg", { class: "bars", role: "img",
    "aria-label": own.slice(-5).map((call) => told(call, scale.end)).join("; ") }, gridOf(scale),
  extents, steps.map((step) => waitsOf(step, calls.get(step.id) ?? [], scale)), bars);
}

/**
 * From the first call to the end of the last or of its wait; empty if nothing was called. The time
 * between a step's success and its compensation does not count.
 */
export function lengthOf(steps, calls, scale) {
  const own = steps.flatMap((step) => calls.get(step.id) ?? []);
  if (own.length === 0) return "";
  const waits = steps.some((step) => step.state === "suspended");
  const endOf = ({ to, outcome, woken }) =>
    woken ?? (to === null || (waits && outcome === "suspended") ? scale.now : to);
  const isWhole = steps.some((step) => step.hasBodies);
  const phases = Map.groupBy(own, ({ phase }) => !isWhole && phase === "compensate").values();
  const length = [...phases].reduce((sum, some) => sum +
    some.reduce((last, call) => Math.max(last, endOf(call)), isWhole && waits ? scale.now : 0) -
    some.reduce((first, call) => Math.min(first, call.from), Infinity), 0);
  return length < 1 ? `< 1 ${say("unit.ms")}` : span(length);
}

export function axisPicture(scale) {
  const labels = scale.ticks.filter((tick) => scale.at(scale.begin + tick) < 90).map((tick) =>
    draw("text", { x: percent(scale.at(scale.begin + tick)), dx: 4, y: 16 },
      tick === 0 ? "0" : span(tick)));
  const cuts = scale.shortened.map(({ from, to }) => draw("rect", { class: "shortened", y: 20,
    height: 4, x: percent(scale.at(from)), width: percent(scale.at(to) - scale.at(from)) },
  draw("title", {}, span(to - from))));
  return draw("svg", { class: "bars axis", "aria-hidden": "true" }, gridOf(scale), cuts, labels);
}

export function timelineLegend(scale, hasBodies) {
  const entry = (key, mark) => make("span", {},
    draw("svg", { class: "swatch", "aria-hidden": "true" }, mark), say(`legend.${key}`));
  const bar = (key, style) =>
    entry(key, draw("rect", { class: `call ${style}`, x: 1, y: 1, width: 12, height: 8 }));
  const isLinear = scale.shortened.length === 0;
  const whole = scale.zooms ? "legend.of_calls" : "legend.of_job";
  return make("p", { class: "legend" }, bar("good", "good"), bar("bad", "bad"),
    bar("busy", "busy"), bar("quiet", "quiet"), bar("compensate", "good compensate"),
    entry("pause", draw("line", { class: "pause", x1: 0, x2: 14, y1: 5, y2: 5 })),
    hasBodies && entry("extent", draw("rect", { class: "extent", width: 14, height: 10 })),
    !isLinear && entry("shortened",
      draw("rect", { class: "shortened", y: 3, width: 14, height: 4 })),
    make("span", { class: "scale" },
      say(isLinear ? whole : "legend.in_all", { span: span(scale.length) })));
}
