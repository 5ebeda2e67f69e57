// How the page asks the daemon. It keeps no token, but a session that all its tabs share. That
// stands in a header: a cookie the browser would send by itself, and to every port of the host.

import { jsonText, parseJson } from "./exact_json.js";
import { say } from "./language.js";

// A proxy may serve stepd below a path. Everywhere else in the page, paths lack this prefix.
const PREFIX = new URL("..", import.meta.url).pathname.slice(0, -1);
const SESSION = `stepd.session${PREFIX}`; // Several daemons may share an origin.
const ROLES = ["observe", "read", "submit", "operate", "administer"];
const PATIENCE = 20_000; // milliseconds
const RESUME_PATIENCE = 600_000; // A resume reads every body of its jobs.

/** What the daemon said no to, or that it said nothing (`status` 0). */
export class Refused extends Error {
  constructor(status, problem) {
    super(status === 0 ? say("no.answer") : problem.detail ?? problem.code);
    this.status = status;
    this.code = problem.code;
    this.errors = problem.errors ?? [];
    this.tenant = problem.tenant;
    this.id = problem.id;
    // It may have been recorded all the same: the same request, sent again, tells.
    this.isUnsure = status === 0 || problem.code === "unsure";
  }
}

/** The user of single sign-on is not stored, because the proxy keeps that session. */
let proxyUser = null;

/** Returns the API's `Caller`, or null. A session from a token comes before the proxy's user. */
export function session() {
  return JSON.parse(localStorage.getItem(SESSION)) ?? proxyUser;
}

/** The daemon marks the page if a proxy has named a user in the request for it. */
export function hasSignOn() {
  return document.querySelector("meta[name=sign-on]") !== null;
}

export async function signOn() {
  proxyUser = await read("/v1/session", null);
}

export function forgetSession() {
  proxyUser = null;
  localStorage.removeItem(SESSION);
}

/** With a token, or the code in an address that `stepctl dashboard` has printed. */
export async function logIn(secret) {
  const begun = await documentOf("/v1/session",
    { method: "POST", headers: { Authorization: `Bearer ${secret}` } });
  localStorage.setItem(SESSION, JSON.stringify(begun));
}

export async function logOut() {
  await Promise.allSettled([change("DELETE", "/v1/session")]);
  forgetSession();
}

/** It is gone from the address at once. */
export function takeCode() {
  const code = /^#code=(\w+)$/.exec(location.hash)?.[1];
  if (code) history.replaceState(null, "", location.pathname + location.search);
  return code;
}

/** Returns the highest role in the tenants that are shown. */
export function currentRole() {
  const higher = Object.entries(session()?.tenant_roles ?? {})
    .filter(([name]) => showsAllTenants() || name === tenant()).map(([, role]) => role);
  return ROLES.filter((role) => higher.includes(role)).pop() ?? session()?.role;
}

export function hasRole(role) {
  return ROLES.indexOf(currentRole()) >= ROLES.indexOf(role);
}

export function hasAllTenants() {
  return !session()?.tenants;
}

/** Stands for all tenants that the session may see. No tenant can have this name. */
export const ALL_TENANTS = "*";

/** `default`, or the session's first tenant if it may not see that one. */
export function homeTenant() {
  const own = session()?.tenants ?? ["default"];
  return own.includes("default") ? "default" : own[0];
}

/** The tenant in the address, which may be ALL_TENANTS. */
export function tenant() {
  return new URLSearchParams(location.search).get("tenant") || homeTenant();
}

export function showsAllTenants() {
  return tenant() === ALL_TENANTS;
}

/** The path as the browser needs it, with the proxy's prefix. @param {string} path */
export function prefixed(path) {
  return PREFIX + path;
}

/** The path as the views know it. @param {string} path */
export function unprefixed(path) {
  return `${path}/`.startsWith(`${PREFIX}/`) ? path.slice(PREFIX.length) || "/" : path;
}

export function currentPath() {
  return unprefixed(location.pathname);
}

/** A path of this page with the current tenant, unless it names one. */
export function inTenant(path) {
  const [, query] = path.split("?");
  if (new URLSearchParams(query).has("tenant")) return path;
  return `${path}${query ? "&" : "?"}tenant=${encodeURIComponent(tenant())}`;
}

/** A path of this page with a query, for the named tenant. */
export function ofTenant(name, path, query = {}) {
  return address(path, { ...query, tenant: name });
}

/** Reads a route that can cover all tenants, for the tenant in the address. */
export function readChosen(path, query = {}) {
  return read(address(path, { ...query, all_tenants: showsAllTenants() || null }));
}

/** All that the session may see: [{name, attention, dead_letters, early_letters}]. */
export async function readTenants() {
  const all = [];
  let after = "";
  while (after !== null) {
    const page = await read(address("/v1/tenants", { after, limit: 1000 }), homeTenant());
    all.push(...page.tenants);
    after = page.next;
  }
  return all;
}

/** An `owner` of null names no tenant. */
function headers(owner = tenant()) {
  const secret = session()?.secret;
  const own = secret ? { Authorization: `Bearer ${secret}` } : {};
  if (owner === null) return own;
  own["X-Stepd-Tenant"] = encodeURIComponent(owner === ALL_TENANTS ? homeTenant() : owner);
  return own;
}

async function answerOf(path, options) {
  let answer;
  try {
    answer = await fetch(prefixed(path),
      { ...options, cache: "no-store", redirect: hasSignOn() ? "manual" : "follow" });
  } catch {
    throw new Refused(0, { code: "unreachable" });
  }
  if (answer.ok) return answer;
  // Some proxies redirect to their sign-in page when their session has ended.
  if (answer.type === "opaqueredirect") throw new Refused(401, { code: "unauthorized" });
  const problem = await answer.json().catch(() => ({ code: `status_${answer.status}` }));
  // With these, a proxy reports that the daemon has not answered.
  if (/^status_50[24]$/.test(problem.code)) throw new Refused(0, { code: "unreachable" });
  throw new Refused(answer.status, problem);
}

async function documentOf(path, options, patience = PATIENCE) {
  const answer = await answerOf(path, { ...options, signal: AbortSignal.timeout(patience) });
  try {
    return parseJson(await answer.text());
  } catch {
    throw new Refused(0, { code: "unreachable" });
  }
}

export function read(path, owner = tenant(), patience = PATIENCE) {
  return documentOf(path, { headers: headers(owner) }, patience);
}

/** Returns the answer as a Blob. @param {string} path */
export async function readFile(path) {
  return (await answerOf(path, { headers: headers() })).blob();
}

/** The path of the last change whose answer was lost. */
let unansweredPath = null;

/**
 * Asks for a change; without a body to send it is a removal. If a repeat finds the thing removed,
 * that is no refusal, and the answer is `{is_gone: true}`.
 */
export async function change(method, path, body, owner) {
  const own = headers(owner);
  if (body !== undefined) own["Content-Type"] = "application/json";
  try {
    return await documentOf(path, { method, headers: own, body: body && jsonText(body) },
      body?.failed ? RESUME_PATIENCE : PATIENCE);
  } catch (fault) {
    const removes = method === "DELETE" || fault.code === "no_such_letter";
    if (path === unansweredPath && removes && fault.status === 404) return { is_gone: true };
    if (fault.isUnsure) unansweredPath = path;
    throw fault;
  }
}

/** Reads an event stream until it ends or `signal` does; `tell(type, document)` for each event. */
export async function follow(path, signal, tell) {
  const answer = await answerOf(path, { headers: headers(), signal });
  if (!answer.body) return;
  const reader = answer.body.pipeThrough(new TextDecoderStream()).getReader();
  let text = "";
  for (;;) {
    const { done, value } = await reader.read();
    if (done) return;
    text += value;
    const events = text.split("\n\n");
    text = events.pop();
    for (const event of events) {
      const type = /^event: (.*)$/m.exec(event);
      const content = /\ndata: ([^\n]*)/.exec(event); // A dot would stop at U+2028.
      if (type && content) tell(type[1], parseJson(content[1]));
    }
  }
}

/** An address with a query; members without a value are left out, lists are repeated. */
export function address(path, query = {}) {
  const parameters = new URLSearchParams();
  for (const [name, value] of Object.entries(query)) {
    for (const each of [value].flat()) {
      if (each !== undefined && each !== null && each !== "") parameters.append(name, each);
    }
  }
  const text = parameters.toString();
  return text ? `${path}?${text}` : path;
}
