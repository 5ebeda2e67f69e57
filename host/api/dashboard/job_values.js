// A job's arguments and outputs, whose large parts the page gets only as their sizes.

import { address, readFile } from "./access.js";
import { make } from "./dom.js";
import { valueBlock } from "./job_facts.js";
import { say } from "./language.js";
import { bytes } from "./times.js";

const PARTS_MAX = 50; // A value has buttons for so many.
const SAVING_TIME = 60_000; // A browser may read a file for so many milliseconds after the click.

/** @param {string} pointer @param {string} token */
export function pointerTo(pointer, token) {
  return `${pointer}/${token.replaceAll("~", "~0").replaceAll("/", "~1")}`;
}

/** @param {{kind: string, bytes: number, count?: number}} part */
function sizeOf(part) {
  const facts = { size: bytes(part.bytes), n: part.count };
  if (part.kind === "string") return say("value.string", facts);
  return part.kind === "list" ? say("value.list", facts) : say("value.object", facts);
}

/** @typedef {{pointer: string, size: string}} Part */

/**
 * Returns the value with a text in place of each part, and adds the parts to `found`.
 * @param {any} value @param {string} pointer @param {Part[]} found @returns {unknown}
 */
function withSizes(value, pointer, found) {
  if (Array.isArray(value)) {
    return value.map((each, index) => withSizes(each, `${pointer}/${index}`, found));
  }
  if (!value || Object.getPrototypeOf(value) !== Object.prototype) return value;
  if (typeof value.$stored?.bytes === "number") {
    const size = sizeOf(value.$stored);
    found.push({ pointer, size });
    return `<${size}>`;
  }
  return Object.fromEntries(Object.entries(value)
    .map(([name, each]) => [name, withSizes(each, pointerTo(pointer, name), found)]));
}

/**
 * The value goes to a file without being parsed or drawn, which would freeze the page.
 * @param {string} job @param {string} pointer @param {HTMLButtonElement} button
 */
async function download(job, pointer, button) {
  button.disabled = true;
  try {
    const link = document.createElement("a");
    link.href = URL.createObjectURL(await readFile(address(`/v1/jobs/${job}/part`, { pointer })));
    link.download = `${job}${pointer.replaceAll("/", "-")}.json`;
    link.click();
    setTimeout(() => URL.revokeObjectURL(link.href), SAVING_TIME);
  } catch (error) {
    button.textContent = /** @type {Error} */ (error).message;
  }
  button.disabled = false;
}

/**
 * Shows the summary of the value at a pointer into a job, with a button for each large part.
 * @param {string} title @param {unknown} value @param {string} job @param {string} pointer
 */
export function jobValueBlock(title, value, job, pointer) {
  /** @type {Part[]} */
  const parts = [];
  const block = valueBlock(title, withSizes(value, pointer, parts), true);
  const shown = parts.length > PARTS_MAX ? [{ pointer, size: "" }] : parts;
  block?.append(...shown.map((part) => make("p", { class: "part", "data-id": part.pointer },
    make("button", {
      onclick: (/** @type {{currentTarget: HTMLButtonElement}} */ event) =>
        download(job, part.pointer, event.currentTarget),
    }, say("value.download")),
    " ", make("code", {}, part.pointer), " ", make("span", { class: "quiet" }, part.size))));
  return block;
}
