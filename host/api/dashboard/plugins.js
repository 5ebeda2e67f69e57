// Which code runs: every build that was found, what it offers, and why a file is refused.

import { read } from "./access.js";
import { make } from "./dom.js";
import { number, say } from "./language.js";
import { stateMark } from "./marks.js";
import { note, rates } from "./rates.js";
import { dataTable } from "./tables.js";
import { stepTypeLink } from "./texts.js";
import { askAboutDefinition, verbButton } from "./verb_dialog.js";

const ORDER = ["refused", "withdrawn", "loaded", "replaced"];

function limits(plugin) {
  return [plugin.in_process && say("plugin.in_process"),
    !plugin.network && say("plugin.no_network"),
    plugin.writes && say("plugin.writes", { places: plugin.writes.join(", ") || "—" }),
    plugin.signed_by && say("plugin.signed_by", { key: plugin.signed_by })]
    .filter(Boolean).join(" · ");
}

/** Returns the names of the step types that are workflow functions. */
export async function readFunctions() {
  const { step_types: types } = await read("/v1/step-types");
  return new Set(types.filter((each) => each.workflow_function).map((each) => each.type));
}

/** @param {string} type @param {Set<string>} functions */
export function typeName(type, functions) {
  return [stepTypeLink(type),
    functions.has(type) && make("span", { class: "quiet" }, ` (${say("function.kind")})`)];
}

/** The daemon counts calls by step type, so they belong to no build's card. */
function callsSection(found, functions) {
  const rows = rates().types.filter(({ type, callsEver }) =>
    callsEver > 0 && found.some((plugin) => plugin.step_types.includes(type)));
  return rows.length > 0 && make("section", { id: "calls" }, make("h2", {}, say("plugin.calls")),
    dataTable({ rows, idOf: ({ type }) => type, words: "rates", columns: [
      ["type", "name", ({ type }) => typeName(type, functions)],
      ["calls", "n", ({ callsEver }) => number(callsEver)],
      ["failed", "n", ({ failedEver: n }) =>
        make("span", { class: n > 0 && "bad" }, number(n))]] }));
}

function restartButton({ id, state, in_process: isInProcess }, page) {
  return state === "loaded" && !isInProcess && make("div", { class: "verbs" },
    verbButton("definition_verb", "restart", null,
      () => askAboutDefinition("plugin", "restart", id, page), "administer"));
}

function card(plugin, functions, page) {
  return make("section", { class: "plugin", "data-id": `${plugin.file} ${plugin.module}` },
    make("h2", {}, plugin.id ?? plugin.file.split("/").at(-1), " ", plugin.version ?? "", " ",
      stateMark(plugin.state)),
    plugin.refused && make("p", { class: "error" }, plugin.refused),
    plugin.warning && make("p", { class: "warning" }, plugin.warning),
    make("p", { class: "quiet" }, make("code", {}, plugin.file),
      plugin.module && [" · ", say("plugin.build"), " ", make("code", {}, plugin.module)]),
    limits(plugin) && make("p", { class: "quiet" }, limits(plugin)),
    make("ul", { class: "types" },
      plugin.step_types.map((type) => make("li", {}, typeName(type, functions)))),
    restartButton(plugin, page));
}

export function plugins(page) {
  return {
    title: () => say("nav.plugins"),
    every: () => 5000,
    load: async () => {
      const [all, usage, functions] = await Promise.all([read("/v1/plugins"),
        read("/v1/step-types:usage"), readFunctions()]);
      note(usage);
      return { functions, found: all.plugins.toSorted((one, other) =>
        ORDER.indexOf(one.state) - ORDER.indexOf(other.state)) };
    },
    draw: ({ found, functions }) => [make("h1", {}, say("nav.plugins")),
      found.length === 0 ? make("p", { class: "quiet" }, say("plugin.none"))
        : found.map((plugin) => card(plugin, functions, page)),
      callsSection(found, functions)],
  };
}
