// Tests that the page saves and loads trace files, and rejects a corrupt file with its line number.

import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { BINARY, expect, ignoreMessages, test } from "../browser/fixtures.mjs";
import { resize } from "../browser/layout.mjs";

function dropFile(page, name, text) {
  return page.evaluate(
    ([name, text]) => {
      const dataTransfer = new DataTransfer();
      dataTransfer.items.add(new File([text], name));
      dispatchEvent(new DragEvent("drop", { dataTransfer, cancelable: true }));
    },
    [name, text],
  );
}

/** Saves the displayed run, checks the file's name and that the command line reads it, and returns its text. */
async function save(lab, name) {
  await lab.openTool("share");
  const [download] = await Promise.all([lab.page.waitForEvent("download"), lab.click("save-trace")]);
  expect(download.suggestedFilename()).toBe(name);
  await expect(lab.notice).toContainText(name);
  expect(await lab.error.count()).toBe(0);
  const path = await download.path();
  execFileSync(BINARY, ["trace", "show", path], { stdio: ["ignore", "ignore", "pipe"] });
  return readFileSync(path, "utf8");
}

/** Runs in the page. Delays reading the file `slow.qs-trace` until `window.release()`. */
function holdSlowFile() {
  const slice = Blob.prototype.slice;
  Blob.prototype.slice = function (...range) {
    const piece = slice.apply(this, range);
    if (this.name !== "slow.qs-trace") return piece;
    // Only the first piece is delayed.
    const released = range[0] === 0 ? new Promise((resolve) => (window.release = resolve)) : Promise.resolve();
    return { arrayBuffer: () => released.then(() => piece.arrayBuffer()) };
  };
}

test("traces are saved and opened", async ({ lab, page }) => {
  await test.step("the trace module's download is retried, and the latest request wins", async () => {
    await lab.load();
    for (const missing of [/quorumscope_traces\.js/, /quorumscope_traces_bg\.wasm/]) {
      await page.route(missing, (route) => route.abort());
      await lab.openTool("share");
      await lab.click("save-trace");
      await expect(lab.error).toContainText(/could not be loaded.*try again/);
      await lab.click("notice-close");
      await page.unrouteAll();
    }
    ignoreMessages(page, /ERR_FAILED/);
    const trace = await save(lab, "leader-election.qs-trace");

    // The error of an invalid file arrives after the result of the slow file.
    const finishSlowFile = async (invalidName) => {
      await page.evaluate(() => window.release());
      await dropFile(page, invalidName, "no trace");
      await expect(lab.error).toContainText(invalidName);
    };
    await page.evaluate(holdSlowFile);
    await dropFile(page, "slow.qs-trace", trace);
    await dropFile(page, "last.qs-trace", trace);
    await expect(page.getByTestId("recorded")).toContainText("last.qs-trace");
    await finishSlowFile("first.qs-trace");
    await expect(page.getByTestId("recorded")).toContainText("last.qs-trace");

    await dropFile(page, "slow.qs-trace", trace);
    await lab.chooseScenario("three");
    await finishSlowFile("second.qs-trace");
    await expect(page.getByTestId("recorded")).toHaveCount(0);
  });

  await test.step("a saved trace reopens and runs again", async () => {
    // No event occurs near this time, so the seek need not be exact.
    await lab.openAt("leader-lost", 0.7);
    const { nodes, logs } = await lab.state();
    const trace = await save(lab, "leader-crash.qs-trace");

    await lab.open();
    await dropFile(page, "broken.qs-trace", trace.replace('"at"', '"when"'));
    await expect(lab.error).toHaveText(/^broken\.qs-trace, line 2: /);
    await dropFile(page, "yesterday.qs-trace", trace);
    await expect(page.getByTestId("recorded")).toContainText("yesterday.qs-trace");
    await lab.seek(0.7);
    await expect.poll(() => lab.state()).toMatchObject({ nodes, logs });
    await lab.selectNode("n2");
    await expect(page.getByTestId("menu-crash")).toHaveCount(0);
    await lab.checkScreen("trace");

    await lab.openTool("about");
    await lab.click("run-again");
    await expect(page.getByTestId("recorded")).toHaveCount(0);
    await lab.untilComputed();
    await lab.crash("n2");
  });

  // This step replaces `fetch`, so it comes last.
  await test.step("saving a trace survives wasm memory growth", async () => {
    await lab.open();
    await page.evaluate(async () => {
      const glue = await import("./laboratory/quorumscope_web.js");
      const { memory } = await glue.default();
      const original = fetch;
      window.fetch = (...request) => {
        memory.grow(0);
        return original(...request);
      };
    });
    await save(lab, "leader-election.qs-trace");
  });
});

test("files of native nodes and of the command line are opened", async ({ cluster, lab, page }) => {
  await test.step("a live run is saved as a trace", async () => {
    await lab.load(cluster.live);
    await lab.leader();
    await expect(page.getByTestId("history")).toHaveText(/^History: \d+ (s|min)\.$/);
    await lab.press("s");
    await expect(page.getByTestId("no-link")).toBeVisible();
    await expect(page.getByTestId("save-trace")).toBeFocused();
    await lab.checkScreen("dialog");
    await lab.press("Escape");
    const name = await page.getByTestId("live").locator("b").textContent();
    const trace = await save(lab, `${name.replaceAll(" ", "-")}.qs-trace`);

    await lab.open();
    await dropFile(page, "live.qs-trace", trace);
    await expect(page.getByTestId("recorded")).toContainText("live.qs-trace");
    await lab.press("End");
    await lab.until(({ nodes, leader }) => nodes.length === 3 && leader);
    await lab.checkScreen("trace");
  });

  await test.step("a trace of many pieces and blocks opens and can be searched", async () => {
    const [scenario, trace] = ["long.toml", "long.qs-trace"].map((name) => test.info().outputPath(name));
    const client = '[[client]]\noperations = 1000\nthink = "20ms"';
    writeFileSync(
      scenario,
      `name = "long"\nprotocol = "raft"\nnodes = ["Zürich", "Genève", "Bern"]\nuntil = "8s"\n${client}\n[[step]]\nat = "5s"\ncrash = "Bern"`,
    );
    execFileSync(BINARY, ["run", scenario, "--trace", trace], { stdio: "ignore" });
    const text = readFileSync(trace, "utf8");
    expect(text.length).toBeGreaterThan(1 << 20);

    await lab.open();
    await dropFile(page, "long.qs-trace", text);
    await expect(page.getByTestId("recorded")).toContainText("long.qs-trace");
    await lab.press("/");
    await page.getByTestId("event-filter").fill("Bern crashed");
    await expect(page.getByTestId("event-count")).toHaveText("1 found");
    await lab.press("Enter");
    await lab.until(({ seconds }) => seconds === 5);

    // Saving must not decode all records at once: Live would drop its history to make up for that memory.
    const wasmBytes = () =>
      page.evaluate(async () => (await import("./laboratory/quorumscope_web.js")).initSync().memory.buffer.byteLength);
    const bytesBefore = await wasmBytes();
    const saved = await save(lab, "long.qs-trace");
    expect(saved.slice(saved.indexOf("\n")) === text.slice(text.indexOf("\n"))).toBe(true);
    expect((await wasmBytes()) - bytesBefore).toBeLessThan(text.length / 2);
  });

  await test.step("the nodes' files of symptoms open together, and name the incident", async () => {
    const start = Date.parse("2027-01-05T17:25:51Z") * 1_000;
    const leader = (old, next, term) => ({ NewLeader: { old, new: next, term } });
    const symptoms = {
      1: [
        [10, 8.2, "Paused"],
        [18.3, 0, leader(1, 3, 2)],
      ],
      2: [
        [10, 8.2, { Silence: { peer: 1 } }],
        [10.2, 0.1, leader(1, 3, 2)],
      ],
      3: [
        [10, 2.1, { SlowRequests: { slowest: 2_100_000, failed: 0 } }],
        [10.2, 0.1, leader(1, 3, 2)],
      ],
    };
    const files = [1, 2, 3].map((node) => {
      const header = { quorumscope_symptoms: 2, cluster: 7, name: "bank", protocol: "raft", node, voters: [1, 2, 3] };
      const lines = [[0, 0, "Started"], [0, 0.2, leader(null, 1, 1)], ...symptoms[node]].map(([at, seconds, kind]) => ({
        node,
        unix_us: start + Math.round(at * 1e6),
        duration: Math.round(seconds * 1e6),
        is_ongoing: false,
        kind,
      }));
      const text = `${[header, ...lines].map((line) => JSON.stringify(line)).join("\n")}\n${node === 2 ? '{"node":2,"un' : ""}`;
      return [`n${node}.qs-symptoms`, text];
    });

    await lab.open();
    await dropFile(page, "n1.qs-symptoms", "");
    await expect(lab.error).toContainText("n1.qs-symptoms: it has no header");
    await page.evaluate((files) => {
      const dataTransfer = new DataTransfer();
      for (const [name, text] of files) dataTransfer.items.add(new File([text], name));
      dispatchEvent(new DragEvent("drop", { dataTransfer, cancelable: true }));
    }, files);
    await expect(lab.notice).toContainText("Damaged lines were skipped: 1.");
    await expect(lab.node("n1")).toHaveAttribute("data-status", "paused");
    await lab.press("End");
    await expect(lab.node("n1")).toHaveAttribute("data-status", "up");
    await lab.click("what-happened");
    const incident = page.getByTestId("incident").getByRole("button").first();
    await expect(incident).toHaveText(
      /^2027-01-05 17:26:01 n1 did not run for 8.2\ss, so n3 took over; requests waited up to 2.1\ss.$/,
    );

    const opening = page.context().waitForEvent("page");
    await lab.click(page.getByRole("button", { name: "Open in the simulator" }));
    const simulator = await opening;
    await expect(simulator.getByTestId("scenario")).toHaveValue("The faults of an incident");
    await expect(simulator.getByText("This is not the same run. It has the incident's faults")).toBeVisible();
    await expect(simulator.locator(".ring [data-node=n1]")).toHaveAttribute("data-status", "paused");
    await simulator.close();

    await lab.click(incident);
    await expect(lab.node("n1")).toHaveAttribute("data-status", "paused");

    await lab.closePanel();
    await resize(page, 390, 664);
    const endOfPhases = await page
      .locator(".narrated .phases")
      .evaluate((strip) => strip.getBoundingClientRect().right - parseFloat(getComputedStyle(strip).paddingRight));
    expect((await page.getByTestId("what-happened").boundingBox()).x, "the link").toBeGreaterThanOrEqual(endOfPhases);
  });
});
