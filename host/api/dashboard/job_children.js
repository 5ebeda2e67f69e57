// The child jobs of a job: counted by step, the unsuccessful ones first, then a page of one step.

import { address, read } from "./access.js";
import { make } from "./dom.js";
import { stepsWithBodies } from "./job_tree.js";
import { number, say, word } from "./language.js";
import { stateMark } from "./marks.js";
import { dataTable } from "./tables.js";
import { clamped, errorLine } from "./texts.js";

/**
 * @typedef {{id: string, step: string, key: string, word: ?string,
 *   error: ?{code: string, message: string}}} Child
 * @typedef {{children: Child[], more: boolean}} ChildPage
 * @typedef {{step: string, started: number, settled: number, unsuccessful: number}} StepCounts
 * @typedef {{steps: StepCounts[], step: string, page: ChildPage, failed: ChildPage}} Loaded
 */

const CHILDREN_AT_ONCE = 100;
const FAILED_LISTED = 20;

/** @param {Child} child */
function childLink({ id, key, error }) {
  return error?.code === "not_made" ? key : make("a", { href: `/jobs/${id}` }, key);
}

/** @param {ChildPage} failed */
function failedTable({ children: rows, more }) {
  return rows.length > 0 && make("div", { id: "unsuccessful" },
    dataTable({ rows, idOf: (child) => `${child.step}/${child.key}`, columns: [
      ["state", "", (child) => child.word && stateMark(child.word)],
      ["step", "name", (child) => child.step], ["key", "key", childLink],
      ["error", "wide", (child) => clamped(errorLine(child.error))]] }),
    more && make("p", { class: "quiet" }, say("children.more_failed", { n: rows.length })));
}

export class Children {
  /** @type {?string} Null: the first step that has children. */
  #step = null;

  /** @type {?string} */
  #afterKey = null;

  /** @param {string} path of the job @param {() => void} look */
  constructor(path, look) {
    this.path = `${path}/children`;
    this.look = look;
  }

  /**
   * Bodies are left out, because they are shown under their steps. Null: there are no others.
   * @param {{steps: {id: string, flow?: object}[]}} job @returns {Promise<?Loaded>}
   */
  async load(job) {
    const afterKey = this.#afterKey;
    const withBodies = stepsWithBodies(job).map((step) => step.id);
    /** @param {{step: string}} each */
    const isListed = (each) => !withBodies.includes(each.step);
    /** @type {StepCounts[]} */
    const steps =
      (await read(address(this.path, { limit: 1, summary: true }))).steps.filter(isListed);
    if (steps.length === 0) return null;
    const step = this.#step ?? steps[0].step;
    const troubled = steps.filter((counts) => counts.unsuccessful > 0);
    /** @param {object} query */
    const ask = (query) =>
      read(address(this.path, { limit: CHILDREN_AT_ONCE, summary: true, ...query }));
    const [page, failed] = await Promise.all([
      ask({ step, after_step: afterKey === null ? null : step, after_key: afterKey }),
      troubled.length === 0 ? { children: [], more: false } : ask({ unsuccessful: true,
        limit: FAILED_LISTED, step: withBodies.length > 0 ? troubled[0].step : null })]);
    return { steps, step, page, failed };
  }

  /** @param {string} step @param {?string} afterKey */
  #show(step, afterKey) {
    this.#step = step;
    this.#afterKey = afterKey;
    this.look();
  }

  /** @param {Loaded} loaded */
  draw({ steps, step, page, failed }) {
    /** @param {StepCounts} counts */
    const stepButton = (counts) => make("button", { class: "chip", "data-id": counts.step,
      "aria-pressed": String(counts.step === step), onclick: () => this.#show(counts.step, null) },
    make("b", {}, counts.step), say("job.children_counts", counts));
    /** @type {(key: string, afterKey: ?string) => Element} */
    const turn = (key, afterKey) =>
      make("button", { "data-id": key, onclick: () => this.#show(step, afterKey) }, say(key));
    const started = steps.reduce((sum, counts) => sum + counts.started, 0);
    return make("section", { id: "children" },
      make("h2", {}, say("job.children"), make("small", {}, number(started))), failedTable(failed),
      make("div", { class: "chips" }, steps.map(stepButton)),
      make("ul", { class: "children" }, page.children.map((child) =>
        make("li", { "data-id": child.key, title: child.word && word("state", child.word) },
          child.word && stateMark(child.word,
            make("span", { class: "unseen" }, word("state", child.word))), childLink(child)))),
      make("div", { class: "verbs" }, this.#afterKey !== null && turn("list.first", null),
        page.more && turn("list.next", page.children[page.children.length - 1].key)));
  }
}
