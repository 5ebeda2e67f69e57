"use strict";
// Refuses the options and arguments that would otherwise have no effect.

const { types } = require("node:util");

/** @param {unknown} value */
function shown(value) {
  if (typeof value !== "object" || value?.constructor !== Object) {
    return types.isDate(value) ? "a Date" : `a value of the type ${typeof value}`;
  }
  return `{ ${Object.keys(value).join(", ")} }`; // The values may be secrets.
}

/**
 * Throws for a misspelled option, and for options that are not an object.
 * @param {string} owner
 * @param {unknown} options
 * @param {string[]} known
 */
function checkOptions(owner, options, known) {
  if (options === undefined || options === null) return;
  if (typeof options !== "object" || types.isDate(options) || options instanceof Map) {
    throw new TypeError(`the options of ${owner} must be an object with some of `
      + `${known.join(", ")}, not ${shown(options)}`);
  }
  const unknown = Object.keys(options).find((name) => !known.includes(name));
  if (unknown === undefined) return;
  throw new TypeError(`${owner} has no option ${unknown}; use ${known.join(", ")}`);
}

/**
 * Throws for an argument after the last parameter.
 * @param {string} signature Such as "client.wait(id, options)".
 * @param {unknown[]} extra
 */
function refuseExtra(signature, extra) {
  const stray = extra.find((argument) => argument !== undefined);
  if (stray === undefined) return;
  const last = /(\w+)\)$/.exec(signature)?.[1] ?? "";
  const remedy = ["options", "job"].includes(last) ? `move it into ${last}` : "remove it";
  throw new TypeError(`${signature} takes no further argument, but got ${shown(stray)}: ${remedy}`);
}

/**
 * Makes the methods of a class refuse an argument after their last parameter.
 * @param {{ prototype: any }} Class
 * @param {string[]} signatures Such as "client.wait(id, options)".
 * @param {typeof refuseExtra} [refuse] Its `this` is the object whose method is called.
 */
function limitArguments({ prototype }, signatures, refuse = refuseExtra) {
  for (const signature of signatures) {
    const [, name, ...parameters] = signature.match(/\w+/g) ?? [];
    const [method, count] = [prototype[name], parameters.length];
    /** @type {(this: object, ...given: any[]) => unknown} */
    const limited = function (...given) {
      // As a callback of `map` or `forEach`, a method also gets an index and the collection.
      const isCallback = count === 1 && typeof given[2]?.forEach === "function";
      if (given.length > count && !isCallback) refuse.call(this, signature, given.slice(count));
      return method.apply(this, given);
    };
    prototype[name] = Object.defineProperty(limited, "name", { value: name });
  }
}

/** @param {unknown} defaults The option is accepted, and has no effect. */
function checkDefaults(defaults) {
  if (defaults === "1.4" || defaults == null) return;
  throw new TypeError(
    `defaults is ${JSON.stringify(defaults)}, but stepd has one behaviour: remove it`);
}

module.exports = { checkDefaults, checkOptions, limitArguments, refuseExtra };
