// Tests `./run` in Chromium (`./test run` calls this). The tests share one target directory, and run in order.
//
// Everything is real but the compiler: cargo.sh lets a test decide when a build ends, and whether it fails. The
// optimised modules stand in for the unoptimised ones. extras/bench/node/first-run.mjs makes a real cold run.
import { spawn } from "node:child_process";
import { once } from "node:events";
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { EXTRAS, ROOT, axe, expect, record, test } from "../browser/fixtures.mjs";

const { XTASK, QUORUMSCOPE_BIN, QUORUMSCOPE_MODULES, QUORUMSCOPE_PAGES } = process.env;
const TIMEOUT_MS = 150_000;

let target;
/** The runs that the current test has started. */
const runs = [];

test.describe.configure({ mode: "serial" });
test.use({ viewport: { width: 1440, height: 900 } });

test.beforeAll(() => {
  target = mkdtempSync(join(ROOT, "target/run-test-"));
  for (const dir of ["debug", "wasm32-unknown-unknown", "bin"]) mkdirSync(join(target, dir));
  symlinkSync(QUORUMSCOPE_BIN, join(target, "debug/quorumscope"));
  symlinkSync(`${QUORUMSCOPE_BIN}-serve`, join(target, "debug/quorumscope-serve"));
  for (const profile of ["debug", "wasm-page"])
    symlinkSync(QUORUMSCOPE_MODULES, join(target, "wasm32-unknown-unknown", profile));
  writeFileSync(join(target, "bin/xdg-open"), '#!/bin/sh\necho "$1" >"$GATES/opened"\n', { mode: 0o755 });
});
test.afterEach(() => Promise.all(runs.splice(0).map((run) => run.stop("SIGTERM"))));
test.afterAll(() => rmSync(target, { recursive: true }));

async function until(what, check) {
  for (const deadline = Date.now() + TIMEOUT_MS; Date.now() < deadline; await sleep(50)) {
    const result = await check();
    if (result) return result;
  }
  throw new Error(`timed out waiting for ${what}`);
}

function isRunning(pid) {
  try {
    return !/\) Z /.test(readFileSync(`/proc/${pid}/stat`, "utf8"));
  } catch {
    return false;
  }
}

/** One `./run`, with a display and a free port. */
class Run {
  output = "";
  gates = mkdtempSync(join(target, "gates-"));

  constructor(...options) {
    const env = {
      ...process.env,
      CARGO: join(ROOT, "tests/run/cargo.sh"),
      CARGO_TARGET_DIR: target,
      DISPLAY: ":99",
      GATES: this.gates,
      PATH: `${join(target, "bin")}:${process.env.PATH}`,
    };
    this.process = spawn(XTASK, ["run", "--pages", QUORUMSCOPE_PAGES, "--listen", "127.0.0.1:0", ...options], { env });
    this.exited = once(this.process, "exit");
    for (const stream of [this.process.stdout, this.process.stderr])
      stream.on("data", (chunk) => (this.output += chunk));
    runs.push(this);
  }

  /** Lets a build end: with success, or with this error. */
  finish(build, error = "") {
    writeFileSync(join(this.gates, "draft"), error);
    renameSync(join(this.gates, "draft"), join(this.gates, build));
  }

  read = (name) => (existsSync(join(this.gates, name)) ? readFileSync(join(this.gates, name), "utf8").trim() : "");

  /** Maps each build that has started to its process ID. */
  builds = () =>
    new Map(
      this.read("started")
        .split("\n")
        .filter(Boolean)
        .map((line) => line.split(" ")),
    );

  prints(pattern) {
    return until(pattern, () => {
      const match = this.output.match(pattern);
      const hasFailed = this.process.exitCode !== null || /FAILED[\s\S]*restart/.test(this.output);
      if (!match && hasFailed) throw new Error(this.output);
      return match;
    });
  }

  address = async () => (await this.prints(/The laboratory is at (\S+)\n/))[1];

  stop(signal) {
    this.process.kill(signal);
    return this.exited;
  }
}

async function open(context, url) {
  const tab = record(await context.newPage());
  await tab.goto(url);
  return tab;
}

const buildsOf = (tab) => [
  ...new Set(
    tab.fetched
      .filter((path) => /\.(js|wasm|css)$/.test(path) && !path.startsWith("/run/"))
      .map((path) => path.match(/^\/builds\/\w+-(\w+)\//)?.[1] ?? path),
  ),
];

test("a class gets only optimised modules", async ({ context }) => {
  const run = new Run("--class", "--no-open");
  run.finish("release-laboratory");
  run.finish("server");
  const [, invitation] = await run.prints(/invitation +(\S+)\n/);
  const phone = await open(context, invitation);
  await phone.locator("#member").waitFor();
  expect(buildsOf(phone)).toEqual(["release"]);
  await until("the next stage", () => run.builds().has("release-pages"));
  expect([...run.builds().keys()].sort()).toEqual(["release-laboratory", "release-pages", "server"]);
  expect(run.read("opened")).toBe("");
});

for (const signal of ["SIGINT", "SIGKILL"]) {
  test(`${signal} during a build leaves no process`, async () => {
    const run = new Run();
    const pid = await until("the first stage", () => run.builds().get("dev-laboratory"));
    expect(isRunning(pid)).toBeTruthy();
    const second = new Run();
    expect((await second.exited)[0]).toBe(3);
    await run.stop(signal);
    await until("the end of the build", () => !isRunning(pid));
  });
}

test("a failed build shows its error in the terminal and on the page", async ({ context }) => {
  const run = new Run();
  run.finish("dev-laboratory");
  const url = await run.address();
  const tab = await open(context, url);
  await tab.locator("[data-node]").first().waitFor();

  const error = "error[E0425]: cannot find value `<b>x</b>`";
  run.finish("server", `   Compiling quorumscope\n${error}\n`);
  await run.prints(/Native server +FAILED\s+error\[E0425\][\s\S]*restart/);
  await tab.locator(".run-badge").getByText(error).waitFor();
  expect(await axe(tab)).toEqual([]);
  await tab.goto(`${url}docs/`);
  await tab.getByText(error).waitFor();
  expect(await axe(tab)).toEqual([]);
});

test("an open tab keeps its run and its build through both handovers", async ({ context }) => {
  const run = new Run();
  run.finish("dev-laboratory");
  const url = await run.address();
  expect(await until("the browser", () => run.read("opened"))).toBe(url);
  const tab = await open(context, `${url}#laboratory`);
  await tab.getByTestId("node-n1").locator(".name").click();
  await tab.getByTestId("menu-crash").click();
  await tab.locator("[data-status=crashed]").first().waitFor();
  await tab.evaluate(() => (window.neverReloaded = true));

  const [live, snippets, docs] = await Promise.all(
    ["#live", "snippets.html", "docs/"].map((path) => open(context, url + path)),
  );
  for (const pending of [live, snippets, docs])
    await pending.locator(".run-panel").getByText("41/82 compiling quorumscope-lab").first().waitFor();

  // No request may fail during the handover.
  run.finish("server");
  while (!/live cluster/.test(run.output)) expect((await fetch(url, { method: "HEAD" })).status).toBe(200);
  await live.getByTestId("live-link").waitFor();
  await live.goto((await run.prints(/live cluster +(\S+)\n/))[1]);
  await live.locator('[data-node][data-role="leader"]').first().waitFor();
  await live.close();

  // The documentation does not wait for the optimised pages.
  await run.prints(/Documentation +done/);
  await docs.locator("article").waitFor();

  run.finish("release-pages");
  await run.prints(/Optimised pages +done/);
  await snippets.locator(".ends").waitFor();
  await snippets.close();
  await docs.getByText("New build ready").waitFor();
  await docs.reload();
  await docs.locator("quorum-scope .frame").first().waitFor();
  await docs.close();

  await tab.getByText("New build ready").waitFor();
  // Saving a trace loads one more module.
  await tab.getByTestId("share").click();
  await Promise.all([tab.waitForEvent("download"), tab.getByTestId("save-trace").click()]);
  expect(await tab.evaluate(() => window.neverReloaded)).toBeTruthy();
  await tab.locator("[data-status=crashed]").first().waitFor();
  expect(tab.fetched.some((path) => path.endsWith("quorumscope_traces_bg.wasm"))).toBeTruthy();
  expect(buildsOf(tab)).toEqual(["dev"]);
  expect(tab.messages).toEqual([]);
  expect((await fetch(`${url}missing`)).status).toBe(404);

  expect(await run.stop("SIGINT")).toEqual([0, null]);
  expect(run.output).not.toMatch(/tabs cannot join/);
  await expect(fetch(url)).rejects.toThrow();
});

test("a warm run serves the optimised build at once", async ({ context }) => {
  const run = new Run("--no-open");
  const url = await run.address();
  for (const path of ["", "snippets.html"]) {
    const tab = await open(context, url + path);
    await tab.waitForLoadState("load");
    await until("a module", () => tab.fetched.some((path) => path.endsWith(".wasm")));
    expect(buildsOf(tab), path).toEqual(["release"]);
    await expect(tab.getByRole("link", { name: "Docs", exact: true })).toHaveAttribute("href", `${url}docs/`);
    await tab.close();
  }
  expect((await fetch(`${url}docs/`)).status).toBe(200);
  expect([...run.builds().keys()]).toEqual(["server"]);
});

test("an option that the server rejects ends the run with its exit code", async () => {
  const run = new Run("--no-open", "--nodes", "0");
  run.finish("server");
  expect(await run.exited).toEqual([2, null]);
  await until("the error", () => run.output.includes("--nodes"));
});

test("the pages of the extras replace their placeholders", EXTRAS, async ({ context }) => {
  rmSync(join(target, "run"), { recursive: true, force: true });
  const run = new Run("--no-open");
  run.finish("dev-laboratory");
  const url = await run.address();
  const [analysis, map] = await Promise.all(["analysis.html", "map.html"].map((path) => open(context, url + path)));
  for (const pending of [analysis, map]) await pending.getByText("This page is not built yet").waitFor();

  run.finish("server");
  run.finish("release-pages");
  await run.prints(/Optimised pages +done/);
  await map.locator("#picture [data-pick]").first().waitFor({ state: "attached" });
  await analysis.getByTestId("example").waitFor();
  for (const tab of [analysis, map]) {
    await until("a module", () => tab.fetched.some((path) => /^\/builds\/\w+-release\/.*\.wasm$/.test(path)));
    await expect(tab.getByRole("link", { name: "Docs", exact: true })).toHaveAttribute("href", `${url}docs/`);
  }
});
