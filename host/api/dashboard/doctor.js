// The doctor's findings, the worst first.

import { read, tenant } from "./access.js";
import { Check, CHECK_PATIENCE } from "./checks.js";
import { make } from "./dom.js";
import { knows, say, word } from "./language.js";
import { stateMark } from "./marks.js";
import { dataTable } from "./tables.js";
import { folded } from "./texts.js";

/**
 * @typedef {import("./tables.js").Page} Page
 * @typedef {{check: string, state: string, fact: string, remedy: ?string, code: string,
 *   values: Object<string, string>}} Finding
 */

const SEVERITIES = ["fault", "warning", "ok"];

/** The daemon's own text is English. @param {Omit<Finding, "check" | "state">} finding */
export function findingCell({ code, values, fact, remedy }) {
  /** @type {(key: string, english: string) => string} */
  const translated = (key, english) => (knows(key) ? say(key, values) : english);
  return make("div", {}, folded(translated(`finding.${code}`, fact)),
    remedy && make("p", { class: "remedy" }, make("b", {}, say("doctor.remedy")), " ",
      translated(`remedy.${code}`, remedy)));
}

/** @param {Finding[]} findings */
function findingsTable(findings) {
  const rows = SEVERITIES.flatMap((state) => findings.filter((each) => each.state === state));
  return dataTable({ rows, idOf: (each) => `${each.check} ${each.fact}`, columns: [
    ["state", "", (each) => stateMark(each.state)],
    ["check", "nowrap", (each) => word("check_name", each.check)],
    ["finding", "full", findingCell]] });
}

/** The doctor reads the whole store, so it runs only on request. @param {Page} page */
export function doctor({ redraw }) {
  const check = new Check();
  const run = () => check.run(() => read("/v1/doctor", tenant(), CHECK_PATIENCE), redraw);
  return {
    title: () => say("nav.doctor"),
    every: () => 0,
    load: () => read("/v1/session"),
    draw: () => make("section", { id: "doctor" }, make("h1", {}, say("nav.doctor")),
      make("p", { class: "quiet" }, say("doctor.about")),
      make("div", { class: "verbs" },
        make("button", { class: "confirm", onclick: run }, say("doctor.run")),
        check.result && make("span", { class: "quiet" }, say("live.as_of", { time: check.at }))),
      make("div", { role: "status" }, check.outcome(({ findings }) => findingsTable(findings)))),
  };
}
