// What the page says, in the language of whoever reads it. Both languages have the same keys; the
// words of the daemon itself are English already.

import english from "./words_en.js";
import englishOfDaemon from "./words_en_daemon.js";
import chinese from "./words_zh.js";
import chineseOfDaemon from "./words_zh_daemon.js";
import chineseOfDoctor from "./words_zh_doctor.js";

const LANGUAGE = "stepd.language";
const languages = { en: { ...english, ...englishOfDaemon },
  zh: { ...chinese, ...chineseOfDaemon, ...chineseOfDoctor } };
const tags = { en: "en", zh: "zh-CN" };

function preferred() {
  const wanted = [localStorage.getItem(LANGUAGE), ...navigator.languages];
  return wanted.map((tag) => tag?.slice(0, 2)).find((tag) => tag in languages) ?? "en";
}

let chosen = preferred();
document.documentElement.lang = tags[chosen];

export function language() {
  return chosen;
}

/** Overrules what the browser asks for, here and in the next visit. */
export function speak(tag) {
  chosen = tag;
  localStorage.setItem(LANGUAGE, tag);
  document.documentElement.lang = tags[tag];
}

export function knows(key) {
  return key in languages[chosen];
}

/** The words of a key with its {values} put in; of a list, the first is for an `n` of 1. */
export function say(key, values = {}) {
  const entry = languages[chosen][key];
  if (entry === undefined) throw new Error(`${tags[chosen]} has no words for ${key}`);
  const text = Array.isArray(entry) ? entry[values.n === 1 ? 0 : 1] : entry;
  return text.replace(/\{(\w+)\}/g, (_, name) =>
    typeof values[name] === "number" ? number(values[name]) : values[name] ?? "");
}

/** A word of the daemon's; one that there is no other for stays as it is. */
export function word(group, name) {
  return knows(`${group}.${name}`) ? say(`${group}.${name}`) : String(name).replaceAll("_", " ");
}

/** As both languages write it. toLocaleString has tables to load before its first number. */
export function number(value) {
  return String(Number(value.toFixed(3))).replace(/\B(?=(\d{3})+\b)/g, ",");
}
