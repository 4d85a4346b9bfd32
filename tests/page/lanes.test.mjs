// Tests that the space-time diagram shows the run, and works by pointer and keyboard.

import { PHONE, acrossScreens, expect, reducedMotion, test } from "../browser/fixtures.mjs";

test("the lanes show the run, and work by pointer and keyboard", async ({ lab, page }) => {
  await test.step("the lanes support keyboard navigation and links", async () => {
    const selected = page.locator(".flight.selected title");
    const flights = page.getByTestId("flight");
    await lab.openAt("pbft-silent-primary", 0.06);
    await lab.press("v", "v", "r");
    await expect(page.locator(".lanes .cursor")).toBeAttached();
    await lab.tabTo("lanes");
    await lab.press("ArrowUp");
    const first = await selected.textContent();
    await lab.press("ArrowUp");
    await expect(selected).not.toHaveText(first);
    await lab.press("ArrowDown");
    await expect(selected).toHaveText(first);

    const count = await flights.count();
    // Three zoom steps reach the second request, at half a second.
    await lab.press("[", "[", "[");
    await expect.poll(() => flights.count()).toBeGreaterThan(count);
    await lab.press("]", "]", "]");
    await expect(flights).toHaveCount(count);
    await lab.open(await lab.share());
    await expect(flights).toHaveCount(count);
  });

  await test.step("the lanes follow the cursor during playback", async () => {
    await lab.openAt("pbft-silent-primary", 0.5);
    await lab.showLanesByTime();
    await lab.speedUp();
    await lab.play();
    await lab.until(({ seconds }) => seconds > 0.6);
    await lab.pause();
    const fraction = await page.locator(".lanes .cursor").evaluate((cursor) => {
      const lanes = cursor.closest(".lanes").getBoundingClientRect();
      return (cursor.getBoundingClientRect().x - lanes.x) / lanes.width;
    });
    expect(fraction).toBeGreaterThanOrEqual(0.25);
    expect(fraction).toBeLessThan(0.85);
  });

  await test.step("the round view has one column per phase, and a link restores it", async () => {
    const PHASES = ["request", "pre-prepare", "prepare", "commit", "reply"];
    const phases = () =>
      page.locator("[data-phase]").evaluateAll((columns) => columns.map(({ dataset }) => dataset.phase));
    await lab.openAt("pbft-normal-case", 0.137);
    await lab.showView("lanes");
    await expect.poll(phases).toEqual(PHASES);
    await expect(page.getByTestId("tally-n2")).toHaveAttribute("aria-label", /✓ prepared\..*commit: 1 of 3/);
    await lab.checkScreen("round");
    await lab.open(await lab.share());
    await expect.poll(phases).toEqual(PHASES);
  });

  await test.step("a future message is shown as unsent", async () => {
    const status = page.getByTestId("not-on-its-way");
    await lab.openAt("pbft-silent-primary", 0.02);
    await lab.showLanesByTime();
    await lab.tabTo("lanes");
    await lab.press("ArrowDown");
    await expect(page.locator(".step-status")).toHaveText(/^Not sent yet: waiting for a disk write on the sender/);
    await lab.press(...Array(9).fill("ArrowDown"));
    await expect(page.locator(".step-status")).toContainText("still ahead");
    await lab.openTool("inspector");
    await expect(status).toHaveText(/^Not sent yet: it will be sent at /);
    await expect(lab.reasons).toHaveCount(0);
    await lab.checkScreen("unsent");
  });

  await acrossScreens(page, [reducedMotion(PHONE)], async () => {
    await test.step("the lanes show events for every protocol", async () => {
      await lab.openAt("pbft-silent-primary", 0.06);
      await lab.showLanesByTime();
      expect((await page.locator(".lane-name .name").allTextContents()).slice(-4)).toEqual(["n1", "n2", "n3", "n4"]);
      for (const phase of ["pre-prepare", "prepare", "commit"])
        await expect(page.locator(`[data-step="s1 ${phase}"]`)).not.toHaveCount(0);
      await expect(page.getByTestId("flight").nth(19)).toBeAttached();
      await expect(page.getByTestId(/^tally-/)).not.toHaveCount(0);
      await lab.checkScreen("pbft");

      await page.locator(".flight .reach").first().dispatchEvent("click");
      const selected = page.locator(".flight.selected title");
      await expect(selected).toHaveText(/ to /);
      await expect(page.getByTestId("lanes-told")).toHaveText(await selected.textContent());
      await lab.inInspector(() => expect(lab.reasons).not.toHaveCount(0));

      await lab.seek(1.02);
      await expect(page.locator("[data-testid=stretch][data-of=n1][data-state=down]")).not.toHaveCount(0);
      await lab.checkScreen("crash");
      await lab.seek(1.1);
      await expect(page.locator(".flight.lost")).not.toHaveCount(0);

      for (const [scenario, seconds, phase] of [
        ["hybrid-under-attack", 0.56, "acknowledge"],
        ["hotstuff-silent-leader", 0.5, "vote"],
        ["leader-lost", 0.9],
      ]) {
        await lab.openAt(scenario, seconds);
        await lab.showLanesByTime();
        await expect(page.getByTestId("flight")).not.toHaveCount(0);
        if (phase) await expect(page.locator(`[data-step*=${phase}]`)).not.toHaveCount(0);
        await lab.checkScreen(scenario);
      }
    });
  });
});
