// Plays a film: the first seconds of a run, drawn in advance and shown while the engine loads.
// web/figure/src/draw/film.rs writes its picture. A script moves it, because Chromium starts SMIL only after the page's
// `load` event, which one slow image delays.

import { requestLimitedFrame } from "./frames.js";

/** The time between two of a film's frames. `film.rs` has the same value. */
export const FILM_FRAME_MS = 100;

/**
 * @typedef {object} FilmFile
 * @property {string} picture An SVG document with a group for each sprite.
 * @property {[number, string][]} captions The frame in which each caption appears, and its markup.
 * @property {number} frames The number of frames.
 * @property {number} [until] The time to which a figure must be simulated to repeat the film, in milliseconds.
 */

/** @param {string} text */
const numbers = (text) => text.split(" ").map(Number);

/** @param {SVGElement} element */
function readTrack(element) {
  const [first, end] = numbers(/** @type {string} */ (element.dataset.frames));
  const values = element.dataset.values?.split(";").map(numbers);
  return { element, first, end, attribute: element.dataset.motion, values, isShown: first === 0 };
}

export class Film {
  /** The playback time so far, in milliseconds. */
  elapsed = 0;
  /** Whether the reader has paused the film. */
  isPaused = false;
  /** @type {FilmFile | undefined} */
  file;
  /** Called when `isRunning` or `isPaused` may have changed. */
  onchange = () => {};
  /** @type {ReturnType<typeof readTrack>[]} */
  #tracks = [];
  /** @type {(markup: string) => void} */
  #showCaption = () => {};
  #caption = "";
  #isVisible;
  #isStopped = false;
  #isRequested = false;
  /** @type {number | undefined} */
  #lastFrame;

  /** @param {() => boolean} isVisible The film waits while this returns false. */
  constructor(isVisible = () => true) {
    this.#isVisible = isVisible;
  }

  /**
   * Plays the film once it has arrived, unless it has been stopped by then. If the download fails, the poster stays.
   * @param {Promise<Response | undefined>} download
   * @param {(markup: string) => Element} showPicture Returns an element that contains the picture.
   * @param {(markup: string) => void} showCaption
   */
  async play(download, showPicture, showCaption) {
    const file = await download.then((response) => (response?.ok ? response.json() : undefined)).catch(() => undefined);
    if (!file || this.#isStopped) return;
    this.file = file;
    this.#showCaption = showCaption;
    this.#tracks = [...showPicture(file.picture).querySelectorAll("g")]
      .filter(({ dataset }) => dataset.frames)
      .map(readTrack);
    this.#draw();
    this.#request();
    this.onchange();
  }

  /** Whether the film has begun, and has neither ended nor been stopped. */
  get isRunning() {
    return !this.#isStopped && this.elapsed < this.#duration;
  }

  get #duration() {
    return ((this.file?.frames ?? 1) - 1) * FILM_FRAME_MS;
  }

  toggle() {
    this.isPaused = !this.isPaused;
    this.#request();
    this.onchange();
  }

  /** Freezes the film for good, so that an action applies to the moment that the reader has seen. */
  stop() {
    this.#isStopped = true;
    this.onchange();
  }

  #request() {
    if (this.#isRequested || !this.file) return;
    this.#isRequested = true;
    requestLimitedFrame(this.#onFrame);
  }

  /** @param {number} now */
  #onFrame = (now) => {
    const lastFrame = this.#lastFrame ?? now;
    this.#isRequested = false;
    this.#lastFrame = undefined;
    if (!this.isRunning || this.isPaused) return;
    if (!this.#isVisible()) return this.#request();
    // As in the engine, a slow frame skips nothing.
    this.elapsed = Math.min(this.elapsed + Math.min(now - lastFrame, FILM_FRAME_MS), this.#duration);
    this.#lastFrame = now;
    this.#draw();
    this.#request();
    if (!this.isRunning) this.onchange();
  };

  #draw() {
    const frame = Math.floor(this.elapsed / FILM_FRAME_MS);
    const share = this.elapsed / FILM_FRAME_MS - frame;
    for (const track of this.#tracks) {
      const { element, first, end, attribute, values } = track;
      const isShown = first <= frame && frame < end;
      if (isShown !== track.isShown) element.setAttribute("display", isShown ? "inline" : "none");
      track.isShown = isShown;
      if (!isShown || !attribute || !values) continue;
      const from = values[frame - first];
      const to = values[frame - first + 1] ?? from;
      const value = from.map((number, index) => (number + (to[index] - number) * share).toFixed(2)).join(" ");
      const text = attribute === "transform" ? `translate(${value})` : value;
      if (element.getAttribute(attribute) !== text) element.setAttribute(attribute, text);
    }
    const [, caption = ""] = this.file?.captions.findLast(([first]) => first <= frame) ?? [];
    if (caption !== this.#caption) this.#showCaption(caption);
    this.#caption = caption;
  }
}
