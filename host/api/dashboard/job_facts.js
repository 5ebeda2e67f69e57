// What a job is beside its steps: where it comes from, what came of it, and its journal.

import { address, ofTenant } from "./access.js";
import { definitionLink } from "./definitions.js";
import { make } from "./dom.js";
import { jsonText } from "./exact_json.js";
import { say, word } from "./language.js";
import { stateMark } from "./marks.js";
import { factList } from "./tables.js";
import { errorText, folded } from "./texts.js";
import { clock, distance, moment, span } from "./times.js";

const TEXT_MAX = 20_000; // characters of a value that are shown at once

function jobLink(id, text = id) {
  return make("a", { href: `/jobs/${id}`, class: "id" }, text);
}

function workflowLink(name) {
  return make("a", { href: address("/workflows", { name }) }, name);
}

/** A value as JSON, folded when there is much of it. Nothing where there is none. */
export function valueBlock(title, value, isOpen = false) {
  if (value === null || value === undefined) return null;
  const text = jsonText(value, 2);
  const cut = text.length > TEXT_MAX;
  return make("details", { class: "value", open: isOpen, "data-id": title },
    make("summary", {}, title),
    make("pre", {}, cut ? text.slice(0, TEXT_MAX) : text),
    cut && make("p", { class: "quiet" }, say("value.cut", { n: text.length })));
}

function kin(job) {
  const made = (each) => [word("kind", each.kind), " ", jobLink(each.job)];
  return [
    job.parent && ["parent", jobLink(job.parent.id),
      ` (${[job.body_of?.step, job.body_of?.racer ?? job.parent.key].filter(Boolean).join(": ")})`],
    job.body_of && job.body_of.outermost !== job.body_of.job &&
      ["outermost", jobLink(job.body_of.outermost)],
    job.origin && ["origin", made(job.origin)],
    job.derived.length > 0 && ["derived", job.derived.map((each) => make("div", {}, made(each)))],
    job.submitted && ["detached", job.submitted.map((each) =>
      make("div", {}, jobLink(each.id), " ", stateMark(each.state)))],
    job.undo && ["undo", jobLink(job.undo.job), " ", job.undo.state && stateMark(job.undo.state)],
  ];
}

/** Each leads to the list of the jobs that have it. */
function tagLinks(job) {
  return Object.entries(job.tags).map(([name, value]) => make("div", {},
    make("a", { href: ofTenant(job.tenant, "/jobs", { tag: `${name}=${value}` }) },
      `${name}=${value}`)));
}

export function factsList(job) {
  const took = job.settled_at && span(new Date(job.settled_at) - new Date(job.created_at));
  const facts = [
    ["id", make("code", { class: "id" }, job.id)],
    job.key !== null && ["key", make("code", {}, job.key)],
    ["tenant", job.tenant],
    job.workflow && ["workflow", workflowLink(`${job.workflow.name}@${job.workflow.version}`)],
    Object.keys(job.tags).length > 0 && ["tags", tagLinks(job)],
    job.imported_at && ["imported", moment(job.imported_at)],
    job.submitted_by !== null && ["by",
      job.submitted_by.startsWith("job:") ? jobLink(job.submitted_by.slice(4)) : job.submitted_by],
    ["submitted", moment(job.created_at), " · ", distance(job.created_at)],
    job.schedule && ["schedule", definitionLink("schedule", job.schedule.name), " · ",
      moment(job.schedule.scheduled_at)],
    job.run_at && ["run_at", moment(job.run_at), " · ", distance(job.run_at)],
    job.queue && ["queue", definitionLink("queue", job.queue)],
    job.settled_at && ["settled", moment(job.settled_at), " · ", say("job.took", { span: took })],
    job.deadline && ["deadline", moment(job.deadline), " · ", distance(job.deadline)],
    job.priority !== 0 && ["priority", String(job.priority)],
    job.past_pivot && ["pivot", say("job.past_pivot")],
    job.left.length > 0 && ["left", job.left.join(", ")],
    job.output_error && ["output_error", folded(errorText(job.output_error))],
    ...kin(job),
  ].filter(Boolean);
  return factList(facts.map(([key, ...text]) => [`job.${key}`, text]));
}

/** The members of an entry that have something to say, as they are. */
function detailsOf(entry) {
  const { type, step, ...rest } = entry;
  return Object.entries(rest).filter(([, value]) => value !== null && value !== "")
    .map(([name, value]) => {
      const text = typeof value === "string" ? value : jsonText(value);
      return [make("span", { class: "quiet" }, `${name} `),
        text.length > 300 ? `${text.slice(0, 300)}…` : text, "  "];
    });
}

/** Made only while it is open: it may be long. `more` reads on. */
export function journalTable(journal, isOpen, toggle, more) {
  const count = journal.rows.reduce((sum, row) => sum + row.entries.length, 0);
  const button = make("button", { class: "plain fold", "aria-expanded": String(isOpen),
    onclick: toggle }, say("job.journal", { n: count }));
  if (!isOpen) return make("section", { id: "journal" }, button);
  const lines = journal.rows.flatMap((row) => row.entries.map((entry, place) =>
    make("tr", { "data-id": `${row.row}.${place}` },
      make("td", { class: "when" }, make("time", { datetime: row.at, title: row.at },
        clock(new Date(row.at)))),
      make("td", {}, word("entry", entry.type)), make("td", {}, entry.step ?? ""),
      make("td", { class: "wide" }, detailsOf(entry)))));
  return make("section", { id: "journal" }, button,
    make("table", { class: "lines" }, make("tbody", {}, lines)),
    journal.next !== null && make("button", { onclick: more }, say("job.more_journal")));
}
