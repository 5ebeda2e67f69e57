// A verb as the daemon is asked for it, and as the same thing is typed. Each command is
// {line(values), send(values, id)}; under its id a request has its effect once.

import { address, change, tenant } from "./access.js";
import { DIRECTION_CONTROLS, inOrder } from "./dom.js";
import { verbatim } from "./exact_json.js";
import { instantOf } from "./times.js";
import { statesFor } from "./verbs.js";

export const ACTOR = "dashboard";

/** A word of a command line, in quotes where a shell would take it for more. */
function quoted(text) {
  return /^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`
    .replace(DIRECTION_CONTROLS, (control) => `'$'${inOrder(control)}''`);
}

function isGiven(value) {
  return value !== undefined && value !== null && value !== "" && value !== false;
}

/** A command about the whole daemon, which takes no tenant. */
export function hostLine(words, flags = {}) {
  const typed = words.filter(isGiven).map((word) => quoted(String(word)));
  for (const [flag, value] of Object.entries(flags)) {
    for (const each of [value].flat().filter(isGiven)) {
      typed.push(each === true ? flag : `${flag} ${quoted(String(each))}`);
    }
  }
  return `stepctl ${typed.join(" ")}`;
}

export function line(words, flags = {}, owner = tenant()) {
  return hostLine(["--tenant", owner, ...words], flags);
}

/** What was left empty is not sent; `output` is JSON already. */
function bodyOf(values, id) {
  const body = { request_id: id, actor: ACTOR };
  for (const [name, value] of Object.entries(values)) {
    if (isGiven(value)) body[name] = name === "output" ? verbatim(value) : value;
  }
  return body;
}

function flagsOf({ reason, output, truth, latest, ...more }) {
  return { "--latest": latest, "--reason": reason, "--output": output, "--none": truth === "none",
    "--undone": truth === "undone", "--accept-arguments": more.accept_arguments,
    "--failed": more.failed, "--again": more.again, "--yes": more.repeat_cleanups,
    "--force": more.force };
}

/** Returns the command with these fields stated in each request. */
function stating(command, fields) {
  return { ...command, line: (values) => command.line({ ...values, ...fields }),
    send: (values, ...rest) => command.send({ ...values, ...fields }, ...rest) };
}

/** A resume is a rerun with `failed`. */
const resuming = (command) => stating(command, { failed: true });

export function jobCommand(verb, job) {
  if (verb === "rerun_failed") return resuming(jobCommand("rerun", job));
  if (verb === "force_cancel") return stating(jobCommand("cancel", job), { force: true });
  const path = `/v1/jobs/${job.id}`;
  const typed = (words, flags) => line(["job", ...words], flags, job.tenant);
  const post = (body) => change("POST", `${path}:${verb}`, body, job.tenant);
  switch (verb) {
    case "delete":
      return { line: () => typed(["delete", job.id]),
        send: () => change("DELETE", address(path, { actor: ACTOR }), undefined, job.tenant) };
    case "check":
      return { line: () => typed(["check", job.id, "--wait", "5s"]),
        send: () => post({ wait: "5s" }) };
    case "submit":
      return { line: (values) => typed(["committed", job.id], flagsOf(values)),
        send: (values, id) => post(bodyOf(values, id)) };
    case "priority":
      return { line: (values) => typed(["priority", job.id, values.priority], flagsOf(values)),
        send: (values, id) =>
          post(bodyOf({ reason: values.reason, priority: Number(values.priority) }, id)) };
    case "reschedule":
      return {
        line: (values) =>
          typed([verb, job.id], { "--run-at": instantOf(values.run_at), ...flagsOf(values) }),
        send: (values, id) => post(bodyOf({ ...values, run_at: instantOf(values.run_at) }, id)) };
    default:
      return { line: (values) => typed([verb, job.id], flagsOf(values)),
        send: (values, id) => post(bodyOf(values, id)) };
  }
}

/** Sends each, and answers as a bulk action does. A refusal does not stop the others. */
export function eachCommand(commands) {
  const answers = []; // kept, so that a repeat sends only what was not answered
  const send = async (values, id) => {
    for (const command of commands.slice(answers.length)) {
      try {
        answers.push({ ...await command.send(values, id), accepted: true });
      } catch (fault) {
        if (fault.status === undefined || fault.isUnsure) throw fault;
        answers.push({ accepted: false, detail: fault.message });
      }
    }
    const accepted = answers.filter((answer) => answer.accepted).length;
    return { accepted, refused: answers.length - accepted, left: 0, jobs: answers };
  };
  return { line: (values) => commands.map((command) => command.line(values)).join("\n"), send };
}

function eventCommand(job) {
  return {
    line: ({ key, event }) =>
      line(["event", "send", key || "KEY"], { "--job": job.id, "--data": event }),
    send: ({ key, event }, id) => change("POST", "/v1/events",
      { id, key, job: job.id, data: event ? verbatim(event) : null }),
  };
}

export function stepCommand(verb, job, step) {
  if (verb === "event") return eventCommand(job);
  const path = `/v1/jobs/${job.id}:${verb}`;
  if (verb === "rerun") {
    return {
      line: (values) => line(["job", verb, job.id], { "--from": step.id, ...flagsOf(values) }),
      send: (values, id) => change("POST", path, bodyOf({ ...values, from: step.id }, id)),
    };
  }
  return { line: (values) => line(["job", verb, job.id, step.id], flagsOf(values)),
    send: (values, id) => change("POST", path, bodyOf({ ...values, step: step.id }, id)) };
}

/** `filter` as the address of the list has it. */
export function manyCommand(verb, filter) {
  if (verb === "rerun_failed") {
    const state = statesFor(verb)
      .filter((each) => !filter.state?.length || filter.state.includes(each));
    return resuming(manyCommand("rerun", { ...filter, state, successful_undo: "false" }));
  }
  const flag = (text) => (isGiven(text) ? text === "true" : undefined);
  const body = { verb, filter: {} };
  const own = { ...filter, attention: flag(filter.attention), child: flag(filter.child),
    body: flag(filter.body), successful_undo: flag(filter.successful_undo),
    retrying: flag(filter.retrying),
    has_rerun: verb === "rerun" ? null : flag(filter.has_rerun) }; // A rerun has its own check.
  for (const [name, value] of Object.entries(own)) {
    if (value !== undefined && value !== null && value.length !== 0) body.filter[name] = value;
  }
  // As in stepctl, which also needs at least one filter flag.
  const shownStates = Object.keys(body.filter).length > 0 ? filter.state : statesFor(verb);
  body.filter.state ??= statesFor(verb);
  return {
    count: (id, values = {}) => change("POST", "/v1/jobs:act", { ...body, ...bodyOf(values, id) }),
    line: (values) => line(["job", verb], { "--state": shownStates, "--name": filter.name,
      "--prefix": filter.prefix, "--key": filter.key, "--attention": own.attention,
      "--no-children": own.child === false,
      "--tag": filter.tag, "--workflow": filter.workflow, "--step": filter.step,
      "--error": filter.error, "--since": filter.since, "--until": filter.until,
      "--notice": filter.notice, "--retrying": own.retrying,
      "--unsettled-at": filter.unsettled_at, "--no-bodies": own.body === false,
      "--no-successful-undos": own.successful_undo === false,
      "--not-rerun": own.has_rerun === false,
      "--even-if-rerun": values.even_if_rerun, ...flagsOf(values) }),
    send: (values, id, expect) =>
      change("POST", "/v1/jobs:act", { ...body, ...bodyOf(values, id), expect }),
  };
}

export function letterCommand(verb, letter) {
  const path = `/v1/dead-letters/${letter.number}`;
  const owner = letter.tenant ?? tenant();
  return {
    line: (values) => line(["message", verb, letter.number], flagsOf(values), owner),
    send: (values, id) => (verb === "discard"
      ? change("DELETE", address(path, { actor: ACTOR, reason: values.reason }), undefined, owner)
      : change("POST", `${path}:replay`, bodyOf(values, id), owner)),
  };
}

/** `filter` as the address of the list of dead letters has it. */
export function allLettersCommand(verb,
  { subscriber, type, correlation, early, error, since, until }) {
  const isEarly = early === "true";
  const given = Object.entries({ subscriber, type, correlation, error, since, until })
    .filter(([, each]) => each);
  const filter = { ...Object.fromEntries(given), early: isEarly };
  const post = (body) => change("POST", `/v1/dead-letters:${verb}`, { ...filter, ...body });
  return {
    count: (id) => post(bodyOf({}, id)),
    line: (values, expect) => line(["message", `${verb}-all`], { "--subscriber": subscriber,
      "--type": type, "--correlation": correlation, "--early": isEarly, "--no-early": !isEarly,
      "--error": error, "--since": since, "--until": until,
      "--even-if-cancelled": values.even_if_cancelled, "--expect": expect, ...flagsOf(values) }),
    send: (values, id, expect) => post(bodyOf({ ...values, expect }, id)),
  };
}

/** Replays ticked letters. Like a bulk replay, it skips the cancelled ones unless asked. */
export function replayEachCommand(letters) {
  const commandFor = (some) => eachCommand(some.map((each) => letterCommand("replay", each)));
  const usual = letters.filter(({ error }) => error?.code !== "cancelled");
  const skipped = letters.length - usual.length;
  const [all, some] = [commandFor(letters), commandFor(usual)];
  return {
    skipped,
    line: (values) => (values.even_if_cancelled ? all : some).line(values),
    send: async ({ even_if_cancelled: isForAll, ...values }, id) =>
      (isForAll ? all.send(values, id) : { ...await some.send(values, id), skipped }),
  };
}

/** A verb of a queue, a limit or a schedule. Only `run` needs an id to be repeatable. */
export function definitionCommand(kind, verb, name, key = "") {
  const path = `/v1/${kind}s/${encodeURIComponent(name)}`;
  const fieldsOf = ({ from, to, force, even_if_busy: evenIfBusy, reason }) =>
    ({ from: instantOf(from), to: instantOf(to), force: force ?? evenIfBusy, key, reason });
  const typed = ["limit", "host", "worker", "plugin"].includes(kind) ? hostLine : line;
  return {
    line: (values) => typed([kind, verb, name], Object.fromEntries(
      Object.entries(fieldsOf(values)).map(([field, value]) => [`--${field}`, value]))),
    send: (values, id) => (verb === "delete"
      ? change("DELETE", address(path, { actor: ACTOR, force: values.even_if_busy || undefined }))
      : change("POST", `${path}:${verb}`,
        bodyOf(fieldsOf(values), verb === "run" ? id : undefined))),
  };
}
