// The Code tab of the debugger. It loads the files of code/ when it is first shown.
//
//   <handler-code protocol marks selected>
//     marks      one line for each rule of the step: its name, "passed", "failed", "waived" or "unreached", and its values
//     selected   the rule to scroll to; optional

/** @import * as Listing from "./code/listing.js" */

/** @param {string} name */
const url = (name) => new URL(`code/${name}`, import.meta.url).href;

/**
 * The pending and the successful downloads, by file name.
 *
 * @type {Map<string, Promise<unknown>>}
 */
const downloads = new Map();
let failures = 0;

/**
 * Calls `load` once for a file, and again after a failure. A retry needs a new URL, because browsers cache a failure.
 *
 * @param {string} name
 * @param {(address: string) => Promise<unknown>} load
 */
async function download(name, load) {
  if (!downloads.has(name)) downloads.set(name, load(`${url(name)}?${failures}`));
  try {
    return await downloads.get(name);
  } catch (error) {
    downloads.delete(name);
    failures += 1;
    throw error;
  }
}

/**
 * @param {string} address
 * @returns {Promise<unknown>}
 */
async function loadJson(address) {
  const response = await fetch(address);
  if (!response.ok) throw new Error(`status ${response.status}`);
  return response.json();
}

/**
 * @param {string} href
 * @returns {Promise<Event>}
 */
function loadStyle(href) {
  const link = Object.assign(document.createElement("link"), { rel: "stylesheet", href });
  return new Promise((resolve, reject) => {
    link.onload = resolve;
    link.onerror = (error) => {
      link.remove();
      reject(error);
    };
    document.head.append(link);
  });
}

class HandlerCode extends HTMLElement {
  static observedAttributes = ["protocol", "marks", "selected"];
  /** Counts the calls of `#render`, so that only the latest one draws. */
  #renders = 0;

  connectedCallback() {
    // The element scrolls, so the keyboard must reach it. With the class, the shell leaves it the paging keys.
    Object.assign(this, { tabIndex: 0, className: "scrolls", role: "region", ariaLabel: "Source code" });
    this.#load();
  }

  attributeChangedCallback() {
    if (this.isConnected) this.#render();
  }

  #load() {
    this.innerHTML = '<p class="quiet" role="status">Loading the code…</p>';
    this.#render();
  }

  async #render() {
    const render = ++this.#renders;
    const files = await Promise.allSettled([
      download("listing.js", (address) => import(address)),
      download(`${this.getAttribute("protocol")}.json`, loadJson),
      download("listing.css", loadStyle),
    ]);
    if (render !== this.#renders) return;
    const loaded = files.filter((file) => file.status === "fulfilled");
    if (loaded.length < files.length) return this.#showError();
    const [listing, code] = /** @type {[typeof Listing, Listing.Code, Event]} */ (loaded.map(({ value }) => value));
    listing.showStep(this, code, this.getAttribute("marks") ?? "", this.getAttribute("selected"));
  }

  #showError() {
    this.innerHTML =
      '<p role="alert">The code failed to load. Check your connection to the server.</p><button>Try again</button>';
    /** @type {HTMLElement} */ (this.querySelector("button")).onclick = () => {
      this.focus();
      this.#load();
    };
  }
}

customElements.define("handler-code", HandlerCode);
