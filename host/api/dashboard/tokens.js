// Tokens: the list, and creating and revoking one.

import { address, change, read } from "./access.js";
import { ACTOR, hostLine } from "./commands.js";
import { make } from "./dom.js";
import { say } from "./language.js";
import { stateMark } from "./marks.js";
import { dataTable, emptyNote } from "./tables.js";
import { distance } from "./times.js";
import { ask } from "./verb_dialog.js";

/**
 * @typedef {{id: string, name: string, role: string, tenants: ?string[], state: string,
 *   created_at: string, expires_at: ?string, used_on: ?string, steps?: string[]}} Token
 * @typedef {{name: string, role: string, tenants: string, steps: string,
 *   expires: string}} TokenForm
 */

/**
 * A text without a name, such as ",", stays for the daemon to refuse: an absent list grants all.
 * @param {string} text
 */
function namesIn(text) {
  const names = text.split(/[\s,]+/).filter(Boolean);
  return text && names.length === 0 ? [text] : names;
}

/** @param {TokenForm} form */
function tokenWords({ tenants }) {
  const key = tenants ? "tokens.add_does_some" : "tokens.add_does";
  return { title: say("tokens.add"), does: say(key, { tenants: namesIn(tenants).join(", ") }) };
}

/** A tenant in the request's header would limit the token to it. @param {TokenForm} form */
function addToken(form) {
  const tenants = namesIn(form.tenants);
  const steps = namesIn(form.steps);
  return change("POST", "/v1/tokens", { name: form.name, role: form.role, actor: ACTOR,
    steps: steps.length > 0 ? steps : undefined,
    tenants: tenants.length > 0 ? tenants : undefined, expires: form.expires || undefined }, null);
}

/** @param {() => void} look */
function askForNewToken(look) {
  ask({ reword: tokenWords, unsure: say("tokens.unsure"),
    fields: ["name!", "role!", "tenants", "steps", "expires"],
    choices: ["read", "submit", "operate", "administer", "observe", "work"],
    command: {
      line: (/** @type {TokenForm} */ form) => hostLine(["token", "add", form.name],
        { "--role": form.role, "--tenant": namesIn(form.tenants), "--steps": namesIn(form.steps),
          "--expires": form.expires }),
      send: addToken,
    },
    outcome: (/** @type {{token: string}} */ { token }) => {
      look();
      return [say("tokens.once"), make("code", { class: "typed", id: "secret" }, token)];
    } });
}

/** @param {Token} token @param {() => void} look */
function revokeButton({ id, name, state }, look) {
  const onclick = () => ask({ title: `${say("tokens.revoke")}: ${name}`, fields: [],
    does: say("tokens.revoke_does"), outcome: () => look(),
    command: { line: () => hostLine(["token", "revoke", id]),
      send: () =>
        change("DELETE", address(`/v1/tokens/${id}`, { actor: ACTOR }), undefined, null) } });
  return state === "active" && make("button", { onclick }, say("tokens.revoke"));
}

/** @param {import("./tables.js").Page} page */
export function tokens(page) {
  const look = () => void page.look();
  /** @type {import("./tables.js").Column[]} */
  const columns = [["state", "", (token) => stateMark(token.state === "active" ? "ok" : token.state,
    say(`tokens.${token.state}`))],
    ["name", "name", (token) => token.name], ["id", "", (token) => make("code", {}, token.id)],
    ["role", "", (token) => make("code", {}, token.role,
      token.steps && ` (${token.steps.join(", ")})`)],
    ["tenants", "name", (token) => token.tenants?.join(", ") ?? say("tenant.all")],
    ["created", "n", (token) => distance(token.created_at)],
    ["expires", "n", ({ expires_at: end }) => (end ? distance(end) : say("tokens.never"))],
    ["used", "n", (token) => token.used_on ?? say("tokens.never")],
    ["", "act", (token) => revokeButton(token, look)]];
  return {
    title: () => say("nav.tokens"),
    every: () => 5000,
    load: () => read("/v1/tokens"),
    /** @param {{tokens: Token[]}} given */
    draw: ({ tokens: rows }) => make("section", { id: "tokens" },
      make("div", { class: "heading" }, make("h1", {}, say("nav.tokens")), make("button",
        { id: "add", class: "confirm", onclick: () => askForNewToken(look) }, say("tokens.add"))),
      rows.length === 0 ? emptyNote(say("tokens.none"))
        : dataTable({ columns, rows, idOf: (token) => token.id })),
  };
}
