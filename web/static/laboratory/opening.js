// Plays a film of the first screen in the placeholder of index.html, until start.js has started the page.

import { Film } from "../shell/film.js";

export const film = new Film();

const still = document.getElementById("still");
/** @type {(HTMLElement & { root?: ShadowRoot }) | null | undefined} */
const picture = still?.querySelector("still-picture");
const root = picture?.root;

if (still && root && location.hash.length <= 1 && !matchMedia("(prefers-reduced-motion: reduce)").matches) {
  // Each still image has its film, and the window's shape has selected one.
  const number = [...root.querySelectorAll("svg")].findIndex((image) => image.getClientRects().length > 0) + 1;
  /** @param {string} markup */
  const showPicture = (markup) => {
    const screen = Object.assign(document.createElement("div"), { className: "film", innerHTML: markup });
    root.prepend(screen);
    return screen;
  };
  /** @param {string} markup */
  const showCaption = (markup) => {
    /** @type {HTMLElement} */ (still.querySelector(".film-caption")).innerHTML = markup;
  };
  addEventListener("hashchange", () => {
    // The page opens another run, which must not skip the film's time.
    film.stop();
    film.elapsed = 0;
  });
  if (number > 0) film.play(fetch(new URL(`../films/${number}.json`, import.meta.url)), showPicture, showCaption);
}
