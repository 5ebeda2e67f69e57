// One job: why it is where it is, what can be done about it, its steps with their calls, the rest.

import { address, inTenant, read } from "./access.js";
import { make } from "./dom.js";
import { Children } from "./job_children.js";
import { factsList, journalTable, valueBlock } from "./job_facts.js";
import { Logs } from "./job_logs.js";
import { stepsTable } from "./job_steps.js";
import { happenings, readNeighbours, storyLinks } from "./job_story.js";
import { Streams } from "./job_stream.js";
import { joinTree, stepsWithBodies } from "./job_tree.js";
import { jobValueBlock } from "./job_values.js";
import { say } from "./language.js";
import { stateMark } from "./marks.js";
import { startedBy } from "./messages.js";
import { reasonsList } from "./reasons.js";
import { readReruns, resumeButton, resumeRefusal } from "./reruns.js";
import { TreeReader } from "./tree_reader.js";
import { askAboutJob, verbButton } from "./verb_dialog.js";
import { isSettled, JOB_VERBS, PREPARED_VERBS } from "./verbs.js";

const ROWS_AT_ONCE = 1000;
const STEPS_AT_ONCE = 200;
const FROM_NOW_ON = Number.MAX_SAFE_INTEGER;

/** The journal as far as it was asked for; each look reads only what has come since. */
class Journal {
  rows = [];
  next = null;

  constructor(path) {
    this.path = path;
  }

  async readOn() {
    const after = this.rows.at(-1)?.row ?? 0;
    const page = await read(address(`${this.path}/journal`,
      { after, limit: ROWS_AT_ONCE, summary: true }));
    const last = this.rows.at(-1)?.row ?? 0; // another look may have been faster
    this.rows.push(...page.rows.filter((row) => row.row > last));
    this.next = page.next;
  }
}

function verbs(job, page) {
  const offered = job.state === "prepared" ? { ...PREPARED_VERBS, ...JOB_VERBS } : JOB_VERBS;
  return make("div", { class: "verbs", id: "verbs" }, resumeButton(job, page),
    Object.entries(offered).filter(([, { applies }]) => applies(job)).map(([verb]) =>
      verbButton("verb", verb, null, () => askAboutJob(verb, job, page))));
}

/** The step that a person is most likely to have come for. */
function stepInNeed(job, why) {
  const inBody = why.reasons.find((reason) => reason.code === "parked" && reason.path);
  if (inBody) return inBody.path;
  const found = job.steps.find((step) => step.state === "parked") ??
    job.steps.find((step) => step.state === "abandoned");
  return found?.id ?? "";
}

/** Returns the key of what the state's word alone would hide. */
function asideOfState(job) {
  if (job.reasons.some(({ code }) => code === "cleaning_up")) return "job.cleaning_up";
  return job.undo?.state === "compensated" ? "job.undone" : job.settles_as && "job.in_finally";
}

function headAndSteps(job, { why, neighbours, rows, message }, state, page) {
  const joined = joinTree(job, rows, job.tree);
  const aside = asideOfState(job);
  return [make("section", { id: "job" }, make("h1", {}, job.name || job.id, " ",
    job.tags.instance && [make("span", {}, job.tags.instance), " "], stateMark(job.state),
    aside && make("small", { class: "quiet" }, " ", say(aside))),
  startedBy(message, job), reasonsList(why, job, joined.steps, page),
  happenings(job, rows, joined.steps), storyLinks(job, neighbours), verbs(job, page),
  resumeRefusal(job)), stepsTable(job, joined, state, page)];
}

export function job({ subject, query, redraw, look, go }) {
  const path = `/v1/jobs/${subject}`;
  const page = { look, go };
  const journal = new Journal(path);
  const trees = new TreeReader();
  let hasSettled = false;
  const state = { chosen: query.get("step"), shown: STEPS_AT_ONCE, progress: new Map(),
    opened: new Set(), isZoomed: null,
    toggle: (group) => {
      if (!state.opened.delete(group)) state.opened.add(group);
      redraw();
    },
    zoom: (isZoomed) => {
      state.isZoomed = isZoomed;
      redraw();
    },
    choose: (step) => {
      state.chosen = step;
      history.replaceState(null, "", inTenant(address(location.pathname, { step })));
      redraw();
      if (hasSettled) look(); // The daemon says whether a rerun can begin at this step.
    },
    turn: (loop, first) => {
      trees.turn(loop, first);
      look();
    },
    showMore: () => {
      state.shown += STEPS_AT_ONCE;
      redraw();
    } };
  const kin = new Children(path, look);
  const logs = new Logs(path, look);
  const streams = new Streams(redraw);
  let origin = null;
  let hasJournal = false;
  const toggleJournal = () => {
    hasJournal = !hasJournal;
    redraw();
  };
  const readOn = async () => {
    await journal.readOn();
    redraw();
  };
  return {
    title: (given) => given?.found.name || say("nav.jobs"),
    every: (given) => (given && isSettled(given.found) ? 0 : 5000),
    watch: () => {
      streams.clear(); // Each connection gets all chunks again.
      return address(`${path}:watch`, { after: FROM_NOW_ON, chunks: true, summary: true });
    },
    absorb: (type, told) => streams.hear(type, told),
    hear: (type, told) => type === "progress" && state.progress.set(told.path ?? told.step, told),
    load: async () => {
      const [found, why, start] = await Promise.all([
        read(address(path, { summary: true })), read(`${path}/why`),
        origin?.message ? origin : read(`${path}/message`),
        journal.next === null && journal.readOn()]);
      origin = start;
      state.chosen ??= stepInNeed(found, why);
      hasSettled = isSettled(found);
      const [reruns, logged, children, tree, neighbours] = await Promise.all([
        readReruns(found, state.chosen), logs.load(),
        found.children && kin.load(found),
        stepsWithBodies(found).length > 0 ? trees.read(found, state.chosen) : null,
        readNeighbours(found, why.reasons)]);
      state.pageSize = trees.pageSize;
      return { found: { ...found, reruns, reasons: why.reasons, undoable: why.undoable, tree }, why,
        logged, children, neighbours };
    },
    draw: ({ found, logged, children, ...given }) => [
      headAndSteps(found, { ...given, rows: journal.rows, message: origin.message }, state, page),
      journal.next !== null && make("p", { class: "verbs" }, say("job.calls_cut"),
        make("button", { onclick: readOn }, say("job.more_journal"))),
      streams.draw(), logs.draw(logged, found.id),
      children && kin.draw(children),
      make("div", { class: "columns", "data-id": "about" },
        make("section", {}, make("h2", {}, say("job.facts")), factsList(found)),
        make("section", { class: "values" },
          jobValueBlock(say("job.args"), found.args, found.id, "/args"),
          valueBlock(say("job.values"), found.values, true),
          jobValueBlock(say("job.output"), found.output, found.id, "/output"))),
      journalTable(journal, hasJournal, toggleJournal, readOn)],
  };
}
