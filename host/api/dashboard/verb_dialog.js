// Asks before anything is changed: what will happen, why, and how the same is typed. However often
// it is confirmed, the request keeps one id and has its effect once.

import { address, hasRole, read } from "./access.js";
import { causesOf, causesTable } from "./causes.js";
import { fit, inOrder, make } from "./dom.js";
import {
  allLettersCommand, definitionCommand, eachCommand, jobCommand, letterCommand, manyCommand,
  replayEachCommand, stepCommand,
} from "./commands.js";
import { number, say } from "./language.js";
import { pathInWords } from "./texts.js";
import { awaitedKeys, hasVersions, JOB_VERBS, PREPARED_VERBS, STEP_VERBS } from "./verbs.js";

function roleOf(verb) {
  return ["event", "check", "submit"].includes(verb) ? "submit" : "operate";
}

/** The button of a verb; what role or state forbid cannot be pressed, and says why. */
export function verbButton(words, verb, obstacle, act, role = roleOf(verb)) {
  const against = hasRole(role) ? obstacle : "no.role";
  return make("button", { "data-id": verb, disabled: against !== null,
    title: against && say(against, { role }), onclick: act }, say(`${words}.${verb}`));
}

function freshId() {
  const bytes = crypto.getRandomValues(new Uint8Array(16));
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
}

function control(name, choices) {
  const own = { name, id: `field-${name}`, autocomplete: "off" };
  if (name === "priority") return make("input", { ...own, type: "number", min: -100, max: 100 });
  if (name === "state") {
    return make("textarea", { ...own, rows: 10, class: "json", spellcheck: "false" });
  }
  if (name === "output" || name === "event") {
    return make("textarea", { ...own, rows: 3, placeholder: '{"receipt": "R-1"}', class: "json" });
  }
  if (["force", "even_if_busy", "latest", "even_if_rerun", "accept_arguments", "repeat_cleanups",
    "even_if_cancelled", "again"].includes(name)) {
    return make("input", { ...own, type: "checkbox" });
  }
  if (["from", "to", "run_at"].includes(name)) {
    return make("input", { ...own, type: "datetime-local", step: 1 });
  }
  if (name === "key") { // Of several keys none is chosen, so that Enter approves nothing.
    return make("select", own, [...(choices.length > 1 ? [""] : []), ...choices].map((key) =>
      make("option", { value: key }, key || say("field.choose"))));
  }
  if (name !== "truth" && name !== "role") return make("input", own);
  return make("select", own,
    choices.map((choice) => make("option", { value: choice }, say(`${name}.${choice}`))));
}

function field(text, { choices, initial = {} }) {
  const name = text.replace("!", "");
  const input = control(name, choices);
  if (name in initial) input.value = initial[name];
  input.required = text.endsWith("!");
  return make("label", {}, say(`field.${name}`),
    !input.required && make("small", {}, say("field.optional")), input);
}

/** A key that was chosen is sent as it is, also with blanks around it. */
function valueOf({ type, checked, value }) {
  if (type === "checkbox") return checked;
  return type === "select-one" ? value : value.trim();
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
 * `asked`: {title, does, fields, choices, command, outcome, unsure}. `outcome(answer)` tells what
 * is to be read, or nothing where the page itself shows it. `unsure` is for a request that is not
 * safe to repeat. `reword(values)` gives `title`, `does` and `details` where they depend on the
 * fields. `details` are elements that show what the action reaches. `initial` fills in fields.
 */
export function ask(asked) {
  const id = asked.id ?? freshId();
  const typed = make("code", { class: "typed" });
  const told = make("p", { role: "alert" });
  const confirm = make("button", { class: "confirm", type: "submit" }, asked.title);
  const heading = make("h2", {}, asked.title);
  const does = make("p", {}, asked.does);
  const details = make("div", {}, asked.details);
  const fields = make("fieldset", {}, asked.fields.map((each) => field(each, asked)));
  const dialog = make("dialog", {});
  const values = () => Object.fromEntries(
    [...fields.querySelectorAll("[name]")].map((each) =>
      [each.name, valueOf(each)]));
  const retype = () => {
    judge(fields);
    typed.textContent = asked.command.line(values());
    if (!asked.reword) return;
    const words = asked.reword(values());
    heading.textContent = inOrder(words.title);
    confirm.textContent = inOrder(words.title);
    does.textContent = inOrder(words.does ?? "");
    if (words.details) fit(details, make("div", {}, words.details));
  };
  const end = (text) => {
    fields.remove();
    confirm.remove();
    told.replaceChildren(...make("span", {}, text).childNodes);
    dialog.querySelector("button").focus();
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
      told.textContent = fault.isUnsure ? asked.unsure ?? say("dialog.unsure")
        : inOrder(faultText(fault));
      confirm.disabled = false;
      fields.disabled = fault.isUnsure;
      if (fault.isUnsure) confirm.textContent = say("dialog.again");
    }
  };
  const close = make("button", { type: "button", onclick: () => dialog.close() },
    say("dialog.close"));
  dialog.append(make("form", { onsubmit: submit, oninput: retype }, heading, does, details, fields,
    make("p", { class: "same" }, say("dialog.same")), typed, told,
    make("div", { class: "verbs" }, confirm, close)));
  dialog.addEventListener("close", () => dialog.remove());
  document.body.append(dialog);
  retype();
  dialog.showModal();
  (fields.querySelector("[name]") ?? confirm).focus(); // The details may begin with a link.
}

/** Goes to the job that was made; else what is shown is looked at anew. */
export function after({ go, look }) {
  return (answer) => {
    // The dialog of a rerun has said that beforehand.
    if (answer.verb === "replay" && answer.new_keys) {
      look();
      return say("dialog.new_keys", { n: 1 });
    }
    if (answer.job) {
      go(`/jobs/${answer.job}`);
      return "";
    }
    look();
    if (answer.is_gone) return say("dialog.gone");
    if (answer.dead) return say("letter.dead_again", { n: 1 });
    return answer.changed === false ? say("dialog.so_already") : "";
  };
}

/** A retry can accept the changed arguments over which a function has parked. */
function acceptField(verb, steps) {
  const hasChange = (step) => step.state === "parked" && step.error?.details?.change;
  return verb === "retry" && steps?.some(hasChange) ? ["accept_arguments"] : [];
}

/** Names the standing effects that a rerun would repeat (R17). */
async function repeatedEffects(job, query) {
  const { repeats = [], repeats_more: hasMore } =
    await read(address(`/v1/jobs/${job.id}/rerun-plan`, { ...query, with_repeats: true }));
  const mayResume = job.reruns.resume && !job.reruns.resume.refusal;
  const named = repeats.map((each) => pathInWords(/\((.*)\)$/.exec(each)?.[1] ?? each, job.tree));
  return (repeats.length > 0 || hasMore) && make("div", { id: "repeats" },
    make("p", { class: "warning" }, say("rerun.repeats")),
    make("ul", {}, [...named, hasMore && "…"].map((each) => each && make("li", {}, each))),
    mayResume && make("p", {}, say("rerun.or_resume")));
}

export async function askAboutJob(verb, job, page) {
  const mayUseLatest = verb === "rerun" && hasVersions(job) && job.origin?.kind !== "undo" &&
    job.steps.at(-1)?.id !== "transaction";
  const details = verb === "rerun" && await repeatedEffects(job, { whole: true });
  const mustRepeat = details && job.state === "succeeded"; // There is no failure to resume from.
  const fields = [...(mayUseLatest ? ["latest"] : []),
    ...acceptField(verb, job.steps),
    ...(mustRepeat ? ["again!", "reason"] : (JOB_VERBS[verb] ?? PREPARED_VERBS[verb]).fields)];
  const outcome = verb !== "delete" ? after(page) : () => {
    page.go("/jobs");
    return "";
  };
  const title = say(verb === "cancel" ? "verb.cancel_job" : `verb.${verb}`);
  ask({ title, does: say(`does.${verb}`), fields, outcome, details,
    command: jobCommand(verb, job) });
}

export function askAboutEvent(job, step, page) {
  const reword = ({ key }) => ({ does: say("step_does.event"),
    title: key ? say("event.send", { key }) : say("step_verb.event") });
  ask({ ...reword({}), reword, fields: STEP_VERBS.event.fields, choices: awaitedKeys(step),
    outcome: after(page), command: stepCommand("event", job, step) });
}

export async function askAboutStep(verb, job, step, page, name = step.id) {
  if (verb === "event") return askAboutEvent(job, step, page);
  return ask({ title: `${say(`step_verb.${verb}`)}: ${name}`, does: say(`step_does.${verb}`),
    fields: [...acceptField(verb, [step]), ...STEP_VERBS[verb].fields], outcome: after(page),
    details: verb === "rerun" && await repeatedEffects(job, { from: step.id }),
    choices: step.phase === "compensate" ? ["undone"] : ["done", "none"],
    command: stepCommand(verb, job, step) });
}

export function askAboutLetter(verb, letter, page) {
  ask({ title: say(`letter_verb.${verb}`), does: say(`letter_does.${verb}`),
    fields: verb === "replay" ? ["latest", "reason"] : ["reason"], outcome: after(page),
    command: letterCommand(verb, letter) });
}

export function askAboutDefinition(kind, verb, name, page, key = "") {
  const outcomes = {
    delete: () => {
      page.go(`/${kind}s`);
      return "";
    },
    backfill: (answer) => {
      page.look();
      return say("schedule.backfilled", answer);
    },
    restart: () => say("plugin.restarted"),
    try: ({ breakers, under_way: underWay, waiting }) => {
      page.look();
      if (breakers > 0) return waiting > 0 ? "" : say("semaphore.next_is_trial");
      return say(underWay > 0 ? "semaphore.trial_under_way" : "semaphore.none_open");
    },
  };
  const fields = { delete: ["limit", "webhook"].includes(kind) ? [] : ["even_if_busy"],
    backfill: ["from!", "to!", "force", "reason"] }[verb] ?? ["reason"];
  ask({ title: `${say(`definition_verb.${verb}`)}: ${name}`, does: say(`${kind}_does.${verb}`),
    fields, outcome: outcomes[verb] ?? after(page),
    command: definitionCommand(kind, verb, name, key) });
}

function bulkOutcome(done) {
  return (answer) => {
    done();
    const each = answer.jobs ?? answer.letters;
    const dead = each.filter((one) => one.dead).length;
    const rekeyed = each.filter((one) => one.new_keys).length;
    return [say("many.outcome", { accepted: number(answer.accepted),
      refused: number(answer.refused), left: number(answer.left) }),
    dead > 0 && say("letter.dead_again", { n: dead }),
    rekeyed > 0 && say("dialog.new_keys", { n: rekeyed }),
    answer.skipped > 0 && say("letters.skipped", { n: answer.skipped }),
    each.find((one) => !one.accepted && one.code !== "cancelled")?.detail]
      .filter(Boolean).join(" ");
  };
}

/** The words of a verb of jobs, or of dead letters, for `n` of them. */
function bulkWords(kind, verb, n) {
  const prefix = kind === "letters" ? "letter_" : "";
  return { title: `${say(`${prefix}verb.${verb}`)}: ${say(`${kind}.n`, { n })}`,
    does: `${say("many.each")} ${say(`${prefix}does.${verb}`)}`,
    fields: { delete: [], replay: ["latest", "reason"],
      rerun_failed: ["latest", "reason", "repeat_cleanups"],
      rerun: ["again", "reason"] }[verb] ?? ["reason"] };
}

/**
 * The words for the jobs or letters that a request without `expect` has counted.
 * @param {string} kind @param {string} verb
 * @param {{matched: number, left_out?: Object<string, number>, causes?: any[]}} count
 * @param {object} filter
 */
function countedWords(kind, verb, { matched, left_out: leftOut = {}, causes = [] }, filter) {
  const words = { ...bulkWords(kind, verb, matched),
    details: causesTable(causes, matched, filter) };
  const notes = ["bodies", "already_rerun"].filter((why) => leftOut[why] > 0)
    .map((why) => say(`many.${why}`, { n: leftOut[why] }));
  if (matched === 0) return { ...words, does: [...notes, say("many.nothing")].join(" ") };
  const expected = say(filter.retrying ? "many.at_most" : "many.expected", { n: matched });
  return { ...words, does: [...notes, expected, words.does].join(" ") };
}

/** Offers to include the cancelled letters, if a replay would skip any. */
function withCancelled(asked, skipped) {
  if (!skipped) return asked;
  return { ...asked, fields: ["even_if_cancelled", ...asked.fields],
    reword: (values) => ({ title: asked.title, does: values.even_if_cancelled ? asked.does
      : `${say("letters.skipped", { n: skipped })} ${asked.does}` }) };
}

/**
 * Acts on the ticked rows of a list of "jobs" or "letters". If there are none, it counts what
 * matches the filter, and acts only while as many match as the person was told.
 */
export async function askAboutMany(kind, verb, filter, ticks) {
  const outcome = bulkOutcome(() => ticks.clear());
  if (ticks.rows.length > 0) {
    const commandOf = kind === "letters" ? letterCommand : jobCommand;
    const each = verb === "replay" ? replayEachCommand(ticks.rows)
      : eachCommand(ticks.rows.map((row) => commandOf(verb, row)));
    ask(withCancelled({ ...bulkWords(kind, verb, ticks.rows.length), outcome, command: each,
      details: kind === "jobs" && causesTable(causesOf(ticks.rows), 0) }, each.skipped));
    return;
  }
  const id = freshId();
  const command = (kind === "letters" ? allLettersCommand : manyCommand)(verb, filter);
  const page = location.href;
  const usual = await command.count(id);
  const wider = verb === "rerun" && usual.left_out?.already_rerun > 0 &&
    await command.count(id, { even_if_rerun: true });
  if (location.href !== page) return; // the count is of another tenant or filter
  const countOf = (values) => (values.even_if_rerun ? wider : usual);
  const words = countedWords(kind, verb, usual, filter);
  ask(withCancelled({ ...words, id, outcome,
    fields: [...(wider ? ["even_if_rerun"] : []), ...words.fields],
    reword: (values) => countedWords(kind, verb, countOf(values), filter),
    unsure: verb === "replay" ? say("letters.unsure") : undefined,
    command: { line: (values) => command.line(values, countOf(values).matched),
      send: (values) => command.send(values, id, countOf(values).matched) } }, usual.skipped));
}
