// The child jobs of a job: counted by step, the unsuccessful ones first, then a page of one step.

import { address, read } from "./access.js";
import { make } from "./dom.js";
import { number, say, word } from "./language.js";
import { stateMark } from "./marks.js";
import { dataTable } from "./tables.js";
import { clamped, errorLine } from "./texts.js";

/**
 * @typedef {{id: string, step: string, key: string, word: ?string,
 *   error: ?{code: string, message: string}}} Child
 * @typedef {{children: Child[], more: boolean}} ChildPage
 * @typedef {{step: string, started: number, settled: number, unsuccessful: number}} StepCounts
 * @typedef {{children: Child[], steps: StepCounts[], step: string, page: ChildPage,
 *   failed: ChildPage}} Loaded `children` are all that were read.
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

  /** @param {{unsuccessful: number}} counts @returns {Promise<Loaded>} */
  async load({ unsuccessful }) {
    const [chosen, afterKey] = [this.#step, this.#afterKey];
    /** @param {object} query */
    const ask = (query) =>
      read(address(this.path, { order: "numeric", limit: CHILDREN_AT_ONCE, ...query }));
    const [first, failed, own] = await Promise.all([ask({}), unsuccessful === 0
      ? { children: [], more: false } : ask({ unsuccessful: true, limit: FAILED_LISTED }),
    chosen && ask({ step: chosen, after_step: afterKey === null ? null : chosen,
      after_key: afterKey })]);
    const step = chosen ?? first.children[0]?.step;
    const children = first.children.filter((/** @type {Child} */ child) => child.step === step);
    const page = own ?? { children, more: first.more && children.length === CHILDREN_AT_ONCE };
    const byId = new Map([...failed.children, ...first.children].map((child) => [child.id, child]));
    return { children: [...byId.values()], steps: first.steps, step, page, failed };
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
