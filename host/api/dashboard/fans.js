// Steps that run side by side in large numbers are shown as one group.

import { inOrder } from "./rails.js";
import { numericOrder } from "./texts.js";

/**
 * @typedef {{id: string, after: string[]}} Step
 * @typedef {Step & {members: any[]}} Node One step, or a group of them in numeric order.
 */

const GROUP_MIN = 12;

/**
 * Two steps are of one kind if the steps before them are of the same kinds. So the second stage of
 * sixty parallel chains is a group too, and the graph of the groups has no cycle.
 * @param {Step[]} steps @returns {Node[]} each after all that it depends on
 */
export function groupFans(steps) {
  /** @type {Map<string, {number: number, members: Step[]}>} */
  const kinds = new Map();
  const kindOf = new Map();
  for (const step of inOrder(steps)) {
    const before = [...new Set(step.after.map((/** @type {string} */ id) => kindOf.get(id)))];
    const key = before.sort().join();
    const kind = kinds.get(key) ?? { number: kinds.size, members: /** @type {Step[]} */ ([]) };
    kinds.set(key, kind);
    kind.members.push(step);
    kindOf.set(step.id, kind.number);
  }
  const places = new Map(steps.map((step, place) => [step.id, place]));
  const groups = [...kinds.values()].flatMap(({ members }) => (members.length >= GROUP_MIN
    ? [members.sort((one, other) => numericOrder(one.id, other.id))]
    : members.map((step) => [step])))
    .sort(([one], [other]) => Number(places.get(one.id)) - Number(places.get(other.id)));
  const nodeOf = new Map(groups.flatMap((all) => all.map((step) => [step.id, all[0].id])));
  return inOrder(groups.map((members) => ({ id: members[0].id, members,
    after: [...new Set(members.flatMap((step) => step.after.map((id) => nodeOf.get(id))))] })));
}
