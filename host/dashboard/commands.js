// A verb as the daemon is asked for it, and as the same thing is typed. Each command is
// {line(values), send(values, id)}; under its id a request has its effect once.

import { address, change, tenant } from "./access.js";
import { verbatim } from "./exact_json.js";
import { statesFor } from "./verbs.js";

const ACTOR = "dashboard";

/** A word of a command line, in quotes where a shell would take it for more. */
function quoted(text) {
  return /^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
}

function isGiven(value) {
  return value !== undefined && value !== null && value !== "" && value !== false;
}

function line(words, flags = {}) {
  const scope = tenant() === "default" ? [] : ["--tenant", tenant()];
  const typed = [...scope, ...words].filter(isGiven).map((word) => quoted(String(word)));
  for (const [flag, value] of Object.entries(flags)) {
    for (const each of [value].flat().filter(isGiven)) {
      typed.push(each === true ? flag : `${flag} ${quoted(String(each))}`);
    }
  }
  return `stepctl ${typed.join(" ")}`;
}

/** What was left empty is not sent; `output` is JSON already. */
function bodyOf(values, id) {
  const body = { request_id: id, actor: ACTOR };
  for (const [name, value] of Object.entries(values)) {
    if (isGiven(value)) body[name] = name === "output" ? verbatim(value) : value;
  }
  return body;
}

function flagsOf({ reason, output, truth }) {
  return { "--reason": reason, "--output": output, "--none": truth === "none",
    "--undone": truth === "undone" };
}

export function jobCommand(verb, job) {
  const path = `/v1/jobs/${job.id}`;
  switch (verb) {
    case "delete":
      return { line: () => line(["job", "delete", job.id]),
        send: () => change("DELETE", address(path, { actor: ACTOR })) };
    case "check":
      return { line: () => line(["job", "check", job.id, "--wait", "5s"]),
        send: () => change("POST", `${path}:check`, { wait: "5s" }) };
    case "submit":
      return { line: (values) => line(["job", "committed", job.id], flagsOf(values)),
        send: (values, id) => change("POST", `${path}:submit`, bodyOf(values, id)) };
    case "priority":
      return {
        line: (values) => line(["job", "priority", job.id, values.priority], flagsOf(values)),
        send: (values, id) => change("POST", `${path}:priority`,
          bodyOf({ reason: values.reason, priority: Number(values.priority) }, id)),
      };
    default:
      return { line: (values) => line(["job", verb, job.id], flagsOf(values)),
        send: (values, id) => change("POST", `${path}:${verb}`, bodyOf(values, id)) };
  }
}

function eventCommand(job, step) {
  return {
    line: ({ event }) =>
      line(["event", "send", step.waits_for], { "--job": job.id, "--data": event }),
    send: ({ event }, id) => change("POST", "/v1/events",
      { id, key: step.waits_for, job: job.id, data: event ? verbatim(event) : null }),
  };
}

export function stepCommand(verb, job, step) {
  if (verb === "event") return eventCommand(job, step);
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
  const flag = (text) => (isGiven(text) ? text === "true" : undefined);
  const body = { verb, filter: {} };
  const own = { ...filter, attention: flag(filter.attention), child: flag(filter.child) };
  for (const [name, value] of Object.entries(own)) {
    if (value !== undefined && value !== null && value.length !== 0) body.filter[name] = value;
  }
  // As in stepctl, which also needs at least one filter flag.
  const shownStates = Object.keys(body.filter).length > 0 ? filter.state : statesFor(verb);
  body.filter.state ??= statesFor(verb);
  return {
    count: (id) => change("POST", "/v1/jobs:act", { ...body, request_id: id, actor: ACTOR }),
    line: ({ reason }) => line(["job", verb], { "--state": shownStates, "--name": filter.name,
      "--key": filter.key, "--attention": own.attention, "--no-children": own.child === false,
      "--tag": filter.tag, "--workflow": filter.workflow, "--step": filter.step,
      "--error": filter.error, "--since": filter.since, "--until": filter.until,
      "--reason": reason }),
    send: ({ reason }, id, expect) =>
      change("POST", "/v1/jobs:act", { ...body, ...bodyOf({ reason }, id), expect }),
  };
}

export function letterCommand(verb, letter) {
  const path = `/v1/dead-letters/${letter.number}`;
  if (verb === "discard") {
    return { line: () => line(["message", "discard", letter.number]),
      send: () => change("DELETE", address(path, { actor: ACTOR })) };
  }
  return { line: (values) => line(["message", "replay", letter.number], flagsOf(values)),
    send: (values, id) => change("POST", `${path}:replay`, bodyOf(values, id)) };
}

/** A time from a form, which is in the browser's zone, as RFC 3339. */
function instantOf(local) {
  const date = new Date(local);
  return Number.isNaN(date.getTime()) ? "" : date.toISOString().replace(".000Z", "Z");
}

/** A verb of a queue, a limit or a schedule. Only `run` needs an id to be repeatable. */
export function definitionCommand(kind, verb, name) {
  const path = `/v1/${kind}s/${encodeURIComponent(name)}`;
  const fieldsOf = ({ from, to, force, reason }) =>
    ({ from: instantOf(from), to: instantOf(to), force, reason });
  return {
    line: (values) => line([kind, verb, name], Object.fromEntries(
      Object.entries(fieldsOf(values)).map(([field, value]) => [`--${field}`, value]))),
    send: (values, id) => (verb === "delete" ? change("DELETE", address(path, { actor: ACTOR }))
      : change("POST", `${path}:${verb}`,
        bodyOf(fieldsOf(values), verb === "run" ? id : undefined))),
  };
}
