// JSON whose numbers keep every digit. JSON.parse alone rounds 9007199254740993 and shortens 2.50.

/** Random, so that no string in a document is taken for a placeholder. */
const MARK = `#${crypto.getRandomValues(new Uint32Array(4)).join("-")}#`;
const PLACEHOLDER = new RegExp(`"${MARK}(\\d+)"`, "g");
const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;

/** JSON text that `jsonText` writes unchanged. */
class Verbatim {
  /** @param {string} text */
  constructor(text) {
    this.text = text;
  }

  toString() {
    return this.text;
  }
}

/**
 * For JSON that a user has typed. Throws a SyntaxError if it is not valid.
 * @param {string} text
 */
export function verbatim(text) {
  JSON.parse(text);
  return new Verbatim(text);
}

/**
 * As JSON.parse, but a number that JavaScript would write differently is kept as its text.
 * @param {string} text
 */
export function parseJson(text) {
  const marked = text.replace(STRING_OR_NUMBER, (token) =>
    (token.startsWith('"') || String(Number(token)) === token ? token : `"${MARK}${token}"`));
  if (marked.length === text.length) return JSON.parse(text);
  return JSON.parse(marked, (_, value) => (typeof value === "string" && value.startsWith(MARK)
    ? new Verbatim(value.slice(MARK.length)) : value));
}

/**
 * As JSON.stringify, for values from `parseJson` and `verbatim`.
 * @param {unknown} value
 */
export function jsonText(value, indent = 0) {
  /** @type {string[]} */
  const kept = [];
  /** @type {(key: string, each: unknown) => unknown} */
  const replace = (_, each) =>
    (each instanceof Verbatim ? `${MARK}${kept.push(each.text) - 1}` : each);
  return JSON.stringify(value, replace, indent).replace(PLACEHOLDER, (_, place) => kept[place]);
}
