// What the calls of a job and its bodies stream: the text of the latest steps, as it comes.

import { make } from "./dom.js";
import { jsonText } from "./exact_json.js";
import { say, word } from "./language.js";

/** @typedef {{job: string, path: string, phase: string, attempt: number, data?: unknown}} Chunk */

const STREAMS_MAX = 20;
const STREAM_LENGTH_MAX = 100_000;
const STREAM_DRAW_MS = 100;

export class Streams {
  /** @type {Map<string, Chunk & {text: string}>} The latest call of each step. */
  #calls = new Map();
  #isDrawDue = false;

  /** @param {() => void} redraw */
  constructor(redraw) {
    this.redraw = redraw;
  }

  clear() {
    this.#calls.clear();
  }

  /**
   * Returns whether the event is one of a stream.
   * @param {string} type
   * @param {Chunk} event
   */
  hear(type, event) {
    if (!["chunk", "gap", "restart"].includes(type)) return false;
    const key = `${event.job} ${event.path} ${event.phase}`;
    let text = type === "restart" ? "" : this.#calls.get(key)?.text ?? "";
    if (type === "gap") text += say("stream.gap");
    if (type === "chunk") {
      text += typeof event.data === "string" ? event.data : `${jsonText(event.data)}\n`;
    }
    if (text.length > STREAM_LENGTH_MAX) text = say("stream.gap") + text.slice(-STREAM_LENGTH_MAX);
    this.#calls.set(key, { ...event, text });
    if (this.#calls.size > STREAMS_MAX) this.#calls.delete([...this.#calls.keys()][0]);
    if (!this.#isDrawDue) {
      this.#isDrawDue = true;
      setTimeout(() => {
        this.#isDrawDue = false;
        this.redraw();
      }, STREAM_DRAW_MS);
    }
    return true;
  }

  draw() {
    const rows = [...this.#calls.values()].map(({ path, phase, attempt, text }) => make("tr", {},
      make("td", { class: "name" }, path, phase !== "execute" && ` (${word("phase", phase)})`),
      make("td", { class: "quiet", title: say("logs.attempt") }, `#${attempt}`),
      make("td", { class: "words" }, text)));
    return rows.length > 0 && make("section", { id: "stream" }, make("h2", {}, say("stream.title")),
      make("table", { class: "lines" }, make("tbody", {}, rows)));
  }
}
