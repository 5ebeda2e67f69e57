"use strict";

/**
 * Throws for a misspelled option, which would otherwise have no effect.
 * @param {string} owner
 * @param {object | undefined} options
 * @param {string[]} known
 */
function checkOptions(owner, options, known) {
  const unknown = Object.keys(options ?? {}).find((name) => !known.includes(name));
  if (unknown === undefined) return;
  throw new TypeError(`${owner} has no option ${unknown}; use ${known.join(", ")}`);
}

module.exports = { checkOptions };
