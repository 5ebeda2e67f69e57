// A state is a word and a shape; its colour only repeats them.

import { draw, make } from "./dom.js";
import { word } from "./language.js";

const SHAPES = {
  check: "M2.5 6.5 5 9l4.5-6",
  cross: "M3 3l6 6M9 3l-6 6",
  play: "M3.5 2.5l6 3.5-6 3.5z",
  bars: "M4 2.5v7M8 2.5v7",
  clock: "M6 1.5a4.5 4.5 0 1 0 .01 0M6 3.5V6l2 1",
  hand: "M6 1.5l4.8 8.7H1.2zM6 4.6v2.6M6 8.6v.1",
  back: "M4.5 2.5 2 5l2.5 2.5M2.5 5H7a2.5 2.5 0 0 1 0 5H5",
  ring: "M6 2.5a3.5 3.5 0 1 0 .01 0",
  dash: "M3 6h6",
  again: "M9.5 4.2A4 4 0 1 0 10 7M10 2v2.6H7.4",
};

const LOOKS = {
  prepared: ["ring", "quiet"], queued: ["ring", "quiet"], running: ["play", "busy"],
  waiting: ["clock", "wait"], paused: ["bars", "wait"], parked: ["hand", "bad"],
  compensating: ["back", "wait"], succeeded: ["check", "good"], compensated: ["back", "quiet"],
  failed: ["cross", "bad"], cancelled: ["dash", "quiet"], discarded: ["dash", "quiet"],
  pending: ["ring", "quiet"], ready: ["ring", "busy"], stopping: ["bars", "busy"],
  retrying: ["again", "wait"], suspended: ["clock", "wait"], skipped: ["dash", "quiet"],
  abandoned: ["cross", "bad"], never: ["dash", "quiet"], left: ["hand", "wait"],
  loaded: ["check", "good"], refused: ["cross", "bad"], replaced: ["back", "quiet"],
  withdrawn: ["dash", "wait"], dead: ["cross", "bad"], given: ["play", "busy"],
  taken: ["check", "good"], ok: ["check", "good"], warning: ["hand", "wait"],
  fault: ["cross", "bad"], active: ["play", "busy"], expired: ["dash", "quiet"],
  revoked: ["dash", "quiet"],
};

export const OPEN_STATES = [
  "prepared", "queued", "running", "waiting", "paused", "parked", "compensating"];
/** The daemon counts these together. */
export const ACTIVE_STATES = ["queued", "running", "waiting"];
export const SETTLED_STATES = ["succeeded", "compensated", "failed", "cancelled", "discarded"];

export function toneOf(state) {
  return LOOKS[state]?.[1] ?? "quiet";
}

export function shape(name, tone) {
  return draw("svg", { class: `mark ${tone}`, viewBox: "0 0 12 12", "aria-hidden": "true" },
    draw("path", { d: SHAPES[name] }));
}

/** The state of a job, a step, a plugin or a letter. */
export function stateMark(state, text = word("state", state)) {
  const [name, tone] = LOOKS[state] ?? ["ring", "quiet"];
  return make("span", { class: `state ${tone}` }, shape(name, tone), text);
}
