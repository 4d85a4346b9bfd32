// embed.html#scenario=split-brain&autoplay shows one element. It posts its preferred height and the reader's results to
// the parent window, whatever its origin: the parent has chosen the content, so they reveal nothing else.

// The fragment is untrusted, so options that load or link to a URL are ignored.
const IGNORED_OPTIONS = ["src", "poster", "page"];
const EXERCISES = ["lesson", "challenge"];

function show() {
  const figure = document.createElement("quorum-scope");
  const { observedAttributes } = /** @type {Function & { observedAttributes: string[] }} */ (figure.constructor);
  for (const [name, value] of new URLSearchParams(location.hash.slice(1))) {
    if (EXERCISES.includes(name)) {
      // `scenario` takes the same names and texts, but never a URL.
      figure.setAttribute(name, "");
      if (value) figure.setAttribute("scenario", value);
    } else if (!observedAttributes.includes(name)) {
      figure.setAttribute("data-unknown", name);
    } else if (!IGNORED_OPTIONS.includes(name)) {
      figure.setAttribute(name, value);
    }
  }
  /** @type {HTMLElement} */ (document.querySelector("main")).replaceChildren(figure);
  // An iframe that is hidden or off screen may have no layout yet.
  const observer = new ResizeObserver(() => {
    if (!figure.offsetHeight) return;
    observer.disconnect();
    parent.postMessage({ type: "quorum-scope:height", height: figure.offsetHeight }, "*");
    figure.className = "fills";
  });
  observer.observe(figure);
}

/** @param {WindowEventMap["qs-answer" | "qs-solved"]} event */
function forward(event) {
  parent.postMessage({ type: event.type.replace("qs-", "quorum-scope:"), ...event.detail }, "*");
}

addEventListener("qs-answer", forward);
addEventListener("qs-solved", forward);
addEventListener("hashchange", show);
show();
