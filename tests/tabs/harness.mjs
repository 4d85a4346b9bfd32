// Starts processes and browsers for the browser-tab tests. All listen on loopback and are killed when their test ends.
//
// Playwright drives Chromium. It cannot drive a distribution's Firefox, so Puppeteer does that. Code that runs in both
// engines uses only the methods that the two libraries share.
//
// The browsers resolve `lan.test` to loopback. As with a LAN address, a page from that host is not a secure context.

import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { appendFileSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import WebSocket from "ws";
import { axe as audit, launchOptions } from "../../wasm/package/element/test/harness.mjs";
import { BINARY, DIST, ROOT, tool } from "../browser/fixtures.mjs";
import { freePort } from "../browser/ports.mjs";

const playwright = tool("@playwright/test");

export { BINARY, DIST, ROOT, freePort, sleep };
export const ENGINES = ["chromium", "firefox"];
export const PHONE = { width: 390, height: 844 };

/** Timeout for polling, browser startup and page operations. */
const PATIENCE_MS = 90_000;

const deadline = () => sleep(PATIENCE_MS, undefined, { ref: false });

/** Awaits `promise`. Throws after `PATIENCE_MS`. */
export const within = (what, promise) =>
  Promise.race([promise, deadline().then(() => Promise.reject(new Error(`${what}: timed out`)))]);

/** Retries `attempt` until it returns a truthy value, and returns it. Throws after `PATIENCE_MS`, also if it hangs. */
export async function until(what, attempt) {
  let last = "it is not so";
  const timedOut = deadline();
  for (const end = Date.now() + PATIENCE_MS; Date.now() < end; await sleep(50)) {
    const value = await Promise.race([Promise.resolve().then(attempt), timedOut]).catch((error) => {
      last = error.message;
    });
    if (value) return value;
  }
  throw new Error(`${what}: ${last}`);
}

export function installed(...names) {
  const dirs = [...process.env.PATH.split(delimiter), "/usr/sbin"];
  const found = names.flatMap((name) => dirs.map((dir) => join(dir, name))).find(existsSync);
  if (!found) throw new Error(`${names[0]} is not installed; ./test tabs installs it`);
  return found;
}

/** Returns `{ processGroup, exited, newPage, newContext }`. `newPage` uses the profile; a new context has its own storage, in memory. */
async function launchChromium(userDataDir, flags) {
  const options = launchOptions();
  const args = [...options.args, "--host-resolver-rules=MAP lan.test 127.0.0.1", "--no-proxy-server", ...flags];
  const profile = await playwright.chromium.launchPersistentContext(userDataDir, {
    ...options,
    args,
    timeout: PATIENCE_MS,
  });
  const devtools = await profile.browser().newBrowserCDPSession();
  const { processInfo } = await devtools.send("SystemInfo.getProcessInfo");
  const { id } = processInfo.find(({ type }) => type === "browser");
  return {
    // A distribution's wrapper script may lead the group.
    processGroup: Number(execFileSync("ps", ["-o", "pgid=", "-p", `${id}`], { encoding: "utf8" })),
    exited: new Promise((resolve) => profile.once("close", resolve)),
    newPage: () => profile.newPage(),
    newContext: () => profile.browser().newContext(),
  };
}

async function launchFirefox(userDataDir) {
  const { launch } = await import("puppeteer-core");
  const extraPrefsFirefox = { "network.dns.localDomains": "lan.test", "network.proxy.type": 0 };
  const browser = await launch({
    browser: "firefox",
    executablePath: installed("firefox-esr", "firefox"),
    userDataDir,
    extraPrefsFirefox,
    timeout: PATIENCE_MS,
  });
  const newPage = async () => {
    const page = await browser.newPage();
    return Object.assign(page, { setViewportSize: page.setViewport });
  };
  return { processGroup: browser.process().pid, exited: once(browser.process(), "exit"), newPage };
}

/** Whether a process of the group has not ended. A container may never reap its zombies, so they do not count. */
function hasRunningProcess(group) {
  const rows = execFileSync("ps", ["-A", "-o", "pgid=,stat="], { encoding: "utf8" }).trim().split("\n");
  return rows.map((row) => row.trim().split(/\s+/)).some(([id, state]) => Number(id) === group && state[0] !== "Z");
}

/** Test fixture that owns a temporary directory, processes and browsers. `end` cleans them all up. */
export class Site {
  dir = mkdtempSync(join(tmpdir(), "quorumscope-tabs-"));
  token = join(this.dir, "relay.token");
  /** Uncaught errors and warnings of all pages. */
  complaints = [];
  #ends = [];

  constructor() {
    writeFileSync(this.token, "a secret that the relay and the host share");
  }

  async end() {
    for (const end of this.#ends.splice(0).reverse()) await end();
    rmSync(this.dir, { recursive: true, force: true, maxRetries: 10 });
  }

  atEnd(action) {
    this.#ends.push(action);
  }

  /** Starts a process. The handle's `said(pattern)` waits for a match in the output and returns capture group 1. */
  start(program, words, env = {}) {
    const child = spawn(program, words.map(String), {
      stdio: ["ignore", "pipe", "pipe"],
      env: { ...process.env, ...env },
    });
    const exited = once(child, "exit");
    let output = "";
    for (const stream of [child.stdout, child.stderr])
      stream.on("data", (data) => (output = (output + data).slice(-65_536)));
    const kill = async (signal = "SIGKILL") => {
      child.kill(signal);
      return (await within(`${words[0]} exits after ${signal}`, exited))[0];
    };
    const said = (pattern) =>
      until(`${words[0]} says ${pattern}`, () => pattern.exec(output)?.[1] ?? Promise.reject(new Error(output)));
    this.atEnd(kill);
    return { pid: child.pid, kill, said, again: () => this.start(program, words, env) };
  }

  /** Starts `quorumscope relay` on a free port. */
  async relay(...words) {
    const port = await freePort();
    const relay = this.start(BINARY, [
      "relay",
      "--listen",
      `127.0.0.1:${port}`,
      "--relay-token-file",
      this.token,
      "--web-dir",
      DIST,
      "--allow-host",
      "lan.test",
      ...words,
    ]);
    return { ...relay, port, url: await relay.said(/relay +(http\S+)/) };
  }

  async nats() {
    const port = await freePort();
    const server = this.start(installed("nats-server"), [
      "-a",
      "127.0.0.1",
      "-p",
      port,
      "--user",
      "relay",
      "--pass",
      "p@ss",
    ]);
    await server.said(/(Server is ready)/);
    return { ...server, url: `nats://relay:p%40ss@127.0.0.1:${port}` };
  }

  /** Starts `quorumscope serve` and connects as the presenter. `room()` returns the latest room state. */
  async serve(words, { port, env } = {}) {
    port ??= await freePort();
    const lan =
      words.includes("--public-url") || words.includes("--relay") ? [] : ["--public-url", `http://lan.test:${port}`];
    const server = this.start(
      BINARY,
      ["serve", "--listen", `127.0.0.1:${port}`, "--web-dir", DIST, ...lan, ...words],
      env,
    );
    const [live, link] = [await server.said(/live cluster +(\S+)\n/), await server.said(/invitation +(\S+)\n/)];
    const socket = new WebSocket(`ws://127.0.0.1:${port}/desk`).on("error", () => {});
    let room = { tabs: [] };
    socket.on("message", (text) => (room = { ...room, ...JSON.parse(text) }));
    await within("the presenter connects", once(socket, "open"));
    socket.send(live.split("token=")[1]);
    this.atEnd(() => socket.terminate());
    const wish = (wish) => socket.send(JSON.stringify(wish));
    const partOf = (node) => room.tabs.find((tab) => tab.node === node)?.part;
    // The host rejects a promotion to voter until it knows the native nodes' configuration, so retry the request.
    const seat = (node) =>
      until(`n${node} gets a vote`, async () => {
        if (partOf(node) === "voter") return true;
        wish({ seat: node });
        await sleep(200);
      });
    return { ...server, live, link, port, room: () => room, wish, partOf, seat };
  }

  /** Starts `count` daemons that accept tabs as members, and their host. Tabs connect through `relay` if given. */
  async daemons(count, relay, publicUrl = relay && `http://lan.test:${relay.port}`) {
    const ids = Array.from({ length: count }, (_, at) => at + 1);
    const [port, base, dir] = [
      await freePort(),
      await freePort(ids.flatMap((id) => [id, id + 100])),
      join(this.dir, "cluster"),
    ];
    execFileSync(BINARY, ["config", "generate", "--dir", dir, "--nodes", `${count}`, "--port", `${base}`]);
    const config = (id) => join(dir, `n${id}/node.toml`);
    for (const id of ids)
      appendFileSync(config(id), `\n[relay]\nurl = "ws://127.0.0.1:${port}/peer"\ntoken_file = "${this.token}"\n`);
    // Browsers and unoptimised nodes share two cores.
    const env = { QUORUMSCOPE_CONSENSUS_PROFILE: "wan", QUORUMSCOPE_NODE_ALLOW_FAULTS: "true" };
    const outside = [...(relay ? ["--relay", relay.url] : []), ...(publicUrl ? ["--public-url", publicUrl] : [])];
    const host = await this.serve(["--watch", config(1), "--tabs", join(this.dir, "host.json"), ...outside], {
      port,
      env,
    });
    const more = `${await host.said(/(tabs_host = "\w+")/)}\n${relay ? `tabs_url = "ws://127.0.0.1:${relay.port}"\n` : ""}`;
    const nodes = ids.map((id) => {
      appendFileSync(config(id), more);
      execFileSync(BINARY, ["node", "--config", config(id), "--init"], { stdio: "ignore" });
      return this.start(BINARY, ["node", "--config", config(id)], env);
    });
    const headers = { Authorization: `Bearer ${readFileSync(join(dir, "admin.token"), "utf8").trim()}` };
    const ask = (id, path, options) =>
      fetch(`http://127.0.0.1:${base + id}${path}`, {
        redirect: "manual",
        signal: AbortSignal.timeout(5_000),
        ...options,
        headers: { ...headers, ...options?.headers },
      });
    return { host, nodes, ask };
  }

  /** Launches a browser with the named profile. `kill` sends SIGKILL to its process group to simulate a crash. */
  async browser(engine, profile = engine, more = []) {
    const userDataDir = join(this.dir, profile);
    mkdirSync(userDataDir, { recursive: true });
    const browser = await { chromium: launchChromium, firefox: launchFirefox }[engine](userDataDir, more);
    const kill = async () => {
      try {
        process.kill(-browser.processGroup, "SIGKILL");
      } catch {} // The browser has already exited.
      await within("the browser exits", browser.exited);
      // A helper process outlives the main one for a moment, and still changes the profile.
      await until("the browser's helpers have ended", () => !hasRunningProcess(browser.processGroup));
    };
    this.atEnd(kill);
    return Object.assign(browser, { kill, userDataDir });
  }

  /** Opens a page in a browser or in one of its contexts. */
  async open(browser, url, { viewport = PHONE, prepare } = {}) {
    const page = await browser.newPage();
    page.setDefaultTimeout(PATIENCE_MS);
    page.on("pageerror", (error) => this.complaints.push(`${url}: ${error.message}`));
    page.on("console", (line) => /^(error|warn)/.test(line.type()) && this.complaints.push(`${url}: ${line.text()}`));
    await page.setViewportSize(viewport);
    await prepare?.(page);
    await page.goto(url);
    return page;
  }
}

export const test = playwright.test.extend({
  // biome-ignore lint/correctness/noEmptyPattern: Playwright reads a fixture's dependencies from this pattern.
  site: async ({}, use) => {
    const site = new Site();
    await use(site);
    await site.end();
  },
});

/** Sets the theme and reduced motion. Seven pages rendering every frame would starve the nodes on two cores. */
export const theme = (colorScheme) => (page) => page.emulateMedia({ colorScheme, reducedMotion: "reduce" });

/** Returns the state of the node running in tab.html. */
export const stateOf = (page) => page.evaluate(() => import("./tab/main.js").then(({ tab }) => tab.state));

/** Calls a method on the node running in tab.html. */
export const call = (page, method, ...words) =>
  within(
    `the tab's ${method}`,
    page.evaluate(
      ([method, words]) => import("./tab/main.js").then(({ tab }) => tab[method](...words)),
      [method, words],
    ),
  );

/** Waits until the node in tab.html is running and its state satisfies `fits`. Returns that state. */
export const untilState = (page, what, fits) =>
  until(what, async () => {
    const state = await stateOf(page);
    if (state.runs && fits(state)) return state;
    throw new Error(JSON.stringify(state));
  });

export const untilMember = (page) => untilState(page, "a member", ({ role }) => role !== "joining");

/** Retries a method call until it succeeds, and returns its result. */
export const surely = async (page, method, ...words) =>
  (await until(`${method} ${words}`, async () => [await call(page, method, ...words)]))[0];

export const textOf = (page, selector) => page.$eval(selector, (element) => element.textContent);

export const untilText = (page, selector, pattern) =>
  until(`${selector} says ${pattern}`, async () => {
    const text = await textOf(page, selector);
    return pattern.test(text) ? text : Promise.reject(new Error(text));
  });

/** Changes the page's visibility, as locking or unlocking a phone does. */
export const setHidden = (page, hidden) =>
  page.evaluate((hidden) => {
    Object.defineProperty(document, "hidden", { value: hidden, configurable: true });
    document.dispatchEvent(new Event("visibilitychange"));
  }, hidden);

export async function screenshot(page, name) {
  mkdirSync(join(ROOT, "target/screenshots"), { recursive: true });
  await page.screenshot({ path: join(ROOT, `target/screenshots/tabs-${name}.png`) });
}

/** Returns the accessibility violations that axe-core finds. */
export const axe = (page) => audit(page, undefined, { iframes: false });

export const median = (numbers) => numbers.toSorted((a, b) => a - b)[Math.floor(numbers.length / 2)];
