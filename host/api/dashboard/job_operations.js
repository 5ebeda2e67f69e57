// Arranges the operations of a workflow function so that they read like its code (R16).

/**
 * @typedef {{id: string, label?: string, lost?: boolean, steps: any[]}} Body
 * @typedef {{id: string, label?: string, bodies: Body[]}} Series
 */

const SERIES_MIN = 8;

/**
 * Joins many consecutive operations of one name into a series. Any other body is a series alone.
 * @param {Body[]} bodies @returns {Series[]}
 */
export function seriesOf(bodies) {
  /** @type {Series[]} */
  const runs = [];
  for (const body of bodies) {
    const label = body.steps.length === 1 && body.steps[0].bodies.length === 0 ? body.label : "";
    const last = runs.at(-1);
    if (label && last?.label === label) last.bodies.push(body);
    else runs.push({ id: body.id, label, bodies: [body] });
  }
  return runs.flatMap((run) => (run.bodies.length >= SERIES_MIN ? [run]
    : run.bodies.map((body) => ({ id: body.id, bodies: [body] }))));
}

/**
 * Returns the number of operations if the job is nothing but a function, and otherwise null.
 * @param {{workflow_function?: boolean, iterations?: {started: number}}[]} steps
 */
export function operationCount([first, ...others]) {
  return first?.workflow_function && others.length === 0 ? first.iterations?.started || null : null;
}
