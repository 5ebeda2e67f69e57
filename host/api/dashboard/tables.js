// What all lists share: the table, its tick boxes, the filter form and the links to further pages.

import {
  address, ALL_TENANTS, hasAllTenants, ofTenant, session, showsAllTenants,
} from "./access.js";
import { make } from "./dom.js";
import { say } from "./language.js";

/**
 * @typedef {[string, string, (row: any) => any]} Column Its word, its class and its content.
 * @typedef {{query: URLSearchParams, go: (path: string) => void, look: () => void,
 *   redraw: () => void}} Page What a view gets from the frame.
 * @typedef {Object<string, any>} Filter As the address of a list has it.
 * @typedef {{name: string, example?: string, choices?: [string, string][]}} Field
 */

export const PAGE_ROWS = 50;

/** The ticked rows of a list. While there are any, the list is not refreshed. */
export class Ticks {
  /** @type {Map<string, any>} */
  #rows = new Map();

  /** @type {any} */
  #loaded = null;

  /** @param {Page} page @param {(row: any) => string} idOf */
  constructor(page, idOf) {
    this.page = page;
    this.idOf = idOf;
  }

  get rows() {
    return [...this.#rows.values()];
  }

  /** What `load` answers, or its last answer while rows are ticked. @param {() => any} load */
  async hold(load) {
    const fresh = this.#rows.size === 0 ? await load() : null;
    if (fresh && this.#rows.size === 0) this.#loaded = fresh;
    return this.#loaded;
  }

  clear() {
    this.#rows.clear();
    this.page.look();
  }

  /** One box for these rows. @param {any[]} rows @param {string} label */
  box(rows, label) {
    const checked = rows.every((row) => this.#rows.has(this.idOf(row)));
    const onchange = () => {
      for (const row of rows) {
        if (checked) this.#rows.delete(this.idOf(row));
        else this.#rows.set(this.idOf(row), row);
      }
      this.page.redraw();
      if (this.#rows.size === 0) this.page.look();
    };
    return make("input", { type: "checkbox", checked, onchange, "aria-label": label });
  }

  /**
   * The bar above the table. `buttons` act on the ticked rows, or else on what `scope` names.
   * @param {any[]} rows @param {string} scope @param {any} buttons
   */
  toolbar(rows, scope, buttons) {
    const n = this.#rows.size;
    return make("div", { class: n > 0 ? "toolbar ticked" : "toolbar" },
      this.box(rows, say("list.tick_all")),
      make("span", { role: "status" }, n > 0 ? say("list.ticked", { n }) : scope), buttons,
      n === 0 && showsAllTenants() && make("small", { class: "quiet" }, say("many.one_tenant")));
  }
}

/**
 * @param {{columns: (Column | false)[], rows: any[], idOf: (row: any) => string, words?: string,
 *   ticks?: Ticks}} table `words` is the group of the columns' words.
 */
export function dataTable({ columns, rows, idOf, words = "column", ticks }) {
  const shown = columns.filter((column) => column !== false);
  /** @param {any} row */
  const line = (row) => make("tr", { class: "row", "data-id": idOf(row) },
    ticks && make("td", { class: "tick" }, ticks.box([row], say("list.tick", { id: idOf(row) }))),
    shown.map(([key, style, content]) => make("td",
      { class: style, "data-label": style === "n" && say(`${words}.${key}`) }, content(row))));
  return make("table", { class: "list" },
    make("thead", {}, make("tr", {}, ticks && make("td", { class: "tick" }),
      shown.map(([key, style]) =>
        make("th", { scope: "col", class: style }, key && say(`${words}.${key}`))))),
    make("tbody", {}, rows.map(line)));
}

/**
 * Only in a list of all tenants. It links to the same list of the row's tenant.
 * @param {string} path @param {Filter} filter @returns {Column | false}
 */
export function tenantColumn(path, filter) {
  return showsAllTenants() && ["tenant", "tenant",
    (row) => make("a", { href: ofTenant(row.tenant, path, filter) }, row.tenant)];
}

/** @param {URLSearchParams} query @param {Field[]} fields @returns {Filter} */
export function filterIn(query, fields) {
  return Object.fromEntries(fields.map(({ name }) => [name, query.get(name)]));
}

/** @param {Field} field @param {?string} value */
export function filterField({ name, example, choices }, value) {
  return make("label", {}, say(`filter.${name}`), choices
    ? make("select", { name }, choices.map(([choice, text]) =>
      make("option", { value: choice, selected: choice === (value ?? "") }, text)))
    : make("input", { name, value: value ?? "", placeholder: example, autocomplete: "off" }));
}

/** The trimmed values of the form that an event submits. @param {Event} event @returns {Filter} */
export function submitted(event) {
  event.preventDefault();
  const form = new FormData(/** @type {HTMLFormElement} */ (event.target));
  return Object.fromEntries([...form].map(([name, value]) => [name, String(value).trim()]));
}

/** @param {string} path @param {Filter} filter */
export function filterButtons(path, filter) {
  return [make("button", {}, say("filter.apply")),
    Object.values(filter).some((each) => each?.length) &&
      make("a", { class: "reset", href: path }, say("filter.none"))];
}

/**
 * @param {string} path @param {Field[]} fields @param {Page} page
 * @param {Filter} [kept] Parts of the filter that have no field.
 */
export function filterForm(path, fields, { query, go }, kept = {}) {
  const filter = filterIn(query, fields);
  /** @param {Event} event */
  const onsubmit = (event) => go(address(path, { ...kept, ...submitted(event) }));
  return make("form", { class: "filter", onsubmit },
    fields.map((field) => filterField(field, filter[field.name])), filterButtons(path, filter));
}

/**
 * @param {string} path @param {Filter} filter @param {URLSearchParams} query
 * @param {{cursor: string, next: unknown, text?: string}} further `cursor` names the parameter.
 */
export function pageLinks(path, filter, query, { cursor, next, text = say("list.next") }) {
  return make("p", { class: "pages" },
    query.has(cursor) && make("a", { href: address(path, filter) }, say("list.first")),
    next !== null &&
      make("a", { id: "older", href: address(path, { ...filter, [cursor]: next }) }, text));
}

/** A button that opens a menu, which `keys.js` closes. @param {string} label @param {any} items */
export function dropDown(label, items) {
  // Safari does not focus a clicked button. Without `tabindex` the focus would leave the menu.
  return make("details", { class: "menu" }, make("summary", {}, label),
    make("div", { tabindex: "-1" }, items));
}

/** @param {string | unknown[]} text */
export function emptyNote(text) {
  return make("p", { class: "empty" }, text);
}

/** @param {unknown[]} facts Each list is the key of a word and its content; all else is skipped. */
export function factList(facts) {
  return make("dl", { class: "facts" }, facts.filter(Array.isArray).map(([key, ...content]) =>
    [make("dt", {}, say(key)), make("dd", {}, content)]));
}

/**
 * The same search in all tenants, if that may find more.
 * @param {string} path @param {object} query
 */
export function allTenantsLink(path, query) {
  const mayWiden = !showsAllTenants() && (hasAllTenants() || session().tenants.length > 1);
  return mayWiden && make("p", {},
    make("a", { id: "widen", href: ofTenant(ALL_TENANTS, path, query) }, say("search.widen")));
}
