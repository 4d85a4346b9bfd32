// embed.html#scenario=split-brain&autoplay shows one figure and posts its preferred height to the parent window.

// The fragment is untrusted, so options that load or link to a URL are ignored.
const IGNORED_OPTIONS = ["src", "poster", "page"];

function show() {
  const figure = document.createElement("quorum-scope");
  const { observedAttributes } = /** @type {Function & { observedAttributes: string[] }} */ (figure.constructor);
  const known = observedAttributes.filter((name) => !IGNORED_OPTIONS.includes(name));
  for (const [name, value] of new URLSearchParams(location.hash.slice(1))) {
    if (known.includes(name)) figure.setAttribute(name, value);
  }
  document.querySelector("main").replaceChildren(figure);
  // An iframe that is hidden or off screen may have no layout yet.
  const observer = new ResizeObserver(() => {
    if (!figure.offsetHeight) return;
    observer.disconnect();
    parent.postMessage({ type: "quorum-scope:height", height: figure.offsetHeight }, "*");
    figure.className = "fills";
  });
  observer.observe(figure);
}

addEventListener("hashchange", show);
show();
