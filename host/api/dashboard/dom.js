// Makes elements and fits them into the page. Whatever a job says becomes a text node or the value
// of an attribute that cannot run anything: there is no markup here to escape from.

import { inTenant, prefixed } from "./access.js";

const SVG = "http://www.w3.org/2000/svg";
const EVENTS = ["onclick", "onsubmit", "oninput", "onchange", "onkeydown"];

export const DIRECTION_CONTROLS = /[\u061c\u200e\u200f\u202a-\u202e\u2066-\u2069]/g;

/**
 * Shows characters such as U+202E as JSON escapes, because they would reorder the text around them.
 * @param {string} text
 */
export function inOrder(text) {
  return text.replace(DIRECTION_CONTROLS,
    (control) => `\\u${control.charCodeAt(0).toString(16).padStart(4, "0")}`);
}

function fill(node, own, inner) {
  for (const [name, value] of Object.entries(own)) {
    if (value === undefined || value === null || value === false) continue;
    if (EVENTS.includes(name)) {
      node[name] = value;
    } else if (name === "href" && !/^(#|\/(?!\/))/.test(value)) {
      throw new Error(`a link of this page leads to an address of its own, and not to ${value}`);
    } else if (name === "href" && value.startsWith("/")) {
      node.setAttribute(name, prefixed(inTenant(value)));
    } else if (name === "title") {
      node.setAttribute(name, inOrder(String(value)));
    } else {
      node.setAttribute(name, value === true ? "" : value);
    }
  }
  for (const each of inner.flat(Infinity)) {
    if (typeof each === "string") node.append(inOrder(each));
    else if (each !== undefined && each !== null && each !== false) node.append(each);
  }
  return node;
}

/** An element; children are elements, texts, lists of them, or nothing. */
export function make(tag, own = {}, ...inner) {
  return fill(document.createElement(tag), own, inner);
}

/** The same of a drawing. */
export function draw(tag, own = {}, ...inner) {
  return fill(document.createElementNS(SVG, tag), own, inner);
}

function sameThing(one, other) {
  return one.nodeName === other.nodeName &&
    (one.nodeType !== Node.ELEMENT_NODE || one.id === other.id) &&
    one.dataset?.id === other.dataset?.id;
}

/** What a person has opened stays open: `open` is the page's only at the first drawing. */
function fitAttributes(old, fresh) {
  for (const { name } of [...old.attributes]) {
    if (name !== "open" && !fresh.hasAttribute(name)) old.removeAttribute(name);
  }
  for (const { name, value } of fresh.attributes) {
    if (name !== "open" && old.getAttribute(name) !== value) old.setAttribute(name, value);
  }
  for (const name of EVENTS) {
    if (old[name] !== fresh[name]) old[name] = fresh[name];
  }
  if (old.type === "checkbox") old.checked = fresh.checked;
}

/**
 * Makes the children of `parent` those of `fresh`, and keeps every node that is there already: with
 * it the focus, a selection, a half-written text and the place that was scrolled to.
 */
export function fit(parent, fresh) {
  let at = parent.firstChild;
  for (const wanted of [...fresh.childNodes]) {
    let found = at;
    if (found && !sameThing(found, wanted) && wanted.dataset?.id !== undefined) {
      while (found && !sameThing(found, wanted)) found = found.nextSibling;
    }
    if (!found || !sameThing(found, wanted)) {
      parent.insertBefore(wanted, at);
      continue;
    }
    if (found === at) at = at.nextSibling;
    else parent.insertBefore(found, at);
    if (found.nodeType === Node.ELEMENT_NODE) {
      fitAttributes(found, wanted);
      fit(found, wanted);
    } else if (found.data !== wanted.data) {
      found.data = wanted.data;
    }
  }
  while (at) {
    const next = at.nextSibling;
    at.remove();
    at = next;
  }
}
