"use strict";
// stepd writes its own fields of a call first. The application's data follows, from `args` on.

const { parse } = require("../json.js");

const LONG_LINE = 1500;

/** @param {string} line */
function startOfData(line) {
  return Math.max(line.indexOf(',"args":'), 0);
}

/** @param {string} line */
function parseCall(line) {
  return parse(line, startOfData(line));
}

/**
 * Parses any message for the link, which only passes on the data of a call and a history.
 * @param {string} line
 */
function parseWithoutData(line) {
  if (line.length <= LONG_LINE) return JSON.parse(line);
  if (line.startsWith('{"type":"answer",')) {
    return JSON.parse(`${line.split(',"history":', 1)[0]}}`);
  }
  const end = line.startsWith('{"type":"call",') && startOfData(line);
  return JSON.parse(end && !line.includes(',"workflow":', end) ? `${line.slice(0, end)}}` : line);
}

module.exports = { parseCall, parseWithoutData };
