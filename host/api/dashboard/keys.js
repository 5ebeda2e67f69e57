// The keyboard: every link and button is reached with the tabulator; these are shorter.

import { make } from "./dom.js";
import { say } from "./language.js";

const VIEWS = { 1: "/", 2: "/jobs", 3: "/plugins", 4: "/messages", 5: "/workflows",
  6: "/schedules", 7: "/queues", 8: "/limits" };
const HELP = [["/", "find"], ["j  k", "lines"], ["Enter", "open"], ["x", "tick"],
  ["1 … 8", "views"], ["?", "keys"], ["Esc", "close"]];

export function showKeys() {
  const dialog = make("dialog", {}, make("h2", {}, say("keys.title")),
    make("dl", { class: "facts" }, HELP.map(([key, text]) =>
      [make("dt", {}, make("kbd", {}, key)), make("dd", {}, say(`keys.${text}`))])),
    make("div", { class: "verbs" }, make("button", { onclick: () => dialog.close() },
      say("dialog.close"))));
  dialog.addEventListener("close", () => dialog.remove());
  document.body.append(dialog);
  dialog.showModal();
}

/** Puts the focus on the first link or button of the next line, or of the one before. */
function step(by) {
  const lines = [...document.querySelectorAll("tr.row")];
  const now = lines.findIndex((line) => line.contains(document.activeElement));
  const next = now < 0 ? (by > 0 ? 0 : lines.length - 1) : now + by;
  lines[next]?.querySelector("a, button")?.focus();
}

/** A menu closes when one of its items is chosen, or when a click or the focus goes elsewhere. */
function closeMenus({ type, target }) {
  const isChoice = type === "click" && target.closest("a, button");
  for (const menu of document.querySelectorAll(".menu[open]")) {
    if (isChoice || !menu.contains(target)) menu.open = false;
  }
}

export function listen(go) {
  document.addEventListener("click", closeMenus);
  document.addEventListener("focusin", closeMenus);
  document.addEventListener("keydown", (event) => {
    if (event.key === "Escape") {
      const summary = document.querySelector(".menu[open] > summary");
      summary?.focus();
      summary?.click();
    }
    const isTyping = event.target.closest("input:not([type=checkbox]), textarea, select, dialog");
    if (isTyping || event.ctrlKey || event.metaKey || event.altKey) return;
    const act = {
      "/": () =>
        (document.querySelector("#job-search") ?? document.querySelector("#find"))?.focus(),
      j: () => step(1),
      k: () => step(-1),
      x: () => document.activeElement.closest("tr.row")?.querySelector(".tick input")?.click(),
      "?": showKeys,
    }[event.key] ?? (VIEWS[event.key] && (() => go(VIEWS[event.key])));
    if (!act) return;
    event.preventDefault();
    act();
  });
}
