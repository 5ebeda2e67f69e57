// The form that starts a workflow, a task or a step type by its name.

import { change, hasRole, Refused } from "./access.js";
import { make } from "./dom.js";
import { jsonText, verbatim } from "./exact_json.js";
import { say } from "./language.js";

/**
 * @typedef {{required?: string[], properties?: Record<string, ArgumentsSchema>, default?: unknown,
 *   type?: string | string[], enum?: unknown[], examples?: unknown[]}} ArgumentsSchema
 */

/** @type {Record<string, unknown>} */
const BLANKS = { string: "", integer: 0, number: 0, boolean: false, array: [] };

/**
 * Has the required fields and those with a default, each with a value of its type.
 * @param {ArgumentsSchema} schema @returns {unknown}
 */
function template(schema) {
  const { required = [], properties = {} } = schema;
  const [type = required.length > 0 ? "object" : "null"] = [schema.type ?? []].flat();
  if ("default" in schema) return schema.default;
  if (type !== "object") return schema.examples?.[0] ?? schema.enum?.[0] ?? BLANKS[type] ?? null;
  const names =
    [...required, ...Object.keys(properties).filter((name) => properties[name].default)];
  return Object.fromEntries(names.map((name) => [name, template({ ...properties[name] })]));
}

/** Names each wrong field as the form has it. @param {Refused | SyntaxError} fault */
function faultLines(fault) {
  if (!(fault instanceof Refused)) return [`${say("field.no_json")} ${fault.message}`];
  if (fault.isUnsure) return [say("start.unsure")];
  if (fault.errors.length === 0) return [fault.message];
  return fault.errors.map((/** @type {{pointer: string, message: string}} */ error) =>
    `${error.pointer.replace(/^(\/steps\/0)?\/args\//, "")}: ${error.message}`);
}

/** The key has the mark of a generated one, so lists do not show it. */
function newJobKey() {
  const bytes = crypto.getRandomValues(new Uint8Array(16));
  return `auto~${Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("")}`;
}

export class StartForm {
  /** With this key, a second click starts no new job. */
  #key = newJobKey();

  /** @type {unknown[]} */
  #errors = [];

  /** @param {{go: (path: string) => void, redraw: () => void}} page */
  constructor(page) {
    this.page = page;
  }

  /** @param {(args: unknown) => object} jobWith @param {string} typed */
  async #start(jobWith, typed) {
    try {
      const job = await change("POST", "/v1/jobs", { ...jobWith(verbatim(typed)), key: this.#key });
      this.page.go(`/jobs/${job.id}`);
    } catch (fault) {
      if (!(fault instanceof Refused || fault instanceof SyntaxError)) throw fault;
      this.#errors = faultLines(fault);
      if (fault instanceof Refused && fault.code === "key_taken") {
        this.#errors = [[make("a", { href: `/jobs/${fault.id}` }, say("start.started")), " ",
          say("start.another")]];
        this.#key = newJobKey();
      }
      this.page.redraw();
    }
  }

  /**
   * @param {?ArgumentsSchema | undefined} schema @param {(args: unknown) => object} jobWith
   * @param {string} command It does the same in a shell.
   */
  draw(schema, jobWith, command) {
    /** @param {Event & {target: {elements: {args: HTMLTextAreaElement}}}} event */
    const onsubmit = (event) => {
      event.preventDefault();
      return this.#start(jobWith, event.target.elements.args.value);
    };
    return make("form", { id: "start", onsubmit }, make("h2", {}, say("workflow.start")),
      make("fieldset", { disabled: !hasRole("submit") },
        make("label", {}, say("workflow.args"),
          make("textarea", { name: "args", class: "typed", rows: 6, spellcheck: "false" },
            jsonText(template({ ...schema, type: "object" }), 2))),
        make("div", { class: "bad", role: "alert" },
          this.#errors.map((line) => make("p", {}, line))),
        make("button", {}, say("workflow.start"))),
      make("p", { class: "same" }, say("dialog.same")), make("code", { class: "typed" }, command));
  }
}
