// Strings, icons and markup shared by all pages. The site build and the element import it, so it must not use the DOM.

/**
 * SVG paths on a 16 px grid. The playback icons are filled.
 *
 * @type {Record<string, string>}
 */
export const TRANSPORT_ICONS = {
  "previous-mark":
    "M14 3.5v9c0 .4-.4.6-.7.4L8 8.8v3.7c0 .4-.4.6-.7.4L1.9 8.5a.6.6 0 0 1 0-1L7.3 3.1c.3-.2.7 0 .7.4v3.7l5.3-4.1c.3-.2.7 0 .7.4Z",
  "step-back": "M13 3.2v9.6c0 .4-.4.6-.7.4L6 8.5a.6.6 0 0 1 0-1l6.3-4.7c.3-.2.7 0 .7.4ZM2.6 2.8h1.8v10.4H2.6z",
  play: "M4.5 2.6v10.8c0 .5.5.8.9.5l8-5.4a.6.6 0 0 0 0-1l-8-5.4a.6.6 0 0 0-.9.5Z",
  pause: "M4 2.5h2.8v11H4zM9.2 2.5H12v11H9.2z",
  "step-forward": "M3 3.2v9.6c0 .4.4.6.7.4L10 8.5a.6.6 0 0 0 0-1L3.7 2.8c-.3-.2-.7 0-.7.4ZM11.6 2.8h1.8v10.4h-1.8z",
  "next-mark":
    "M2 3.5v9c0 .4.4.6.7.4L8 8.8v3.7c0 .4.4.6.7.4l5.4-4.4a.6.6 0 0 0 0-1L8.7 3.1c-.3-.2-.7 0-.7.4v3.7L2.7 3.1c-.3-.2-.7 0-.7.4Z",
};

/** The playback buttons in display order, as command: label. */
export const TRANSPORT = {
  "previous-mark": "To the previous mark",
  "step-back": "One event back",
  play: "Play",
  "step-forward": "One event forward",
  "next-mark": "To the next mark",
};

/** @type {Record<string, string>} */
const ICONS = {
  link: "M6.6 9.4 9.4 6.6M7.2 4.6 8.8 3a3 3 0 0 1 4.2 4.2l-1.6 1.6M8.8 11.4 7.2 13A3 3 0 0 1 3 8.8l1.6-1.6",
  lecture: "M1.5 2.5h13M2.5 2.5v8h11v-8M8 10.5V13M5 14.5 8 12l3 2.5",
  sun: "M8 5a3 3 0 1 0 0 6 3 3 0 0 0 0-6ZM8 1v1.8M8 13.2V15M1 8h1.8M13.2 8H15M3 3l1.3 1.3M11.7 11.7 13 13M13 3l-1.3 1.3M4.3 11.7 3 13",
  moon: "M13.5 9.8A6 6 0 0 1 6.2 2.5a6 6 0 1 0 7.3 7.3Z",
  close: "m4 4 8 8M12 4l-8 8",
};

/** @param {string} name A key of `ICONS` or `TRANSPORT_ICONS`. */
export const icon = (name) =>
  `<svg class="icon${name in ICONS ? "" : " solid"}" data-icon="${name}" viewBox="0 0 16 16" aria-hidden="true"><path d="${ICONS[name] ?? TRANSPORT_ICONS[name]}"/></svg>`;

/**
 * @typedef {object} Page
 * @property {string} title
 * @property {string} path
 * @property {string} [about] The help dialog's intro.
 * @property {[title: string, path: string]} [manual] A link to the docs.
 * @property {true} [inMenu] Puts the page under "More".
 */

/**
 * The pages in the header.
 *
 * @type {Record<string, Page>}
 */
export const PAGES = {
  learn: {
    title: "Learn",
    path: "#learn",
    about: "A lesson asks what will happen. Make a prediction, then watch the real protocol run.",
    manual: ["Teaching", "docs/how-to/teaching.html"],
  },
  challenges: {
    title: "Challenges",
    path: "#challenges",
  },
  laboratory: {
    title: "Laboratory",
    path: "#laboratory",
    about: "All views show the same instant of a recorded run. Move the cursor to change that instant.",
    manual: ["Reading the picture", "docs/reference/picture.html"],
  },
  live: {
    title: "Live",
    path: "#live",
    about: "This page records a running cluster. You can rewind while the recording continues.",
    manual: ["Reading the picture", "docs/reference/picture.html"],
  },
  analysis: {
    title: "Your logs",
    path: "analysis.html",
    inMenu: true,
    about:
      "This page analyses a cluster's logs. Each mark is a leader change. Drag the lanes to pan; scroll or pinch to zoom.",
    manual: ["How to collect and read logs", "docs/how-to/logs.html"],
  },
  map: {
    title: "Map",
    path: "map.html",
    inMenu: true,
    about:
      "The map simulates a federation. Each event is a log entry. Triangles mark actions, and dots mark decisions.",
    manual: ["How to read the map", "docs/reference/map.html"],
  },
  docs: {
    title: "Docs",
    path: "docs/",
    about: "The figures run the real protocols. In a figure, Space plays and the arrow keys jump between marks.",
  },
};

/**
 * Renders the header.
 *
 * @param {string} root The laboratory's URL with a trailing slash.
 * @param {string} [current] A key of `PAGES`.
 */
export function header(root, current) {
  /** @param {[string, Page]} entry */
  const link = ([page, { title, path }]) =>
    `<a href="${root}${path}" data-page="${page}"${page === current ? ' aria-current="page"' : ""}>${title}</a>`;
  /** @param {boolean} inMenu */
  const links = (inMenu) =>
    Object.entries(PAGES)
      .filter(([, page]) => "inMenu" in page === inMenu)
      .map(link)
      .join("");
  /** @type {(command: string, label: string, content: string, id?: string) => string} */
  const button = (command, label, content, id = command) =>
    `<button data-command="${command}" data-testid="${id}" aria-label="${label}">${content}</button>`;
  return `<header>
    <a class="brand" href="${root}" aria-label="Quorumscope">
      <svg viewBox="0 0 20 20" aria-hidden="true"><path d="M10 1.8A8.2 8.2 0 1 1 3.37 14.82"/><path class="rest" d="M2.21 12.54A8.2 8.2 0 0 1 7.47 2.2"/><circle cx="10" cy="10" r="2.7"/></svg>
      <span>Quorumscope</span>
    </a>
    <nav class="places" aria-label="Quorumscope">${links(false)}<details><summary>More</summary><div>${links(true)}</div></details></nav>
    <div class="ends">
      ${button("share", "Share", `${icon("link")}<span>Share</span>`)}
      ${button("lecture", "Lecture mode", icon("lecture"))}
      ${button("theme", "Switch the theme", icon("sun") + icon("moon"))}
      ${button("help", "Keys and help", "?", "open-help")}
    </div>
  </header>`;
}

/**
 * The share dialog's actions, by command.
 *
 * @type {Record<string, [label: string, description: string]>}
 */
export const SHARE_ACTIONS = {
  "save-trace": ["Save as a trace file", "All records of this run."],
  embed: ["Embed or export", "Code for your own page. A run also exports as an image or a video."],
  "save-scenario": ["Save the scenario", "A TOML file with your actions."],
  "save-report": ["Save the report", "Markdown, for a ticket."],
  "save-analysis": ["Save the analysis", "A JSON file that this page can reopen."],
};

/**
 * The share dialog's intro text for each kind of link.
 *
 * @type {Record<string, string>}
 */
export const SHARE_INTROS = {
  run: "The link contains the whole run. Nothing is stored on a server.",
  lesson: "The link opens this page of the lesson. A custom lesson is included in the link.",
  page: "The link opens this page.",
  none: "This run comes from a live cluster or a file, so it has no scenario to put in a link. Save the trace and share that file.",
  private:
    "Your logs stay in this browser, so no link can open them. Saved files contain member names, file names and log lines. Review them before sharing.",
};

export const STRINGS = {
  pause: "Pause",
  speed: "Speed",
  close: "Close",
  help: "Keys and help",
  share: "Share",
  note: "A note to show with the link (optional)",
  noteExample: "n1 has just crashed. What happens next?",
  inLecture: "Open in lecture mode",
  copy: "Copy link",
  copied: "Link copied.",
  notCopied: "Could not copy the link. Copy it from the address bar.",
};

/** Maximum note length, as in `lab/sim/src/scenario/share.rs`. */
export const MAX_NOTE = 280;
