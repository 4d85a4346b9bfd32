// Starts a browser. Playwright drives Chromium. It cannot drive a distribution's own Firefox or WebKit, so those run
// under their WebDriver servers.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { launch, newTab } from "../../wasm/package/element/test/harness.mjs";

/** Timeout for polling. A single WebDriver request may take twice as long. */
const PATIENCE_MS = 60_000;
/** The JSON key of a WebDriver element reference. */
const ELEMENT = "element-6066-11e4-a52e-4f735466cecf";

/** Each engine's driver command and capabilities. WebKitGTK has no headless mode, so it runs under Xvfb. */
const WEBDRIVERS = {
  firefox: [["geckodriver"], { "moz:firefoxOptions": { args: ["-headless"] } }],
  webkit: [["xvfb-run", "--auto-servernum", "--server-args=-screen 0 1600x1100x24", "WebKitWebDriver"], {}],
};
/** WebDriver's codes for named keys. */
const KEYS = { End: "\uE010" };

export const ENGINES = [...Object.keys(WEBDRIVERS), "chromium"];

async function freePort() {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address();
  await once(server.close(), "close");
  return port;
}

/** Retries `attempt` until it returns a truthy value, and returns that value. Throws after `PATIENCE_MS`. */
async function patiently(what, attempt) {
  let last = "it is not so";
  for (const end = Date.now() + PATIENCE_MS; Date.now() < end; await sleep(100)) {
    const value = await attempt().catch((error) => {
      last = error.message;
    });
    if (value) return value;
  }
  throw new Error(`${what}: ${last}`);
}

/** Opens a browser window with the given engine. Call `close` to stop the browser and its driver. */
export const open = (engine) => (engine === "chromium" ? openChromium() : openWebDriver(engine));

/** Returns the same interface as `openWebDriver`. */
async function openChromium() {
  const browser = await launch();
  const page = await newTab(browser, { viewport: { width: 1440, height: 900 } });
  const run = (script, ...args) => page.evaluate(`(${script})(...${JSON.stringify(args)})`);
  return {
    version: browser.version(),
    run,
    until: (what, script, ...args) => patiently(what, () => run(script, ...args)),
    visit: (url) => page.goto("about:blank").then(() => page.goto(url)),
    reload: () => page.reload(),
    click: (selector) => page.locator(selector).first().click(),
    press: (key) => page.keyboard.press(key),
    screenshot: () => page.screenshot(),
    close: () => browser.close(),
  };
}

async function openWebDriver(engine) {
  const [[program, ...options], alwaysMatch] = WEBDRIVERS[engine];
  const port = await freePort();
  // Use a separate process group, so that one signal also stops Xvfb and the browser.
  const driver = spawn(program, [...options, `--port=${port}`], { stdio: "ignore", detached: true });
  await once(driver, "spawn").catch(() =>
    Promise.reject(new Error(`${program} is not installed; see CONTRIBUTING.md`)),
  );
  const stop = () => driver.exitCode === null && process.kill(-driver.pid);
  process.once("exit", stop);
  driver.unref();

  let base = `http://127.0.0.1:${port}`;
  async function ask(path, body, method = body ? "POST" : "GET") {
    const headers = { "Content-Type": "application/json" };
    const response = await fetch(base + path, {
      method,
      headers,
      body: JSON.stringify(body),
      signal: AbortSignal.timeout(2 * PATIENCE_MS),
    });
    const { value } = await response.json();
    if (!response.ok) throw new Error(`${value.error}: ${value.message}`);
    return value;
  }
  await patiently(`the driver of ${engine} starts`, () => ask("/status"));
  const { sessionId, capabilities } = await ask("/session", { capabilities: { alwaysMatch } });
  base += `/session/${sessionId}`;
  await ask("/window/rect", { width: 1440, height: 1000 });

  const run = (script, ...args) => ask("/execute/sync", { script: `return (${script})(...arguments)`, args });
  const act = (selector, action, body) =>
    patiently(`${action} ${selector}`, async () => {
      const element = await ask("/element", { using: "css selector", value: selector });
      await ask(`/element/${element[ELEMENT]}/${action}`, body);
      return true;
    });
  return {
    version: capabilities.browserVersion,
    /** Runs a function in the page. */
    run,
    /** Runs a function in the page until it returns a truthy value. */
    until: (what, script, ...args) => patiently(what, () => run(script, ...args)),
    /** Loads a URL with a full page load, even if only the fragment differs. */
    visit: (url) => ask("/url", { url: "about:blank" }).then(() => ask("/url", { url })),
    reload: () => ask("/refresh", {}),
    click: (selector) => act(selector, "click", {}),
    press: (key) =>
      ask("/actions", {
        actions: [
          { type: "key", id: "keys", actions: ["keyDown", "keyUp"].map((type) => ({ type, value: KEYS[key] ?? key })) },
        ],
      }),
    screenshot: async () => Buffer.from(await ask("/screenshot"), "base64"),
    async close() {
      await ask("", undefined, "DELETE").catch(() => {});
      process.off("exit", stop);
      stop();
    },
  };
}
