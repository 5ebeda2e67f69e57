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

/**
 * Returns the option `defaults`, which names the release that a program was written for.
 * @param {unknown} defaults
 * @returns {"1.4" | undefined}
 */
function knownDefaults(defaults) {
  if (defaults === "1.4" || defaults == null) return defaults ?? undefined;
  throw new TypeError(
    `defaults is ${JSON.stringify(defaults)}, which this package does not know: use "1.4"`);
}

module.exports = { checkOptions, knownDefaults };
