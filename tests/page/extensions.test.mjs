// The switches for Pre-Vote and CheckQuorum. The native tests of `web/src/rules/extensions` check their effects.

import { expect, test } from "../browser/fixtures.mjs";

test("the switches show the settings of the run, through undo, links and other scenarios", async ({ lab, page }) => {
  const preVote = page.getByRole("switch", { name: "Pre-Vote", exact: true });
  const checkQuorum = page.getByRole("switch", { name: "CheckQuorum", exact: true });
  await lab.open();
  await lab.seekToEnd();
  await expect(preVote).not.toBeChecked();
  await lab.edit(() => preVote.click());
  const link = await lab.share();
  await lab.press("Control+z");
  await expect(preVote).not.toBeChecked();

  await lab.open(link);
  await expect(preVote).toBeChecked();
  await expect(checkQuorum).not.toBeChecked();
  await lab.chooseScenario("check-quorum");
  await expect(checkQuorum).toBeChecked();
  await lab.chooseScenario("pbft-silent-primary");
  await expect(preVote).toHaveCount(0);
});
