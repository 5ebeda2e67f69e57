// The graph of a job's steps, drawn beside their lines: each step stands on a rail, and from every
// step a rail leads to each that comes after it. `stepctl job plan` draws the same.

import { draw } from "./dom.js";

const PITCH = 12; // pixels between two rails
const HEIGHT = 24; // of a line, in the drawing's own measure; it is stretched to the line's height
const RAILS_MAX = 16;

/** In an order in which each step stands behind all that it comes after; else as they were sent. */
export function inOrder(steps) {
  const open = new Map(steps.map((step) => [step.id, new Set(step.after)]));
  const followers = new Map(steps.map((step) => [step.id, []]));
  for (const step of steps) {
    for (const before of step.after) followers.get(before).push(step.id);
  }
  const places = new Map(steps.map((step, place) => [step.id, place]));
  const ready = steps.filter((step) => step.after.length === 0).map((step) => places.get(step.id));
  const order = [];
  while (ready.length > 0) {
    const first = ready.indexOf(Math.min(...ready));
    const step = steps[ready.splice(first, 1)[0]];
    order.push(step);
    for (const next of followers.get(step.id)) {
      open.get(next).delete(step.id);
      if (open.get(next).size === 0) ready.push(places.get(next));
    }
  }
  return order;
}

/** What each line shows: {at, arrives, joins, passes, parts, goes, below}; rails are numbers. */
export function railsOf(order) {
  const followers = new Map(order.map((step) => [step.id, []]));
  for (const step of order) {
    for (const before of step.after) followers.get(before).push(step.id);
  }
  const rails = []; // the step that each leads to
  const free = (from) => {
    let rail = from;
    while (rails[rail]) rail += 1;
    return rail;
  };
  const taken = () => rails.flatMap((step, rail) => (step ? [rail] : []));
  return order.map((step) => {
    const leading = taken().filter((rail) => rails[rail] === step.id);
    const at = leading[0] ?? free(0);
    for (const rail of leading) rails[rail] = null;
    const passes = taken();
    const parts = followers.get(step.id).map((next) => {
      const rail = free(at);
      rails[rail] = next;
      return rail;
    });
    return { at, arrives: leading.length > 0, joins: leading.slice(1), passes,
      goes: parts.includes(at), parts: parts.filter((rail) => rail !== at), below: taken() };
  });
}

export function widthOf(lines) {
  const rails = Math.max(0, ...lines.flatMap((line) => [line.at, ...line.below])) + 1;
  return rails <= RAILS_MAX ? rails * PITCH : 0;
}

function picture(width, ...parts) {
  return draw("svg", { class: "rails", width, viewBox: `0 0 ${width} ${HEIGHT}`,
    preserveAspectRatio: "none", "aria-hidden": "true" }, parts);
}

const middle = (rail) => rail * PITCH + PITCH / 2;

export function railsPicture(line, width, tone) {
  const half = HEIGHT / 2;
  const x = middle(line.at);
  const upright = (rail) => `M${middle(rail)} 0V${HEIGHT}`;
  const curve = (rail, end) =>
    `M${middle(rail)} ${end}C${middle(rail)} ${half} ${middle(rail)} ${half} ${x} ${half}`;
  const path = [...line.passes.map(upright), ...line.joins.map((rail) => curve(rail, 0)),
    ...line.parts.map((rail) => curve(rail, HEIGHT)), line.arrives ? `M${x} 0V${half}` : "",
    line.goes ? `M${x} ${half}V${HEIGHT}` : ""].join("");
  return picture(width, draw("path", { d: path }),
    draw("path", { class: `stop ${tone}`, d: `M${x} ${half}h.01` }));
}

/** Beside what stands between two steps. */
export function railsBelow(line, width) {
  return picture(width,
    draw("path", { d: line.below.map((rail) => `M${middle(rail)} 0V${HEIGHT}`).join("") }));
}
