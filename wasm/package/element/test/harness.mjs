// Browser, static server and axe-core helpers for tests and benchmarks. The dependencies are in xtask/package.json.

import { existsSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { createServer } from "node:http";
import { createRequire } from "node:module";
import { delimiter, extname, join } from "node:path";
import { fileURLToPath } from "node:url";

export const ROOT = fileURLToPath(new URL("../../../../", import.meta.url));
export const DIST = process.env.QUORUMSCOPE_PAGE ?? join(ROOT, "dist");
export const tool = createRequire(join(ROOT, "xtask/"));

const BROWSERS = ["chromium-headless-shell", "chromium", "chromium-browser", "google-chrome"];
export const TYPES = {
  ".html": "text/html; charset=utf-8",
  ".js": "text/javascript",
  ".mjs": "text/javascript",
  ".css": "text/css",
  ".svg": "image/svg+xml",
  ".wasm": "application/wasm",
};

/** Selects `$CHROME`, a Chromium from PATH, or the installed Chrome. */
export function launchOptions() {
  const paths = BROWSERS.flatMap((name) => process.env.PATH.split(delimiter).map((folder) => join(folder, name)));
  const executablePath = process.env.CHROME ?? paths.find(existsSync);
  return {
    ...(executablePath ? { executablePath } : { channel: "chrome" }),
    chromiumSandbox: process.getuid?.() !== 0,
    args: ["--disable-gpu", "--disable-quic"],
  };
}

/** Starts a browser for a script. Tests get theirs from `tests/browser/fixtures.mjs`. */
export const launch = () => tool("@playwright/test").chromium.launch(launchOptions());

/** Serves a directory on loopback. `files` maps extra paths to their content; `headersOf` returns a path's headers. */
export async function serve(folder, headersOf = () => ({})) {
  const files = new Map([["/favicon.ico", ""]]);
  const server = createServer(async (request, response) => {
    const path = new URL(request.url, "http://localhost").pathname.replace(/\/$/, "/index.html");
    const body = files.get(path) ?? (await readFile(join(folder, path)).catch(() => null));
    const type = TYPES[extname(path)] ?? "application/octet-stream";
    response.writeHead(body === null ? 404 : 200, { "Content-Type": type, ...headersOf(path) }).end(body);
  });
  await new Promise((resolve) => server.listen(0, "127.0.0.1", resolve));
  const close = () => server.close().closeAllConnections();
  return { url: `http://127.0.0.1:${server.address().port}`, files, close };
}

/** Opens a recorded tab for a script. */
export async function newTab(browser, options) {
  const page = await browser.newPage(options);
  page.setDefaultTimeout(60_000);
  return record(page);
}

/** Collects console output and uncaught errors in `page.messages`, and requested paths in `page.fetched`. */
export function record(page) {
  Object.assign(page, { messages: [], fetched: [] });
  page.on("console", (message) => page.messages.push(message.text()));
  page.on("pageerror", (error) => page.messages.push(error.stack || error.message));
  page.on("request", (request) => page.fetched.push(new URL(request.url()).pathname));
  return page;
}

/** Simulates dragging local files or directories from a file manager onto a page. */
export async function drop(page, files) {
  // Chromium loses a drop if the element under the pointer is replaced during the drag, so provide one that stays.
  await page.evaluate(() => {
    const target = document.documentElement.appendChild(document.createElement("div"));
    Object.assign(target.style, { position: "fixed", inset: "0", zIndex: "1000" });
    target.addEventListener("drop", () => target.remove());
  });
  const devtools = await page.context().newCDPSession(page);
  for (const type of ["dragEnter", "dragOver", "drop"]) {
    await devtools.send("Input.dispatchDragEvent", {
      type,
      x: 200,
      y: 200,
      data: { items: [], files, dragOperationsMask: 1 },
    });
  }
}

/** Runs axe-core in the page. Transitions are off meanwhile, because a colour in transition has an arbitrary contrast. */
async function audit(options) {
  const sheet = new CSSStyleSheet();
  sheet.replaceSync("* { transition: none !important; }");
  const shadowRoots = [...document.querySelectorAll("*")].map((element) => element.shadowRoot).filter(Boolean);
  for (const root of [document, ...shadowRoots]) root.adoptedStyleSheets.push(sheet);
  try {
    return (await window.axe.run({ resultTypes: ["violations"], ...options })).violations;
  } finally {
    sheet.disabled = true;
  }
}

/**
 * Returns the accessibility violations that axe-core finds, one line per element. `impacts` selects severities, and
 * `options` go to `axe.run`.
 */
export async function axe(page, impacts, options = {}) {
  if (!(await page.evaluate(() => "axe" in window)))
    await page.evaluate(await readFile(tool.resolve("axe-core/axe.min.js"), "utf8"));
  const violations = await page.evaluate(audit, options);
  const selected = violations.filter(({ impact }) => !impacts || impacts.includes(impact));
  return selected.flatMap(({ id, nodes }) => nodes.map((node) => `${id}: ${node.html.slice(0, 160)}`));
}
