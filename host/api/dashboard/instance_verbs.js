// The buttons that repair an instance: set or delete the state of a class, or reset a function.

import { address, change } from "./access.js";
import { ACTOR, line } from "./commands.js";
import { make } from "./dom.js";
import { jsonText, verbatim } from "./exact_json.js";
import { say } from "./language.js";
import { ask, verbButton } from "./verb_dialog.js";

/**
 * @typedef {{name: string, correlation: string, version?: number, saved: unknown,
 *   awaits_resume: boolean}} Instance
 * @typedef {{state?: string, reason: string}} Typed
 */

/**
 * The command has the version that was shown when its dialog opened.
 * @param {string} verb @param {Instance} instance
 */
function instanceCommand(verb, { name, correlation, version }) {
  const path = `/v1/sagas/${encodeURIComponent(name)}`;
  return {
    /** @param {Typed} typed */
    line: ({ state, reason }) => line(["instance", verb, name, correlation],
      { "--version": version, "--state": state, "--reason": reason }),
    /** @param {Typed} typed */
    send: ({ state, reason }) => {
      const fields = { correlation, version, actor: ACTOR, reason: reason || undefined };
      return verb === "delete" ? change("DELETE", address(path, fields))
        : change("POST", `${path}:${verb}`, { ...fields, state: state && verbatim(state) });
    },
  };
}

/** @param {string} verb @param {Instance} instance @param {import("./tables.js").Page} page */
function askAboutInstance(verb, instance, page) {
  ask({ title: `${say(`instance_verb.${verb}`)}: ${instance.correlation}`,
    does: say(`instance_does.${verb}`, { version: String(instance.version) }),
    fields: verb === "set" ? ["state!", "reason"] : ["reason"],
    initial: { state: jsonText(instance.saved ?? {}, 2) },
    unsure: say("instance.unsure"), command: instanceCommand(verb, instance),
    outcome: () => {
      if (verb === "delete") page.go(address("/sagas", { name: instance.name }));
      else page.look();
      return "";
    } });
}

/** @param {Instance} instance @param {import("./tables.js").Page} page */
export function instanceButtons(instance, page) {
  const verbs = Object.entries({ set: instance.version !== undefined, delete: instance.version,
    reset: instance.awaits_resume }).filter(([, applies]) => applies);
  return verbs.length > 0 && make("div", { class: "verbs", id: "verbs" }, verbs.map(([verb]) =>
    verbButton("instance_verb", verb, null, () => askAboutInstance(verb, instance, page))));
}
