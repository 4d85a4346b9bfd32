// Plays a poster's film. The loader only starts its download, so that a page without a visible figure stays small.

import { Film } from "../../../web/static/shell/film.js";
import { make } from "./dom.js";

/** @import { FilmRequest } from "./types.js" */

/**
 * Plays the film over its poster. `signal` restores the poster.
 * @param {FilmRequest} request
 * @param {AbortSignal} signal
 */
export function playFilm({ picture, response, isVisible, stop }, signal) {
  const film = new Film(isVisible);
  const screen = make("span", { class: "qs-film" });
  const caption = make("span", { class: "qs-film" });
  /** @param {string} markup */
  const showPicture = (markup) => {
    screen.innerHTML = markup;
    picture.prepend(screen);
    picture.parentElement?.querySelector(".qs-caption")?.prepend(caption);
    return screen;
  };
  film.play(response, showPicture, (markup) => (caption.innerHTML = markup));
  if (stop.signal.aborted) film.stop();
  stop.signal.addEventListener("abort", () => film.stop());
  const restorePoster = () => {
    film.stop();
    film.elapsed = 0;
    resizes.disconnect();
    screen.remove();
    caption.remove();
  };
  // A rotated phone shows the poster's other picture, and the engine must begin there.
  const resizes = new ResizeObserver(() => picture.clientWidth === 0 && restorePoster());
  resizes.observe(picture);
  signal.addEventListener("abort", restorePoster);
  return film;
}
