// The pages: their addresses, who may open them, and the menu.

import { currentPath, hasAllTenants, hasRole, ofTenant, readTenants } from "./access.js";
import { audit } from "./audit.js";
import { connections } from "./connections.js";
import { deadLetters } from "./dead_letters.js";
import { mayManageLimits } from "./definitions.js";
import { doctor } from "./doctor.js";
import { make } from "./dom.js";
import { hosts, mayListHosts } from "./hosts.js";
import { job } from "./job.js";
import { jobs } from "./jobs.js";
import { say } from "./language.js";
import { messages } from "./messages.js";
import { overview } from "./overview.js";
import { plugins } from "./plugins.js";
import { quotas } from "./quotas.js";
import { sagas } from "./sagas.js";
import { schedules } from "./schedules.js";
import { search } from "./search.js";
import { limits, queues } from "./semaphores.js";
import { stepTypes } from "./step_types.js";
import { subscriptions } from "./subscriptions.js";
import { tokens } from "./tokens.js";
import { webhooks } from "./webhooks.js";
import { workers } from "./workers.js";
import { workflows } from "./workflows.js";

/**
 * @typedef {{path: string, word: string, view: (context: any) => object, isOpen?: () => boolean,
 *   isListed?: () => boolean, needsOneTenant?: () => boolean}} PageEntry
 */

const always = () => true;
const isAdministrator = () => hasRole("administer");
const namesOne = () => new URLSearchParams(location.search).has("id");

/** @type {[string, PageEntry[]][]} The groups of the menu. */
const GROUPS = [
  ["", [{ path: "/", word: "status", view: overview },
    { path: "/jobs", word: "jobs", view: (context) => (context.subject ? job : jobs)(context) },
    { path: "/search", word: "search", view: search, isListed: () => false }]],
  ["messaging", [{ path: "/messages", word: "messages", view: messages, needsOneTenant: namesOne },
    { path: "/dead-letters", word: "dead_letters", view: deadLetters },
    { path: "/sagas", word: "sagas", view: sagas, needsOneTenant: namesOne },
    { path: "/subscriptions", word: "subscriptions", view: subscriptions,
      needsOneTenant: always }]],
  ["definitions", [
    { path: "/workflows", word: "workflows", view: workflows, needsOneTenant: always },
    { path: "/step-types", word: "step_types", view: stepTypes, needsOneTenant: always },
    { path: "/schedules", word: "schedules", view: schedules, needsOneTenant: always },
    { path: "/webhooks", word: "webhooks", view: webhooks, needsOneTenant: always },
    { path: "/queues", word: "queues", view: queues, needsOneTenant: always },
    { path: "/limits", word: "limits", view: limits, isOpen: mayManageLimits }]],
  ["operations", [{ path: "/doctor", word: "doctor", view: doctor, isOpen: isAdministrator },
    { path: "/connections", word: "connections", view: connections },
    { path: "/plugins", word: "plugins", view: plugins, isOpen: hasAllTenants },
    { path: "/workers", word: "workers", view: workers, isOpen: hasAllTenants },
    { path: "/quotas", word: "quotas", view: quotas },
    { path: "/hosts", word: "hosts", view: hosts, isOpen: hasAllTenants, isListed: mayListHosts },
    { path: "/audit", word: "audit", view: audit, isOpen: isAdministrator },
    { path: "/tokens", word: "tokens", view: tokens, isOpen: isAdministrator }]]];

/** @param {string} path */
export function pageAt(path) {
  const all = GROUPS.flatMap(([, pages]) => pages);
  return all.find((page) => page.path === `/${path.split("/")[1]}`) ?? all[0];
}

export function navigation() {
  const current = pageAt(currentPath());
  return GROUPS.map(([group, pages]) => make("div", { "data-id": group },
    group && make("h2", {}, say(`nav.${group}`)),
    pages.filter((page) => (page.isListed ?? page.isOpen ?? always)()).map((page) => make("a",
      { href: page.path, "aria-current": page === current && "page" }, say(`nav.${page.word}`)))));
}

/**
 * The current list with its filter in another tenant; from the page of one thing, its list.
 * @param {string} name
 */
export function sameListOf(name) {
  const { path, needsOneTenant } = pageAt(currentPath());
  const isList = path === currentPath() && !needsOneTenant?.();
  const query = new URLSearchParams(isList ? location.search : "");
  for (const cursor of ["before", "after"]) query.delete(cursor);
  query.set("tenant", name);
  return `${path}?${query}`;
}

/** Stands in for a page that cannot show all tenants at once. @param {PageEntry} page */
export function tenantChooser({ path, word }) {
  const query = Object.fromEntries(new URLSearchParams(location.search));
  return () => ({
    title: () => say(`nav.${word}`),
    every: () => 0,
    load: readTenants,
    /** @param {{name: string}[]} tenants */
    draw: (tenants) => make("section", { id: "choose" }, make("h1", {}, say(`nav.${word}`)),
      make("p", {}, say("tenant.choose")), make("div", { class: "chips" }, tenants.map(({ name }) =>
        make("a", { class: "chip", href: ofTenant(name, path, query) }, name)))),
  });
}
