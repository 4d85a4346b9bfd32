// Tests a first visit to the Laboratory: an election, a crash, another election, and rewinding.

import { DESKTOP, PHONE, acrossScreens, expect, test } from "../browser/fixtures.mjs";
import { expectNoPanelScrolls } from "../browser/layout.mjs";

test("leader failover plays and rewinds", async ({ lab, page }) => {
  await lab.open();
  await expect(lab.nodes).toHaveCount(5);
  await expect(page.locator("[data-node][data-role=follower][data-status=up]")).toHaveCount(5);

  await expectNoPanelScrolls(page);
  await lab.checkScreenAndPhone("opened");

  await Promise.all([lab.untilShown("[data-role*=candidate]"), lab.play()]);
  await lab.checkScreen("election");
  const old = await lab.leader();
  const elected = await lab.pause();
  await lab.checkScreen("leader");

  await lab.propose("x", "1");
  await lab.speedUp();
  await lab.play();
  await lab.untilCommitted("x = 1", 3);
  await lab.expectSucceeded("x = 1");
  const beforeCrash = await lab.pause();
  await lab.checkScreenAndPhone("committed");

  await lab.crash(old.id);
  await lab.checkScreenAndPhone("crashed");
  await lab.play();
  expect((await lab.leader(old.id)).term).toBeGreaterThan(old.term);
  await lab.pause();
  await lab.checkScreen("new leader");

  await lab.seek((elected.seconds + beforeCrash.seconds) / 2);
  const past = await lab.state();
  expect(past.leader).toEqual(old);
  await lab.checkScreen("rewound");

  await acrossScreens(page, [DESKTOP, PHONE], async ({ colorScheme }) => {
    await lab.expectTheme(colorScheme);
    await lab.closeSheet();
    const before = await lab.state();
    await lab.click("step-forward");
    const here = await lab.until(({ position }) => position !== before.position);
    await lab.click("step-forward");
    await lab.until(({ position }) => position !== here.position);
    await lab.click("step-back");
    await expect
      .poll(() => lab.state())
      .toMatchObject({ position: here.position, moment: here.moment, messages: here.messages });
    await lab.play();
    await lab.pause();
  });
});
