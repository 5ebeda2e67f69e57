// Jobs over time: how many were submitted and what became of them, the backlog and the latency.

import { address } from "./access.js";
import { chart, percent, stepLine } from "./charts.js";
import { draw, make } from "./dom.js";
import { countText } from "./job_filter.js";
import { number, say } from "./language.js";
import { OPEN_STATES } from "./marks.js";
import { dataTable } from "./tables.js";
import { clock, day, span, spanOf } from "./times.js";

/**
 * @typedef {import("./charts.js").Period} Period
 * @typedef {import("./charts.js").Scale} Scale
 * @typedef {Period & {submitted: number, backlog: number,
 *   latency_ms: ?{p50: number, p95: number}} & Record<string, any>} Bucket
 * @typedef {Period & {interval: string, totals: Object<string, number>, buckets: Bucket[],
 *   complete: boolean, counted_at: ?string}} History
 */

export const RANGES = ["1h", "24h", "7d", "30d"];

/** @type {Object<string, string[]>} The states in each figure. */
const FIGURES = { submitted: [], succeeded: ["succeeded"], failed: ["failed", "compensated"],
  cancelled: ["cancelled", "discarded"], unsettled: OPEN_STATES };
const STACKED = ["failed", "succeeded", "cancelled", "unsettled"];

/** A latency is that of the successful jobs. @param {string} figure @param {Period} period */
function listOf(figure, { since, until }) {
  if (figure === "backlog") {
    // The states select the current backlog through an index, however old its jobs are.
    const state = Date.parse(until) > Date.now() ? OPEN_STATES : [];
    return address("/jobs", { state, unsettled_at: until, successful_undo: false });
  }
  return address("/jobs",
    { state: FIGURES[figure] ?? FIGURES.succeeded, since, until, successful_undo: false });
}

/** @param {Period} period */
function periodText(period) {
  const [from, to] = [period.since, period.until].map((time) => new Date(time));
  return `${day(from)} ${clock(from).slice(0, 5)} – ${clock(to).slice(0, 5)}`;
}

/** @param {Bucket} bucket */
function tooltip(bucket) {
  const { latency_ms: latency } = bucket;
  return draw("title", {}, [periodText(bucket), ...[...Object.keys(FIGURES), "backlog"].map(
    (figure) => `${say(`history.${figure}`)}: ${number(bucket[figure])}`),
  latency && `${say("history.p50")}: ${span(latency.p50)}`,
  latency && `${say("history.p95")}: ${span(latency.p95)}`].filter(Boolean).join("\n"));
}

/** @param {Bucket} bucket @param {Scale} scale */
function columnOf(bucket, { x, y }) {
  return draw("rect", { class: "column", x: percent(x(bucket.since)), y: 0, height: y(0),
    width: percent(x(bucket.until) - x(bucket.since)) });
}

/**
 * The keyboard reaches these links in the table.
 * @param {string} figure @param {Bucket} bucket @param {Element} mark
 */
function markLink(figure, bucket, mark) {
  return draw("a", { href: listOf(figure, bucket), tabindex: -1, "data-id": figure }, mark);
}

/** @param {Bucket} bucket @param {Scale} scale */
function bar(bucket, scale) {
  const { x, y } = scale;
  const width = x(bucket.until) - x(bucket.since);
  let below = 0;
  const parts = STACKED.filter((figure) => bucket[figure] > 0).map((figure) => {
    // One failure among thousands must still be seen.
    const height = Math.max(y(0) - y(bucket[figure]), 1.5);
    const top = y(below) - height;
    below += bucket[figure];
    return markLink(figure, bucket, draw("rect", { class: `series ${figure}`, y: top, height,
      x: percent(x(bucket.since) + width * 0.1), width: percent(width * 0.8) }));
  });
  return draw("g", { "data-id": bucket.since }, tooltip(bucket),
    markLink("submitted", bucket, columnOf(bucket, scale)), parts.reverse());
}

/** @param {string} style */
function swatch(style) {
  return make("i", { class: `series ${style}` });
}

/** They are the legend of the bars too. @param {History} history */
function totals(history) {
  return make("div", { class: "totals" }, Object.keys(FIGURES).map((figure) =>
    make("a", { href: listOf(figure, history), "data-id": figure },
      make("span", {}, figure !== "submitted" && swatch(figure), say(`history.${figure}`)),
      make("b", {}, countText(history.totals[figure], history)))));
}

/** @param {History} history */
function charts(history) {
  const { buckets } = history;
  const busy = buckets.filter((bucket) => bucket.submitted > 0);
  /** @param {(bucket: Bucket) => number} valueOf */
  const most = (valueOf) => Math.max(0, ...buckets.map(valueOf));
  /** @param {string} figure @param {Scale} scale */
  const columns = (figure, scale) => buckets.filter((bucket) => bucket[figure]).map((bucket) =>
    draw("g", { "data-id": bucket.since }, tooltip(bucket),
      markLink(figure, bucket, columnOf(bucket, scale))));
  const slowest = most((bucket) => bucket.latency_ms?.p95 ?? 0);
  const title = say("history.bars", { span: span(spanOf(history.interval)) });
  return [make("figure", { id: "bars" }, make("figcaption", {}, title),
    chart({ period: history, height: 140, most: most((bucket) => bucket.submitted), text: number,
      label: title, marks: (scale) => busy.map((bucket) => bar(bucket, scale)) })),
  make("div", { class: "columns" },
    make("figure", { id: "backlog" }, make("figcaption", {}, say("history.backlog_title")),
      chart({ period: history, height: 72, most: most((bucket) => bucket.backlog), text: number,
        label: say("history.backlog_title"), marks: (scale) => [columns("backlog", scale),
          stepLine(buckets, (bucket) => bucket.backlog, scale, "unsettled")] })),
    make("figure", { id: "latency" }, make("figcaption", {}, say("history.latency_title"),
      ["p50", "p95"].map((name) => make("span", {}, swatch(name), say(`history.${name}`)))),
    chart({ period: history, height: 72, most: slowest, text: span,
      unit: [86_400_000, 3_600_000, 60_000].find((unit) => slowest > unit),
      label: say("history.latency_title"), marks: (scale) => [columns("latency_ms", scale),
        stepLine(buckets, (bucket) => bucket.latency_ms?.p95, scale, "p95"),
        stepLine(buckets, (bucket) => bucket.latency_ms?.p50, scale, "p50")] })))];
}

/** @param {History} history */
function bucketTable(history) {
  /** @type {(figure: string) => import("./tables.js").Column} */
  const figureColumn = (figure) => [figure, "n", (bucket) => (bucket[figure] === 0 ? "0"
    : make("a", { href: listOf(figure, bucket) }, countText(bucket[figure], history)))];
  /** @type {(rank: string) => import("./tables.js").Column} */
  const latencyColumn = (rank) => [rank, "n", (bucket) => bucket.latency_ms &&
    make("a", { href: listOf("latency_ms", bucket) }, span(bucket.latency_ms[rank]))];
  const changes = history.buckets.filter((bucket, place, all) =>
    bucket.submitted > 0 || bucket.backlog !== (all[place - 1]?.backlog ?? 0));
  return dataTable({ words: "history", idOf: (bucket) => bucket.since, rows: changes.reverse(),
    columns: [["period", "nowrap", periodText],
      ...[...Object.keys(FIGURES), "backlog"].map(figureColumn),
      ...["p50", "p95"].map(latencyColumn)] });
}

/**
 * @param {History} history @param {string} range
 * @param {{isOpen: boolean, toggle: () => void}} table
 */
export function historySection(history, range, table) {
  const age = history.complete ? history.counted_at &&
    say("live.as_of", { time: clock(new Date(history.counted_at)) }) : say("history.counting");
  return make("section", { id: "history" },
    make("div", { class: "heading" }, make("h2", {}, say("history.title"), make("small", {}, age)),
      make("span", { class: "segments" }, RANGES.map((each) => make("a", { "data-id": each,
        href: address("/", { range: each }), "aria-current": each === range && "true" },
      say(`range.${each}`))))),
    totals(history), charts(history),
    make("button", { class: "plain fold", "aria-expanded": String(table.isOpen),
      onclick: table.toggle }, say("history.table")), table.isOpen && bucketTable(history));
}
