// Asks before anything is changed: what will happen, why, and how the same is typed. However often
// it is confirmed, the request keeps one id and has its effect once.

import { hasRole } from "./access.js";
import { make } from "./dom.js";
import {
  definitionCommand, jobCommand, letterCommand, manyCommand, stepCommand,
} from "./commands.js";
import { number, say } from "./language.js";
import { JOB_VERBS, PREPARED_VERBS, STEP_VERBS } from "./verbs.js";

/** The button of a verb; what role or state forbid cannot be pressed, and says why. */
export function verbButton(words, verb, obstacle, act) {
  const role = ["event", "check", "submit"].includes(verb) ? "submit" : "operate";
  const against = hasRole(role) ? obstacle : "no.role";
  return make("button", { "data-id": verb, disabled: against !== null,
    title: against && say(against), onclick: act }, say(`${words}.${verb}`));
}

function freshId() {
  const bytes = crypto.getRandomValues(new Uint8Array(16));
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
}

function control(name, choices) {
  const own = { name, id: `field-${name}`, autocomplete: "off" };
  if (name === "priority") return make("input", { ...own, type: "number", min: -100, max: 100 });
  if (name === "output" || name === "event") {
    return make("textarea", { ...own, rows: 3, placeholder: '{"receipt": "R-1"}', class: "json" });
  }
  if (name === "force") return make("input", { ...own, type: "checkbox" });
  if (name === "from" || name === "to") {
    return make("input", { ...own, type: "datetime-local", step: 1 });
  }
  if (name !== "truth") return make("input", own);
  return make("select", own,
    choices.map((choice) => make("option", { value: choice }, say(`truth.${choice}`))));
}

function field(text, choices) {
  const name = text.replace("!", "");
  const input = control(name, choices);
  input.required = text.endsWith("!");
  return make("label", {}, say(`field.${name}`),
    !input.required && make("small", {}, say("field.optional")), input);
}

/** What is no JSON is told of before it is sent. */
function judge(form) {
  for (const area of form.querySelectorAll(".json")) {
    let fault = "";
    try {
      if (area.value.trim()) JSON.parse(area.value);
    } catch {
      fault = say("field.no_json");
    }
    area.setCustomValidity(fault);
  }
}

/** With all that is wrong with what was sent, where that is more than one thing. */
function faultText(fault) {
  if (fault.errors.length < 2) return fault.message;
  return fault.errors.map((error) => `${error.pointer}: ${error.message}`).join("; ");
}

/**
 * `asked`: {title, does, fields, choices, command, outcome}. `outcome(answer)` tells what is to be
 * read, or nothing where the page itself shows it.
 */
function ask(asked) {
  const id = asked.id ?? freshId();
  const typed = make("code", { class: "typed" });
  const told = make("p", { role: "alert" });
  const confirm = make("button", { class: "confirm", type: "submit" }, asked.title);
  const fields = make("fieldset", {}, asked.fields.map((each) => field(each, asked.choices)));
  const dialog = make("dialog", {});
  const values = () => Object.fromEntries(
    [...fields.querySelectorAll("[name]")].map((each) =>
      [each.name, each.type === "checkbox" ? each.checked : each.value.trim()]));
  const retype = () => {
    judge(fields);
    typed.textContent = asked.command.line(values());
  };
  const end = (text) => {
    fields.remove();
    confirm.remove();
    told.textContent = text;
  };
  const submit = async (event) => {
    event.preventDefault();
    if (confirm.disabled) return;
    confirm.disabled = true;
    fields.disabled = true;
    told.textContent = say("dialog.asking");
    try {
      const text = asked.outcome(await asked.command.send(values(), id));
      if (text) end(text);
      else dialog.close();
    } catch (fault) {
      if (fault.status === undefined) throw fault;
      told.textContent = fault.isUnsure ? say("dialog.unsure") : faultText(fault);
      confirm.disabled = false;
      fields.disabled = fault.isUnsure;
      if (fault.isUnsure) confirm.textContent = say("dialog.again");
    }
  };
  const close = make("button", { type: "button", onclick: () => dialog.close() },
    say("dialog.close"));
  dialog.append(make("form", { onsubmit: submit, oninput: retype }, make("h2", {}, asked.title),
    make("p", {}, asked.does), fields, make("p", { class: "same" }, say("dialog.same")), typed,
    told,
    make("div", { class: "verbs" }, confirm, close)));
  dialog.addEventListener("close", () => dialog.remove());
  document.body.append(dialog);
  retype();
  dialog.showModal();
}

/** Goes to the job that was made; else what is shown is looked at anew. */
function after({ go, look }) {
  return (answer) => {
    if (answer.job) {
      go(`/jobs/${answer.job}`);
      return "";
    }
    look();
    return answer.changed === false ? say("dialog.so_already") : "";
  };
}

export function askAboutJob(verb, job, page) {
  const { fields } = JOB_VERBS[verb] ?? PREPARED_VERBS[verb];
  const outcome = verb !== "delete" ? after(page) : () => {
    page.go("/jobs");
    return "";
  };
  ask({ title: say(`verb.${verb}`), does: say(`does.${verb}`), fields, outcome,
    command: jobCommand(verb, job) });
}

export function askAboutStep(verb, job, step, page) {
  ask({ title: `${say(`step_verb.${verb}`)}: ${step.id}`, does: say(`step_does.${verb}`),
    fields: STEP_VERBS[verb].fields, outcome: after(page),
    choices: step.phase === "compensate" ? ["undone"] : ["done", "none"],
    command: stepCommand(verb, job, step) });
}

export function askAboutLetter(verb, letter, page) {
  ask({ title: say(`letter_verb.${verb}`), does: say(`letter_does.${verb}`),
    fields: verb === "replay" ? ["reason"] : [], outcome: after(page),
    command: letterCommand(verb, letter) });
}

export function askAboutDefinition(kind, verb, name, page) {
  const outcomes = {
    delete: () => {
      page.go(`/${kind}s`);
      return "";
    },
    backfill: (answer) => {
      page.look();
      return say("schedule.backfilled", answer);
    },
  };
  const fields = { delete: [], backfill: ["from!", "to!", "force", "reason"] }[verb] ?? ["reason"];
  ask({ title: `${say(`definition_verb.${verb}`)}: ${name}`, does: say(`${kind}_does.${verb}`),
    fields, outcome: outcomes[verb] ?? after(page),
    command: definitionCommand(kind, verb, name) });
}

/** Counts first, and is carried out only while as many match as the person was told. */
export async function askAboutMany(verb, filter, look) {
  const id = freshId();
  const command = manyCommand(verb, filter);
  const { matched } = await command.count(id);
  ask({ id, title: `${say(`verb.${verb}`)}: ${say("jobs.n", { n: matched })}`,
    does: `${say("many.expected", { n: matched })} ${say(`does.${verb}`)}`, fields: ["reason"],
    command: { line: command.line, send: (values) => command.send(values, id, matched) },
    outcome: (answer) => {
      look();
      const refused = answer.jobs.find((job) => !job.accepted);
      return say("many.outcome", { accepted: number(answer.accepted),
        refused: number(answer.refused), left: number(answer.left) }) +
        (refused ? ` ${refused.detail}` : "");
    } });
}
