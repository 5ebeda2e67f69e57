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
 * Warns of options after a definition, which have no effect. Programs of 1.3 may pass them.
 * @param {string} type
 * @param {unknown} options
 */
function warnOfStrayOptions(type, options) {
  if (options?.constructor !== Object) return;
  const names = Object.keys(options).join(", ");
  if (names === "") return;
  process.emitWarning(`the options after the definition of ${type} are ignored: write one object, `
    + `as in { execute, ${names} }`, { type: "StepdWarning", code: "stray_options" });
}

/** @param {unknown} defaults The option is accepted, and has no effect. */
function checkDefaults(defaults) {
  if (defaults === "1.4" || defaults == null) return;
  throw new TypeError(`defaults is ${JSON.stringify(defaults)}, but has no effect: remove it`);
}

module.exports = { checkOptions, checkDefaults, warnOfStrayOptions };
