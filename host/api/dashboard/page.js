// The frame around the views: which one an address shows, when it is asked again, and whether what
// is on the screen is still true.

import {
  address, ALL_TENANTS, currentPath, currentRole, follow, forgetSession, hasAllTenants, hasSignOn,
  homeTenant, inTenant, logIn, logOut, prefixed, readTenants, session, showsAllTenants,
  signOn, takeCode, tenant, unprefixed,
} from "./access.js";
import { fit, inOrder, make } from "./dom.js";
import { learnWhetherShared } from "./hosts.js";
import { hasJobs, namesJob } from "./job_lookup.js";
import { listen, showKeys } from "./keys.js";
import { language, say, speak } from "./language.js";
import { navigation, pageAt, sameListOf, tenantChooser } from "./navigation.js";
import { clock, day } from "./times.js";

const NEWS_BREATH = 250; // milliseconds between two looks, however much happens

const SLOW_BREATH_MAX = 30_000; // A slow daemon is asked at least so often.
const LIVE_SLACK = 3000; // A page counts as live until its next look is so late.

const header = make("header");
const menu = make("nav", { id: "menu" });
const main = make("main", { tabindex: "-1" });
const notice = make("p", { class: "notice", role: "alert", hidden: true });
const skip = make("button", { class: "skip", onclick: () => main.focus() });
document.body.replaceChildren(skip, header, menu, notice, main);

/** What is shown now, one for each visit of an address. What an older one answers is ignored. */
let visit = null;
let arrivals = 0;
let tenantNames = [];

/** On a narrow screen the menu is shown only on request. */
function showMenu(isShown) {
  menu.classList.toggle("open", isShown);
  drawHeader();
}

/** Returns the tone and the word for the age of what is shown. */
function freshness({ at, fault, view, given }) {
  const every = view.every(given);
  if (!fault && !every) return ["quiet", "live.as_of"];
  const isLate = Date.now() - at >= every + LIVE_SLACK;
  return fault || isLate ? ["bad", "live.lost"] : ["good", "live.on"];
}

function liveness() {
  if (!visit?.at) return make("span", { class: "live quiet" }, "…");
  const [tone, key] = freshness(visit);
  const time = `${day(visit.at) === day(new Date()) ? "" : `${day(visit.at)} `}${clock(visit.at)}`;
  return make("span", { class: `live ${tone}`, role: "status" }, say(key, { time }));
}

async function find(event) {
  event.preventDefault();
  const wanted = event.target.elements.wanted.value.trim();
  if (!wanted) return;
  event.target.reset();
  if (/^[\w.-]+=/.test(wanted) && !wanted.endsWith("=") && !await hasJobs({ key: wanted })) {
    go(address("/jobs", { tag: wanted }));
    return;
  }
  go(await namesJob(wanted) ? `/jobs/${wanted.toLowerCase()}` : address("/search", { q: wanted }));
}

function tenantChoice() {
  const names = [...new Set([...tenantNames, tenant()])].filter((name) => name !== ALL_TENANTS);
  const offersAll = hasAllTenants() || names.length > 1 || showsAllTenants();
  const option = (name, text = name) =>
    make("option", { value: name, "data-id": name, selected: name === tenant() }, text);
  return make("label", { class: "picker" }, make("span", {}, say("tenant.title")),
    make("select", { id: "tenant", "data-id": tenant(), "aria-label": say("tenant.title"),
      onchange: (event) => go(sameListOf(event.target.value)) },
    offersAll && option(ALL_TENANTS, say("tenant.all")), names.sort().map((name) => option(name))));
}

/** A failure is not reported here: the view's own requests meet it too. */
async function loadTenantNames() {
  const [result] = await Promise.allSettled([readTenants()]);
  tenantNames = result.value?.map((each) => each.name) ?? [];
  drawHeader();
}

function drawHeader() {
  const other = language() === "en" ? "zh" : "en";
  const isOpen = menu.classList.contains("open");
  const isChoosing = document.activeElement.id === "tenant"; // each choice replaces the picker
  skip.textContent = say("nav.skip");
  fit(header, make("header", {}, make("b", { class: "brand" }, "stepd"),
    session() && [tenantChoice(), make("form", { class: "find", role: "search", onsubmit: find },
      make("input", { id: "find", name: "wanted", type: "search", autocomplete: "off",
        placeholder: say("find.hint"), "aria-label": say("find.hint") })), liveness()],
    make("button", { class: "plain", id: "language", lang: other === "zh" ? "zh-CN" : "en",
      onclick: () => { speak(other); drawAll(); } }, other === "zh" ? "中文" : "English"),
    session() && make("button", { id: "show-menu", "aria-expanded": String(isOpen),
      "aria-controls": "menu", onclick: () => showMenu(!isOpen) }, say("nav.menu"))));
  if (isChoosing) document.getElementById("tenant")?.focus();
  menu.hidden = !session();
  fit(menu, make("nav", {}, session() && [navigation(), make("div", { class: "account" },
    make("button", { class: "plain", onclick: showKeys }, say("keys.title")),
    (session().secret || session().sign_out_url) &&
      make("button", { class: "plain", id: "leave", onclick: leave }, say("token.leave")),
    make("small", {}, `${session().actor} · ${currentRole()}`))]));
}

/** The next person may not be allowed to see this tenant. */
async function leave() {
  if (session()?.sign_out_url) {
    location.assign(session().sign_out_url);
    return;
  }
  await logOut();
  history.replaceState(null, "", location.pathname);
  arrive();
}

function drawAll() {
  drawHeader();
  if (!visit?.view || visit.hasEnded) return;
  document.title = inOrder(`${visit.view.title(visit.given)} · stepd`);
  if (visit.given) fit(main, make("main", {}, visit.view.draw(visit.given)));
}

function tokenForm() {
  const submit = async (event) => {
    event.preventDefault();
    await logIn(event.target.elements.entered.value.trim());
    arrive();
  };
  return make("form", { class: "entry", id: "token", onsubmit: submit },
    make("h2", {}, say("token.title")), make("p", {}, say("token.how")),
    make("input", { name: "entered", required: true, "aria-label": say("token.title"),
      type: "password", autocomplete: "off" }),
    make("button", {}, say("token.go")));
}

/** Loading the page again lets the proxy sign the user in. */
function signOnButton() {
  return make("button", { id: "sign-on", onclick: () => location.reload() }, say("token.sign_on"));
}

/** `why` is empty at a first visit, which has made no mistake. */
function askToLogIn(why) {
  notice.hidden = !why;
  notice.textContent = why;
  visit?.end();
  fit(main, make("main", {}, hasSignOn() ? signOnButton() : tokenForm()));
  main.querySelector("input")?.focus();
  visit = null;
  tenantNames = [];
  drawHeader();
}

/** The tenant of a job that was asked for in another tenant. */
function ownerIn(fault) {
  return fault.code === "no_such_job" && fault.tenant;
}

function putTenantInAddress(name) {
  const query = new URLSearchParams(location.search);
  query.delete("all_tenants");
  query.set("tenant", name);
  history.replaceState(null, "", `${location.pathname}?${query}`);
}

/** For an address that names none. The overview starts with all tenants if there are several. */
async function initialTenant() {
  if (new URLSearchParams(location.search).get("all_tenants") === "true") return ALL_TENANTS;
  if (currentPath() !== "/") return homeTenant();
  await loadTenantNames();
  return tenantNames.some((name) => name !== homeTenant()) ? ALL_TENANTS : homeTenant();
}

function showFault(own, fault) {
  own.fault = fault;
  if (fault.status === 401) {
    forgetSession();
    askToLogIn(say("token.ended"));
    return;
  }
  const owner = ownerIn(fault);
  if (owner) {
    putTenantInAddress(owner);
    arrive();
    return;
  }
  notice.hidden = fault.status === 0 && Boolean(own.given);
  notice.textContent = fault.status === 0 ? say("live.unreachable") : inOrder(fault.message);
  if (!own.given && own.view.filterForm) { // A filter that was refused can then be corrected.
    fit(main, make("main", {}, make("h1", {}, own.view.title()), own.view.filterForm()));
  }
  drawHeader();
}

async function look(own) {
  if (own.isLooking) {
    own.isStale = true;
    return;
  }
  own.isLooking = true;
  own.isAwaited = false;
  clearTimeout(own.timer);
  const begin = performance.now();
  try {
    const given = await own.view.load();
    if (own !== visit || own.hasEnded) return;
    if (own.fault) attend(own); // its stream broke as well
    const isNew = given !== own.given; // A list with selected rows keeps its last answer.
    Object.assign(own, { given, fault: null });
    notice.hidden = true;
    drawAll();
    if (isNew) own.at = new Date();
    drawHeader();
  } catch (fault) {
    if (own !== visit || own.hasEnded) return;
    if (fault.status === undefined) throw fault;
    showFault(own, fault);
  } finally {
    own.isLooking = false;
    own.took = performance.now() - begin;
    plan(own);
  }
}

/** A hidden page asks nothing. */
function plan(own) {
  const isFinal = own.fault?.status >= 400 && own.fault.status < 500;
  if (own !== visit || own.hasEnded || document.hidden || isFinal) return;
  const every = own.fault ? 2000 : own.view.every(own.given);
  const isNews = own.isStale && !own.fault;
  own.isStale = false;
  if (isNews) own.isAwaited = true;
  // What takes the daemon long is asked for less often.
  const breath = isNews ? Math.max(NEWS_BREATH, own.took * 2)
    : Math.max(every, Math.min(own.took * 10, SLOW_BREATH_MAX));
  if (isNews || every) own.timer = setTimeout(look, breath, own);
}

/** Something has happened: there is a look soon, and one for all that happens until then. */
function hearNews(own) {
  if (own.isAwaited) return;
  own.isStale = true;
  if (own.isLooking) return;
  clearTimeout(own.timer);
  plan(own);
}

/** Follows the view's event stream while the page is seen; what it does not absorb needs a look. */
async function attend(own) {
  const path = own.view.watch?.();
  if (!path || document.hidden) return;
  own.watching?.abort();
  const { signal } = own.watching = new AbortController();
  let hasSettled = false;
  try {
    await follow(path, signal, (type, told) => {
      hasSettled = type === "settled";
      if (own.view.absorb?.(type, told)) return;
      own.view.hear?.(type, told);
      hearNews(own);
    });
    // A daemon that restarts ends the stream, and may be back before the next look.
    if (!hasSettled) setTimeout(() => signal.aborted || attend(own), 1000);
  } catch (fault) {
    if (signal.aborted) return;
    if (fault.status === undefined && !(fault instanceof TypeError)) throw fault;
    look(own); // meets the same trouble and tells of it, and goes on without the stream
  }
}

/** Shows what the present address names. */
async function arrive() {
  visit?.end();
  notice.hidden = true;
  arrivals += 1;
  const arrival = arrivals;
  const code = takeCode();
  if (code) await Promise.allSettled([logIn(code)]);
  let why = code ? say("token.used") : "";
  if (!session() && hasSignOn()) {
    await signOn().catch((fault) => { why = inOrder(fault.message); });
    if (arrival !== arrivals) return;
  }
  if (!session()) {
    askToLogIn(why);
    return;
  }
  if (!new URLSearchParams(location.search).get("tenant")) {
    const name = await initialTenant();
    if (arrival !== arrivals) return;
    putTenantInAddress(name);
  }
  if (pageAt(currentPath()).isOpen?.() === false) {
    history.replaceState(null, "", prefixed(inTenant("/jobs")));
  }
  const page = pageAt(currentPath());
  const subject = currentPath().split("/")[2];
  if (subject && showsAllTenants()) putTenantInAddress(homeTenant()); // the daemon names the owner
  const needsOneTenant = showsAllTenants() && page.needsOneTenant?.();
  const own = { view: null, given: null, end: null, took: 0 };
  const redraw = () => own === visit && drawAll();
  const context = { query: new URLSearchParams(location.search), redraw, go,
    look: () => look(own), subject };
  own.end = () => {
    own.hasEnded = true;
    clearTimeout(own.timer);
    own.watching?.abort();
  };
  visit = own;
  own.view = (needsOneTenant ? tenantChooser(page) : page.view)(context);
  attend(own);
  look(own);
  showMenu(false);
  loadTenantNames();
  learnWhetherShared().then(drawHeader);
}

export function go(path) {
  history.pushState(null, "", prefixed(inTenant(path)));
  main.replaceChildren();
  arrive();
  scrollTo(0, 0);
  if (document.activeElement.id !== "tenant") main.focus({ preventScroll: true });
}

document.addEventListener("click", (event) => {
  const link = event.target.closest("a[href^='/']");
  const isPlain = !event.ctrlKey && !event.metaKey && !event.shiftKey && event.button === 0;
  if (!link || !isPlain) return;
  event.preventDefault();
  link.closest("dialog")?.close(); // It would still act on the list that the link leaves.
  go(unprefixed(link.getAttribute("href")));
});
document.addEventListener("visibilitychange", () => {
  if (!visit?.view || visit.hasEnded) return;
  visit.watching?.abort();
  clearTimeout(visit.timer);
  if (document.hidden) return;
  look(visit);
  attend(visit);
});
// What was refused before there was a dialog to say so.
addEventListener("unhandledrejection", (event) => {
  if (event.reason?.status === undefined) return;
  event.preventDefault();
  notice.hidden = false;
  notice.textContent = event.reason.message;
});
addEventListener("popstate", () => {
  document.querySelector("dialog")?.close(); // the address may now name another tenant
  main.replaceChildren();
  arrive();
});
setInterval(() => visit?.at && drawHeader(), 1000);
listen(go);
arrive();
