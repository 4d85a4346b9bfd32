// Tests the lesson stage in a browser: the logs and the votes as its subject, and the progress in the lesson list.

import { axe, expect, onScreens, test } from "../browser/fixtures.mjs";

const PHONE = { viewport: { width: 390, height: 844 }, colorScheme: "light", hasTouch: true };

async function openLesson(lab, address) {
  await lab.visit(`#learn=${address}`);
  await lab.untilShown("[data-phase=asked]");
}

/** Picks the choice with this text, and skips to the answer. */
async function predict(page, text) {
  await page.getByRole("button", { name: text, exact: true }).click();
  await page.getByTestId("hint").filter({ hasText: /./ }).waitFor();
  await page.getByRole("button", { name: "Skip ahead" }).click();
  await page.locator("[data-phase=answered]").waitFor();
}

test("a log folds into a snapshot, and a wrong prediction is not listed as correct", async ({ lab, page }) => {
  await openLesson(lab, "snapshot");
  await page.locator('[data-of="n2"] .entry').nth(5).waitFor();
  await predict(page, "None while n3 is down");
  await expect(page.locator('[data-of="n2"] .entry')).toHaveCount(0);
  await expect(page.locator('[data-of="n2"] .compacted')).toHaveAttribute(
    "aria-label",
    /^snapshot of entries 1–6: x=3 y=2;/,
  );
  await expect(page.getByTestId("mark-snapshot-taken")).toHaveCount(1);
  expect(await axe(page)).toEqual([]);
  await page.getByTestId("all-lessons").click();
  await expect(page.getByTestId("lesson-snapshot")).toHaveText(/1 of 3 pages seen, 0 correct$/);
});

onScreens([PHONE], () => {
  test("a phone shows both majorities of a joint configuration", async ({ lab, page }) => {
    await openLesson(lab, "membership-change/3");
    await predict(page, "No, they need a third node");
    await expect(page.locator('[data-of="n1"]').getByTestId("log-tally")).toHaveText([/old.*majority/, /new.*too few/]);
    expect(await axe(page)).toEqual([]);
  });

  test("a phone shows the votes alone, with the certificates in the view change", async ({ lab, page }) => {
    await openLesson(lab, "pbft-normal-case/4");
    await page.locator(".board .row[data-of=n4]").waitFor();
    await expect(page.locator("[data-node]"), "the cluster is left out").toHaveCount(0);
    await predict(page, "Ann's, on all replicas");
    await expect(page.getByTestId("new-view").getByTestId("certificate")).toHaveCount(2);
    await expect(page.locator(".entry.committed").filter({ hasText: "seat=Ann" })).toHaveCount(4);
    expect(await axe(page)).toEqual([]);
  });
});
