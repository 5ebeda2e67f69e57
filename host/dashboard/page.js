// The frame around the views: which one an address shows, when it is asked again, and whether what
// is on the screen is still true.

import {
  address, follow, forgetSession, hasAllTenants, inTenant, logIn, logOut, read, readTenants,
  session, takeCode, tenant,
} from "./access.js";
import { mayManageLimits } from "./definitions.js";
import { fit, make } from "./dom.js";
import { hosts, learnWhetherShared, mayListHosts } from "./hosts.js";
import { job } from "./job.js";
import { jobs } from "./jobs.js";
import { listen, showKeys } from "./keys.js";
import { language, say, speak } from "./language.js";
import { messages } from "./messages.js";
import { overview } from "./overview.js";
import { plugins } from "./plugins.js";
import { schedules } from "./schedules.js";
import { limits, queues } from "./semaphores.js";
import { clock } from "./times.js";
import { workflows } from "./workflows.js";

const VIEWS = [[/^\/$/, overview], [/^\/jobs$/, jobs], [/^\/jobs\/([^/]+)$/, job],
  [/^\/plugins$/, plugins], [/^\/messages$/, messages], [/^\/workflows$/, workflows],
  [/^\/queues$/, queues], [/^\/limits$/, limits], [/^\/schedules$/, schedules],
  [/^\/hosts$/, hosts]];
const NEWS_BREATH = 250; // milliseconds between two looks, however much happens

const header = make("header");
const main = make("main", { tabindex: "-1" });
const notice = make("p", { class: "notice", role: "alert", hidden: true });
document.body.replaceChildren(header, notice, main);

/** What is shown now, one for each visit of an address. What an older one answers is ignored. */
let visit = null;
let tenantNames = [];

function navigation() {
  const link = (path, key) => make("a", {
    href: path, "aria-current": (path === "/" ? location.pathname === path
      : location.pathname.startsWith(path)) && "page" }, say(key));
  return make("nav", {}, hasAllTenants() && link("/", "nav.status"), link("/jobs", "nav.jobs"),
    hasAllTenants() && link("/plugins", "nav.plugins"), link("/messages", "nav.messages"),
    link("/workflows", "nav.workflows"), link("/schedules", "nav.schedules"),
    link("/queues", "nav.queues"), mayManageLimits() && link("/limits", "nav.limits"),
    mayListHosts() && link("/hosts", "nav.hosts"));
}

function liveness() {
  if (!visit?.at) return make("span", { class: "live quiet" }, "…");
  const time = clock(visit.at);
  const [tone, text] = visit.fault ? ["bad", say("live.lost", { time })]
    : visit.view.every(visit.given) ? ["good", say("live.on")]
      : ["quiet", say("live.as_of", { time })];
  return make("span", { class: `live ${tone}`, role: "status" }, text);
}

async function find(event) {
  event.preventDefault();
  const wanted = event.target.elements.wanted.value.trim();
  if (!wanted) return;
  event.target.reset();
  if (/^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i.test(wanted)) {
    go(`/jobs/${wanted.toLowerCase()}`);
    return;
  }
  const keyed = await read(address("/v1/jobs", { key: wanted, limit: 1 }));
  go(address("/jobs", keyed.jobs.length > 0 ? { key: wanted } : { name: wanted }));
}

function tenantChoice() {
  const choose = (event) => {
    const section = `/${location.pathname.split("/")[1]}`;
    go(address(section, { tenant: event.target.value }));
  };
  const names = [...new Set([...tenantNames, tenant()])].sort();
  return make("select", { id: "tenant", "data-id": tenant(), onchange: choose,
    title: say("tenant.title"), "aria-label": say("tenant.title") },
  names.map((name) =>
    make("option", { value: name, "data-id": name, selected: name === tenant() }, name)));
}

/** A failure is not reported here: the view's own requests meet it too. */
async function loadTenantNames() {
  const [result] = await Promise.allSettled([readTenants()]);
  tenantNames = result.value?.map((each) => each.name) ?? [];
  drawHeader();
}

function drawHeader() {
  const other = language() === "en" ? "zh" : "en";
  fit(header, make("header", {}, make("b", { class: "brand" }, "stepd"), navigation(),
    make("form", { class: "find", role: "search", onsubmit: find },
      make("input", { id: "find", name: "wanted", type: "search", autocomplete: "off",
        placeholder: say("find.hint"), "aria-label": say("find.hint") })),
    liveness(),
    session() && tenantChoice(),
    make("button", { class: "plain", lang: other === "zh" ? "zh-CN" : "en",
      onclick: () => { speak(other); drawAll(); } }, other === "zh" ? "中文" : "English"),
    make("button", { class: "plain", onclick: showKeys, title: say("keys.title") }, "?"),
    session() && make("button", { class: "plain", id: "leave", onclick: () => logOut().then(arrive),
      title: session().actor }, `${say("token.leave")} (${session().role})`)));
}

function drawAll() {
  drawHeader();
  if (!visit?.view || visit.hasEnded) return;
  document.title = `${visit.view.title(visit.given)} · stepd`;
  if (visit.given) fit(main, make("main", {}, visit.view.draw(visit.given)));
}

/** `why` is empty at a first visit, which has made no mistake. */
function askForToken(why) {
  notice.hidden = !why;
  notice.textContent = why;
  visit?.end();
  const submit = async (event) => {
    event.preventDefault();
    await logIn(event.target.elements.entered.value.trim());
    arrive();
  };
  fit(main, make("main", {}, make("form", { class: "entry", id: "token", onsubmit: submit },
    make("h2", {}, say("token.title")), make("p", {}, say("token.how")),
    make("input", { name: "entered", required: true, "aria-label": say("token.title"),
      type: "password", autocomplete: "off" }),
    make("button", {}, say("token.go")))));
  main.querySelector("input").focus();
  visit = null;
  tenantNames = [];
  drawHeader();
}

function showFault(own, fault) {
  own.fault = fault;
  if (fault.status === 401) {
    forgetSession();
    askForToken(say("token.ended"));
    return;
  }
  const owner = fault.code === "no_such_job" &&
    /^job \S+ belongs .* \(use X-Stepd-Tenant: ([\w.-]+)\)$/.exec(fault.message)?.[1];
  if (owner) {
    const query = Object.fromEntries(new URLSearchParams(location.search));
    history.replaceState(null, "", address(location.pathname, { ...query, tenant: owner }));
    arrive();
    return;
  }
  notice.hidden = fault.status === 0 && Boolean(own.given);
  notice.textContent = fault.status === 0 ? say("live.unreachable") : fault.message;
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
    Object.assign(own, { given, at: new Date(), fault: null });
    notice.hidden = true;
    drawAll();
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
  const breath = isNews ? Math.max(NEWS_BREATH, own.took * 2) : Math.max(every, own.took * 10);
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

/** Follows the view's event stream while the page is seen; each event is a reason to look. */
async function attend(own) {
  const path = own.view.watch?.();
  if (!path || document.hidden) return;
  own.watching?.abort();
  const { signal } = own.watching = new AbortController();
  try {
    await follow(path, signal, (type, told) => {
      own.view.hear?.(type, told);
      hearNews(own);
    });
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
  const code = takeCode();
  if (code) await Promise.allSettled([logIn(code)]);
  if (!session()) {
    askForToken(code ? say("token.used") : "");
    return;
  }
  const isClosed = location.pathname === "/limits" ? !mayManageLimits()
    : !hasAllTenants() && ["/", "/plugins", "/hosts"].includes(location.pathname);
  if (isClosed) {
    history.replaceState(null, "", inTenant("/jobs"));
  }
  const [pattern, view] = VIEWS.find(([each]) => each.test(location.pathname)) ?? VIEWS[0];
  const own = { view: null, given: null, end: null, took: 0 };
  const redraw = () => own === visit && drawAll();
  const context = { query: new URLSearchParams(location.search), redraw, go,
    look: () => look(own), subject: pattern.exec(location.pathname)?.[1] };
  own.end = () => {
    own.hasEnded = true;
    clearTimeout(own.timer);
    own.watching?.abort();
  };
  visit = own;
  own.view = view(context);
  attend(own);
  look(own);
  drawHeader();
  loadTenantNames();
  learnWhetherShared().then(drawHeader);
}

export function go(path) {
  history.pushState(null, "", inTenant(path));
  main.replaceChildren();
  arrive();
  scrollTo(0, 0);
}

document.addEventListener("click", (event) => {
  const link = event.target.closest("a[href^='/']");
  const isPlain = !event.ctrlKey && !event.metaKey && !event.shiftKey && event.button === 0;
  if (!link || !isPlain) return;
  event.preventDefault();
  go(link.getAttribute("href"));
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
listen(go);
arrive();
