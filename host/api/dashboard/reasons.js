// Why a job is where it is: the language's sentence for the reason's code if it has one, with what
// the step itself tells, and else the daemon's own sentence.

import { line } from "./commands.js";
import { definitionLink } from "./definitions.js";
import { make } from "./dom.js";
import { hostLink } from "./hosts.js";
import { ending } from "./job_story.js";
import { knows, say, word } from "./language.js";
import { errorText, folded, shortPath } from "./texts.js";
import { distance } from "./times.js";
import { askAboutEvent, verbButton } from "./verb_dialog.js";

/** Without the HTTP request that the daemon appends: the page has a button or a list for it. */
function withoutRequest({ message, next }) {
  if (next?.length !== 1) return message;
  const at = message.lastIndexOf(`${next[0].startsWith("GET") ? " (see: " : " ("}${next[0]}`);
  return at < 0 ? message : message.slice(0, at);
}

/** A link to the queue, limit, schedule, worker or job that the reason's next request is about. */
function gateLink({ next, code }) {
  if (next?.[0]?.endsWith(":bury"))
    return [" → ", make("a", { href: "/workers" }, say("nav.workers"))];
  const [, first] = / \/v1\/jobs\/([^/]+)\/why$/.exec(next?.[0]) ?? [];
  if (first && code === "waiting_for_predecessor") {
    return [" → ", make("a", { href: `/jobs/${first}` }, say("flow.open"))];
  }
  const [, kind, name] = / \/v1\/(queue|limit|schedule)s\/([^?:]+)/.exec(next?.[0]) ?? [];
  return kind && [" → ", definitionLink(kind, name)];
}

/** When a retrying step gives up, and the command that ends the wait of all such steps. */
function endOfRetries({ gives_up_at: end }) {
  return end && make("div", { class: "quiet" }, say("retries.end"), " ", distance(end), " · ",
    say("retries.now"), " ",
    make("code", { class: "typed" }, line(["job", "retry"], { "--retrying": true })));
}

function sentence(reason, job, step) {
  const awaitsOperations = step?.workflow_function && reason.code === "waiting_for_body";
  const races = step?.flow?.[step.condition?.branch ?? 0].body.race;
  const code = races && reason.code === "waiting_for_body" ? "waiting_for_winner" : reason.code;
  const isTooLarge = code === "parked" && step?.error?.code === "output_too_large" &&
    !reason.next?.some((request) => request.endsWith(":retry"));
  const own = isTooLarge ? "why.output_too_large" : `why.${code}`;
  const key = awaitsOperations ? "why.waiting_for_operations" : own;
  const awaitsLease = reason.until && ["running", "stopping"].includes(reason.code);
  if (!knows(key) || reason.child || awaitsLease || (step?.flow && reason.code === "running")) {
    return make("span", { lang: "en" }, folded(withoutRequest(reason)));
  }
  return folded(say(key, { type: step?.type, key: step?.waits_for, call: step?.calls,
    attempt: step?.attempts, phase: step && word("phase", step.phase),
    error: errorText(step?.error) || say("why.no_error"),
    state: word("state", job.settles_as ?? job.state),
    cause: word("park", step?.park_reason ?? "unknown"),
    condition: step?.condition?.if, reason: job.reason ? `（${job.reason}）` : "" }));
}

/**
 * A reason about an operation of one step becomes a reason of that step, under the operation's
 * label. The function's own wait for its operations then adds nothing.
 */
function byOperations(reasons, tree) {
  const bodies = (tree?.steps ?? []).flatMap((step) => step.bodies)
    .filter(({ label, run }) => label && run.job.steps.length === 1);
  const told = reasons.map((reason) => {
    const body = bodies.find(({ run }) => run.job.id === reason.child);
    const [, message] = reason.message.split(`(job ${reason.child}): `);
    return body && message ? { ...reason, message, child: undefined, label: body.label,
      operation: body.run.job.steps[0], owner: body.run.job } : reason;
  });
  return told.filter(({ code, step, child }) => code !== "waiting_for_body" || child ||
    !told.some((other) => other.label && other.step === step));
}

/** Each with the step that it is about and the time it holds until. */
export function reasonsList(why, job, steps, page) {
  const reasons = byOperations(why.reasons, job.tree);
  return make("ul", { class: "why", id: "why" }, reasons.map((reason) => {
    const end = reason.code === "settled" && ending(job, steps);
    if (end) return make("li", {}, end);
    const step = reason.operation ?? job.steps.find((each) => each.id === reason.step);
    const isWait = step?.type.startsWith("wait.") || step?.type === "stepd.events";
    const wantsEvent = reason.code === "waiting_for_event" && step?.waits_for;
    const send = wantsEvent && [" ",
      verbButton("step_verb", "event", null, () => askAboutEvent(reason.owner ?? job, step, page))];
    if (reason.label && isWait && step.state === "suspended") {
      return make("li", {}, say("why.operation_waits"), " ", make("b", {}, reason.label),
        reason.until && [" (", distance(reason.until), ")"], send);
    }
    return make("li", {}, reason.step &&
      make("b", { title: reason.path }, reason.label ?? shortPath(reason.path ?? reason.step), " "),
      sentence(reason, job, step), reason.until && [" (", distance(reason.until), ")"],
      gateLink(reason), endOfRetries(reason),
      reason.code === "parked" && !reason.child && step?.error &&
        make("div", { class: "error" }, folded(errorText(step.error))),
      reason.child && [" ", make("a", { href: `/jobs/${reason.child}` }, say("flow.open"))],
      send);
  }), why.part_of && make("li", { id: "part-of" }, say("job.part_of"), " ",
    make("a", { href: `/jobs/${why.part_of}` }, say("flow.open"))),
  why.holder && make("li", { id: "holder", class: "quiet" }, say("hosts.holder"), " ",
    hostLink(why.holder)));
}
