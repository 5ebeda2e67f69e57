// Reads a job's tree: the newest operations of its functions, and what a resume has kept.

import { address, read } from "./access.js";

/** @typedef {import("./job_tree.js").Tree} Tree */

const ITERATIONS_AT_ONCE = 10;
const OPERATIONS_AT_ONCE = 200;
const FUNCTIONS_MAX = 30; // So many nested functions get a page without being asked for.
const RESUMES_MAX = 5; // Kept work is looked for in so many earlier jobs.

/** @param {number} started */
function lastPage(started) {
  return Math.max(started - OPERATIONS_AT_ONCE, 0);
}

/**
 * The daemon shows kept work only with the job that has run it, so this adds it from there.
 * @param {any} job @param {Tree} tree @param {Tree} earlier @returns {Tree}
 */
function withKeptWork(job, tree, earlier) {
  const steps = tree.steps.map((entry) => {
    const old = earlier.steps.find(({ path }) => path === entry.path);
    const below = entry.kept_below ?? 0;
    if (!old || below === 0) return entry;
    const kept = old.bodies.filter(({ iteration }) => Number(iteration) < below &&
      !entry.bodies.some((body) => body.iteration === iteration));
    const bodies = [...kept.map((body) => ({ ...body, kept: true })), ...entry.bodies]
      .sort((one, other) => Number(one.iteration) - Number(other.iteration));
    return { ...entry, bodies, next: old.next && old.next < below ? old.next : entry.next };
  });
  const isKept = (/** @type {string} */ path) =>
    job.steps.some((/** @type {any} */ step) => step.id === path && step.kept_from);
  const others = earlier.steps.map((old) => (isKept(old.path) ? { ...old, job: job.id } : old));
  return { ...tree, steps: [...others, ...steps] };
}

export class TreeReader {
  /** @type {Map<string, number>} A person has turned the loop at each path to this iteration. */
  #turned = new Map();

  /** @type {Map<string, number>} The last page of the function at each path begins here. */
  #newest = new Map();

  /** @type {Map<string, any>} An earlier job has settled, so each answer is read once. */
  #settled = new Map();

  /** @type {Set<string>} Each text has the id of a job and a path that its tree has shown. */
  #seen = new Set();

  pageSize = ITERATIONS_AT_ONCE;

  /** @param {string} loop @param {number} first */
  turn(loop, first) {
    for (const pages of [this.#turned, this.#newest]) {
      for (const inner of pages.keys()) {
        if (inner.startsWith(`${loop}[`)) pages.delete(inner);
      }
    }
    this.#turned.set(loop, first);
  }

  /**
   * A job refuses the page of a nested function that only an earlier or later job has run.
   * @param {string} id @param {string} chosen @param {(path: string) => Promise<any>} ask
   * @returns {Promise<Tree>}
   */
  async #readTree(id, chosen, ask) {
    const pages = [...new Map([...this.#newest, ...this.#turned])]
      .filter(([loop]) => !loop.includes("]") || this.#seen.has(`${id} ${loop}`));
    const tree = await ask(address(`/v1/jobs/${id}/tree`, { limit: this.pageSize, summary: true,
      from: pages.map(([loop, first]) => `${loop}[${first}]`),
      include: chosen.replaceAll("catch:", "") }));
    for (const { path } of tree?.steps ?? []) this.#seen.add(`${id} ${path}`);
    return tree;
  }

  /** The answer is null if it is refused, as for a removed job. @param {string} path */
  async #readSettled(path) {
    if (!this.#settled.has(path)) {
      this.#settled.set(path, await read(path).catch((fault) => {
        if (![400, 404].includes(fault.status)) throw fault;
        return null;
      }));
    }
    return this.#settled.get(path);
  }

  /** @param {any} job @param {Tree} tree @param {string} chosen @returns {Promise<Tree>} */
  async #addKeptWork(job, tree, chosen, depth = 1) {
    const keeps = tree.steps.some((entry) => entry.kept_below) ||
      job.steps.some((/** @type {any} */ step) => step.kept_from);
    if (job.origin?.kind !== "rerun" || !keeps || depth > RESUMES_MAX) return tree;
    const [origin, earlier] = await Promise.all([
      this.#readSettled(`/v1/jobs/${job.origin.job}?summary=true`),
      this.#readTree(job.origin.job, chosen, (path) => this.#readSettled(path))]);
    if (!origin || !earlier) return tree;
    return withKeptWork(job, tree, await this.#addKeptWork(origin, earlier, chosen, depth + 1));
  }

  /**
   * The daemon shows three operations of a nested function, unless the request names a page of it.
   * @param {any} job @param {string} chosen @returns {Promise<Tree>}
   */
  async read(job, chosen) {
    for (const { id, workflow_function: isFunction, iterations } of job.steps) {
      if (isFunction) this.pageSize = OPERATIONS_AT_ONCE;
      const first = isFunction ? lastPage(iterations?.started ?? 0) : 0;
      if (first > 0) this.#newest.set(id, first);
    }
    const tree = await this.#addKeptWork(job, await this.#readTree(job.id, chosen, read), chosen);
    const known = this.#newest.size;
    for (const { path, next, bodies, iterations } of tree.steps) {
      if (!bodies[0]?.operation || next === null || this.pageSize !== OPERATIONS_AT_ONCE) continue;
      if (this.#newest.has(path) || this.#newest.size < FUNCTIONS_MAX) {
        this.#newest.set(path, lastPage(iterations?.started ?? 0));
      }
    }
    return this.#newest.size > known ? this.read(job, chosen) : tree;
  }
}
