// The site's search. It runs in a web worker, before the theme's script, which supplies `lunr`.
//
// The theme's own search has no stemming, and lets any word in a heading outrank all text, so the
// generated references won most searches. This one ranks by stems, by the share of the query that
// a section contains, and by the weight that tools/docs has given to its page.
"use strict";

// These are the types of the theme's messages.
const [SETUP, READY, QUERY, RESULT] = [0, 1, 2, 3];
const TITLE_BOOST = 3;
const PREFIX_BOOST = 0.3;
const PHRASE_BOOST = 1.5;
const WHOLE_PAGE_SHARE = 0.7;
const PAGES_MAX = 40;
const TEASER_LENGTH = 400;

/** @typedef {{ location: string, title: string, text: string, weight: number }} Entry */
/** @typedef {{ location: string, score: number }} Hit */
/** @typedef {{ ref: string, score: number }} Match */

/** @returns {any} */
const lunr = () => Reflect.get(globalThis, "lunr");

/** @type {{ query(build: (query: { term(text: string): void }) => void): Match[] }} */
let index;
/** Maps a location, which is a page or one of its sections, to its entry and that entry's stems. */
const entries = new Map();
const knownStems = new Map();

/** @type {(text: string) => string[]} */
const wordsOf = (text) => text.toLowerCase().match(/c\+\+|[\p{L}\p{N}_]+/gu) ?? [];
/**
 * The text of a whole page begins with its heading, which ends with a pilcrow.
 * @param {string} text
 */
const teaserOf = (text) => (text.split("¶")[1] ?? text).slice(0, TEASER_LENGTH);
/** @param {string} location */
const pageOf = (location) => location.split("#")[0];

/** @param {string} word */
const tokenOf = (word) => new (lunr().Token)(word);

/** @type {(word: string) => string} */
function stemOf(word) {
  if (!knownStems.has(word)) knownStems.set(word, lunr().stemmer(tokenOf(word)).toString());
  return knownStems.get(word);
}

/** @param {Entry[]} docs */
function setUp(docs) {
  const builder = new (lunr().Builder)();
  builder.ref("location");
  builder.field("title", { boost: TITLE_BOOST });
  builder.field("text");
  for (const entry of docs) {
    const [title, text] = [entry.title, entry.text].map((part) => wordsOf(part).map(stemOf));
    builder.add({ location: entry.location, title, text });
    entries.set(entry.location, { ...entry, stems: ` ${title.join(" ")} ${text.join(" ")} ` });
  }
  index = builder.build();
}

/**
 * Leaves out words such as "how" and "the", unless the query has no others.
 * @param {string} query
 */
function keywordsOf(query) {
  const words = [...new Set(wordsOf(query))];
  const keywords = words.filter((word) => lunr().stopWordFilter(tokenOf(word)));
  return keywords.length > 0 ? keywords : words;
}

/**
 * Maps each location that has the word to a score. The last word may be unfinished.
 * @param {string} word
 * @param {boolean} isLast
 */
function scoresOf(word, isLast) {
  const scores = new Map();
  /** @type {(matches: Match[], boost: number) => void} */
  const add = (matches, boost) =>
    matches.forEach(({ ref, score }) => scores.set(ref, score * boost));
  if (isLast) add(index.query((query) => query.term(`${word}*`)), PREFIX_BOOST);
  add(index.query((query) => query.term(stemOf(word))), 1);
  return scores;
}

/**
 * Returns the locations that have any of the words, the best first.
 * @param {string[]} words
 * @param {Map<string, number>[]} scores
 */
function rank(words, scores) {
  const phrases = words.slice(1).map((word, place) => ` ${stemOf(words[place])} ${stemOf(word)} `);
  /** @param {string} location */
  const scoreAt = (location) => {
    const { stems, weight } = entries.get(location);
    const found = scores.filter((each) => each.has(location));
    const sum = found.reduce((total, each) => total + (each.get(location) ?? 0), 0);
    const boost = PHRASE_BOOST ** phrases.filter((phrase) => stems.includes(phrase)).length;
    return sum * (found.length / words.length) * boost * weight;
  };
  // A section counts for more on a page whose subject it is.
  return [...new Set(scores.flatMap((each) => [...each.keys()]))]
    .map((location) => (
      { location, score: scoreAt(location) + WHOLE_PAGE_SHARE * scoreAt(pageOf(location)) }))
    .sort((one, other) => other.score - one.score);
}

/**
 * Returns the text as HTML in which the query's words are highlighted.
 * @param {string} text
 * @param {string[]} words
 */
function highlighted(text, words) {
  const stems = words.map(stemOf);
  return text.replaceAll("&", "&amp;").replaceAll("<", "&lt;").replace(/&\w+;|\w+/g, (word) =>
    (stems.includes(stemOf(word.toLowerCase())) ? `<mark data-md-highlight>${word}</mark>` : word));
}

/**
 * Returns what the theme expects: a list of hits for each page, which includes the page itself.
 * @param {string} query
 */
function search(query) {
  const words = keywordsOf(query);
  const scores = words.map((word, place) => scoresOf(word, place === words.length - 1));
  /** @type {Map<string, Hit[]>} */
  const pages = new Map();
  for (const hit of rank(words, scores)) {
    const page = pageOf(hit.location);
    pages.set(page, [...pages.get(page) ?? [], hit]);
  }
  /** @param {Hit} hit */
  const shown = ({ location, score }) => ({
    location,
    score,
    title: highlighted(entries.get(location).title, words),
    text: highlighted(teaserOf(entries.get(location).text), words),
    terms: Object.fromEntries(words.map((word, place) => [word, scores[place].has(location)])),
  });
  return [...pages].slice(0, PAGES_MAX).map(([page, hits]) => {
    if (!hits.some((hit) => hit.location === page)) hits.push({ location: page, score: 0 });
    return hits.map(shown);
  });
}

addEventListener("message", (event) => {
  event.stopImmediatePropagation();
  const { type, data } = event.data;
  if (type === SETUP) {
    setUp(data.docs);
    postMessage({ type: READY });
  } else if (type === QUERY) {
    postMessage({ type: RESULT, data: { items: search(data) } });
  }
});
