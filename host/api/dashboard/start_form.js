// The form that starts a workflow, a task or a step type by its name.

import { change, hasRole, Refused } from "./access.js";
import { make } from "./dom.js";
import { jsonText, verbatim } from "./exact_json.js";
import { say } from "./language.js";

/** @typedef {{required?: string[]}} ArgumentsSchema */

/** The key has the mark of a generated one, so lists do not show it. */
function newJobKey() {
  const bytes = crypto.getRandomValues(new Uint8Array(16));
  return `auto~${Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("")}`;
}

export class StartForm {
  /** With this key, a second click starts no new job. */
  #key = newJobKey();

  #error = "";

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
      this.#error = fault.message;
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
    const toFill = Object.fromEntries((schema?.required ?? []).map((name) => [name, null]));
    return make("form", { id: "start", onsubmit }, make("h2", {}, say("workflow.start")),
      make("fieldset", { disabled: !hasRole("submit") },
        make("label", {}, say("workflow.args"),
          make("textarea", { name: "args", class: "typed", rows: 6, spellcheck: "false" },
            jsonText(toFill, 2))),
        make("p", { class: "bad", role: "alert", hidden: !this.#error }, this.#error),
        make("button", {}, say("workflow.start"))),
      make("p", { class: "same" }, say("dialog.same")), make("code", { class: "typed" }, command));
  }
}
