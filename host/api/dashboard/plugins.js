// Which code runs: every build that was found, what it offers, and why a file is refused.

import { read } from "./access.js";
import { make } from "./dom.js";
import { number, say } from "./language.js";
import { stateMark } from "./marks.js";
import { note, rates } from "./rates.js";
import { stepTypeLink } from "./texts.js";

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

/** The step types with what their calls came to since the daemon began. */
function offered(plugin, usage, functions) {
  return make("ul", { class: "types" }, plugin.step_types.map((type) => {
    const used = usage.get(type);
    return make("li", {}, typeName(type, functions), used?.callsEver > 0 &&
      make("span", { class: "quiet" }, " ", say("plugin.calls", { n: used.callsEver })),
    used?.failedEver > 0 &&
      make("span", { class: "bad" }, " ",
        say("plugin.failed", { failed: number(used.failedEver) })));
  }));
}

function card(plugin, usage, functions) {
  return make("section", { class: "plugin", "data-id": `${plugin.file} ${plugin.module}` },
    make("h2", {}, plugin.id ?? plugin.file.split("/").at(-1), " ", plugin.version ?? "", " ",
      stateMark(plugin.state)),
    plugin.refused && make("p", { class: "error" }, plugin.refused),
    plugin.warning && make("p", { class: "warning" }, plugin.warning),
    make("p", { class: "quiet" }, make("code", {}, plugin.file),
      plugin.module && [" · ", say("plugin.build"), " ", make("code", {}, plugin.module)]),
    limits(plugin) && make("p", { class: "quiet" }, limits(plugin)),
    offered(plugin, usage, functions));
}

export function plugins() {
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
    draw: ({ found, functions }) => {
      const usage = new Map(rates().types.map((type) => [type.type, type]));
      return [make("h1", {}, say("nav.plugins")),
        found.length === 0 ? make("p", { class: "quiet" }, say("plugin.none"))
          : found.map((plugin) => card(plugin, usage, functions))];
    },
  };
}
