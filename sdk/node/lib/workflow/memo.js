"use strict";
// What the package itself hands to a function is recorded as the turn's `memo`, because a deploy
// could otherwise change it unnoticed: the defaults of its arguments, and its random draws.

const { stringify } = require("../json.js");
const { changed } = require("./replay.js");

/** @typedef {{ uuid: number, random: number, results: number }} Draws */
/**
 * @typedef {{ draws?: Draws | null, defaults?: Record<string, unknown>,
 *   should_continue?: number, lost_waits?: number, gaps?: string[], set_aside?: string[],
 *   replies?: import("./replies.js").Record | null,
 *   [widened: `widened/${number}`]: true }} Recorded
 */
/** @typedef {"should_continue" | "lost_waits"} Flag It is true from a count of results on. */

class Memo {
  /** @type {Draws} The counts, and the number of results before the last draw. */
  #draws = { uuid: 0, random: 0, results: -1 };
  /** @type {Map<Flag, number> | undefined} The count of results at which this run has set each. */
  #flags;
  #gaps;
  /** @type {Recorded | undefined} The next answer records these fields. */
  added;

  /**
   * @param {Record<string, unknown>} defaults These include the recorded ones.
   * @param {string[]} [gaps] The other places at which the arguments and their schema differ.
   */
  constructor(defaults, gaps) {
    this.defaults = defaults;
    this.#gaps = gaps;
  }

  /**
   * Returns the number of the draw.
   * @param {"uuid" | "random"} method
   * @param {number} results
   */
  draw(method, results) {
    this.#draws.results = results;
    return this.#draws[method]++;
  }

  /**
   * @param {Flag} flag
   * @param {Recorded | undefined} recorded
   * @param {number} results
   * @param {boolean} sets The flag is true from now on, unless it was so earlier.
   */
  isSet(flag, recorded, results, sets) {
    if ((this.#flags?.get(flag) ?? recorded?.[flag] ?? Infinity) <= results) return true;
    if (sets) (this.#flags ??= new Map()).set(flag, results);
    return sets;
  }

  /**
   * Call this whenever a replay blocks. An added or removed draw would shift all later values.
   * @param {Recorded | undefined} recorded
   * @param {number} results
   */
  checkDraws(recorded, results) {
    if (recorded?.draws?.results !== results) return;
    for (const method of /** @type {const} */ (["uuid", "random"])) {
      if (recorded.draws[method] === this.#draws[method]) continue;
      throw changed(`the function calls flow.${method} ${this.#draws[method]} times, where the `
        + `history has ${recorded.draws[method]} calls`);
    }
  }

  /**
   * Returns the answer's field after a comma, or nothing if the record is up to date.
   * @param {Recorded | undefined} recorded
   * @param {Recorded["replies"]} replies
   */
  changes(recorded, replies) {
    let changes = this.added;
    this.added = undefined;
    const { results } = this.#draws;
    if (results !== (recorded?.draws?.results ?? -1) || (recorded?.draws
      && stringify(recorded.draws) !== stringify(this.#draws))) {
      changes = { draws: results < 0 ? null : this.#draws };
    }
    if (replies?.digest !== recorded?.replies?.digest) (changes ??= {}).replies = replies ?? null;
    this.#flags?.forEach((from, flag) => {
      if (from !== recorded?.[flag]) (changes ??= {})[flag] = from;
    });
    if (this.#gaps?.some((place) => !recorded?.gaps?.includes(place))) {
      (changes ??= {}).gaps = this.#gaps;
    }
    for (const place in this.defaults) {
      if (recorded?.defaults?.[place] === undefined) (changes ??= {}).defaults = this.defaults;
    }
    return changes ? `,"memo":${stringify(changes)}` : "";
  }
}

module.exports = { Memo };
