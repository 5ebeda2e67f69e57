// What the calls of a job and its child jobs have logged: the last lines, and more on request.

import { address, read } from "./access.js";
import { make } from "./dom.js";
import { say, word } from "./language.js";
import { clock } from "./times.js";

/**
 * @typedef {{at: string, job: string, path: string, phase: string, attempt: number, level: string,
 *   text: string, fields: Object<string, unknown>}} LogLine
 * @typedef {{lines: LogLine[], before: number, after: number, more: boolean}} LogPage
 */

const LOG_LINES_AT_ONCE = 100;

/** @type {Object<string, string>} */
const LEVEL_STYLES = { debug: "quiet", warning: "wait", error: "bad" };

/** @param {LogLine} line @param {string} job The id of the page's job. */
function logRow(line, job) {
  const step = line.phase === "execute" ? line.path : `${line.path} (${word("phase", line.phase)})`;
  const fields = Object.entries(line.fields).map(([name, value]) => {
    const text = typeof value === "string" ? value : JSON.stringify(value);
    return text.includes("\n") ? `\n${text}` : ` ${name}=${text}`;
  });
  return make("tr", {},
    make("td", { class: "when" },
      make("time", { datetime: line.at, title: line.at }, clock(new Date(line.at)))),
    make("td", { class: "name" },
      line.job === job ? step : make("a", { href: `/jobs/${line.job}` }, step)),
    make("td", { class: "quiet", title: say("logs.attempt") }, `#${line.attempt}`),
    make("td", { class: LEVEL_STYLES[line.level] }, line.level),
    make("td", { class: "words" }, line.text, make("span", { class: "quiet" }, fields)));
}

export class Logs {
  /** @type {number[]} The ends of the pages that were turned to. Without any, the last is shown. */
  #ends = [];

  /** @param {string} path of the job @param {() => void} look */
  constructor(path, look) {
    this.path = `${path}/logs`;
    this.look = look;
  }

  /** @returns {Promise<LogPage>} */
  load() {
    return read(address(this.path,
      { last: true, before: this.#ends.at(-1), limit: LOG_LINES_AT_ONCE }));
  }

  /** @param {LogPage} page @param {string} job */
  draw({ lines, before, more }, job) {
    /** @type {(key: string, ends: number[]) => Element} */
    const turn = (key, ends) => make("button", { "data-id": key, onclick: () => {
      this.#ends = ends;
      this.look();
    } }, say(key));
    return (lines.length > 0 || this.#ends.length > 0) && make("section", { id: "logs" },
      make("h2", {}, say("logs.title")),
      make("table", { class: "lines" }, make("tbody", {}, lines.map((line) => logRow(line, job)))),
      make("div", { class: "verbs" }, more && turn("logs.earlier", [...this.#ends, before]),
        this.#ends.length > 0 && turn("logs.later", this.#ends.slice(0, -1))));
  }
}
