// Maps the times of a job to its timeline. Long waits are shortened if they would hide the calls.

/**
 * @typedef {{from: number, to: number}} Period
 * @typedef {{from: number, to: ?number, isExtent?: boolean}} Call
 */

const TICKS_MAX = 5;
const TICK_LENGTHS = [[1, 1, 2, 5, 10, 20, 50, 100, 200, 500], [1000, 1, 2, 5, 10, 15, 30],
  [60_000, 1, 2, 5, 10, 15, 30], [3_600_000, 1, 2, 3, 6, 12], [86_400_000, 1, 2, 5, 10, 30, 100]]
  .flatMap(([unit, ...counts]) => counts.map((count) => count * unit));
const LONG_WAIT = 5000; // milliseconds

/**
 * Returns the long periods without a call, if they take more than two thirds of the whole.
 * @param {Period[]} calls @param {Period} whole @returns {Period[]}
 */
function waitsToShorten(calls, whole) {
  const waits = [];
  let reached = whole.from;
  const inOrder = [...calls].sort((one, other) => one.from - other.from);
  for (const { from, to } of [...inOrder, { from: whole.to, to: whole.to }]) {
    if (from - reached >= LONG_WAIT) waits.push({ from: reached, to: from });
    reached = Math.max(reached, to);
  }
  return calls.length > 0 && totalOf(waits) > (totalOf([whole]) * 2) / 3 ? waits : [];
}

/** @param {Period[]} periods */
function totalOf(periods) {
  return periods.reduce((sum, { from, to }) => sum + to - from, 0);
}

/**
 * The waits share a quarter of the width equally, and all other time is linear.
 * @param {Period[]} waits @param {Period} whole @returns {(time: number) => number}
 */
function placing(waits, whole) {
  const rest = Math.max(totalOf([whole]) - totalOf(waits), 1);
  const share = waits.length > 0 ? rest / 3 / waits.length : 0;
  return (time) => {
    const saved = waits.reduce((sum, { from, to }) =>
      sum + Math.min(Math.max(time - from, 0), to - from) * (1 - share / (to - from)), 0);
    return ((time - whole.from - saved) / (rest + share * waits.length)) * 100;
  };
}

/**
 * On a scale with shortened waits, a tick stands where the work goes on after one of them.
 * @param {Period[]} waits @param {Period} whole @param {(time: number) => number} at
 */
function ticksOf(waits, whole, at) {
  const length = totalOf([whole]);
  if (waits.length === 0) {
    const apart = TICK_LENGTHS.find((each) => length / each <= TICKS_MAX) ?? length / TICKS_MAX;
    return Array.from({ length: Math.ceil(length / apart) }, (_, place) => place * apart);
  }
  const times = [whole.from];
  for (const { to } of waits) {
    if (at(to) - at(times[times.length - 1]) >= 100 / TICKS_MAX) times.push(to);
  }
  return times.map((time) => time - whole.from);
}

/**
 * The scale runs from the submit to the job's end or to now, and with `isZoomed` from the first
 * call to the last. `at(time)` is 0 to 100, and `ticks` are milliseconds after `begin`.
 * @param {{created_at: string, settled_at: ?string}} job @param {Map<string, Call[]>} calls
 * @param {boolean} isZoomed
 */
export function scaleOf(job, calls, isZoomed) {
  const now = job.settled_at ? Date.parse(job.settled_at) : Date.now();
  const all = [...calls.values()].flat().filter((call) => !call.isExtent)
    .map(({ from, to }) => ({ from, to: to ?? now }));
  const zooms = isZoomed && all.length > 0;
  const begin = all.reduce((first, call) => Math.min(first, call.from),
    zooms ? Infinity : Date.parse(job.created_at));
  const end = all.reduce((last, call) => Math.max(last, call.to),
    Math.max(zooms ? 0 : now, begin + 1));
  const whole = { from: begin, to: end };
  const shortened = waitsToShorten(all, whole);
  const at = placing(shortened, whole);
  return { at, begin, end, now, length: end - begin, ticks: ticksOf(shortened, whole, at), zooms,
    shortened };
}
