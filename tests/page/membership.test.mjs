// Tests that the page shows and performs membership changes.

import { DESKTOP, PHONE, acrossScreens, expect, light, test } from "../browser/fixtures.mjs";

const voters = (count) => Array(count).fill("voter");

/** Checks that the inspector shows n5 as a voter of epoch 1, for this reason. */
async function inspectNewVoter(lab, reason) {
  await lab.selectNode("n5");
  await lab.openTool("inspector");
  await expect(lab.selectionHeading).toBeInViewport();
  await expect(lab.values).toContainText("epoch1");
  await expect(lab.values).toContainText("membershipvoter");
  await expect(lab.reasons).toContainText([reason]);
  await lab.checkScreen("inspector");
  await lab.closeSheet();
}

test("the page shows membership changes", async ({ lab, page }) => {
  await test.step("a joint configuration shows old and new voters", async () => {
    await lab.openAt("members", 1.4);
    await lab.expectMembership([...voters(3), "learner", "learner"]);
    await lab.checkScreen("learners");
    await lab.seek(1.495);
    await lab.stepUntil(lab.hint.filter({ hasText: /^Joint/ }));
    expect((await lab.membership()).sort()).toEqual(["joining", "joining", "leaving", "leaving", "voter"]);
    await lab.checkScreenAndPhone("joint");
    await lab.selectNode((await lab.leader()).id);
    await lab.checkScreen("joint leader");
    await lab.seek(2.4);
    await expect(page.locator("[data-node][data-part=spare]")).toHaveCount(2);
    expect((await lab.membership()).slice(3)).toEqual(voters(2));
    await lab.checkScreen("after");
  });

  await test.step("all views show a hybrid membership change after an attack", async () => {
    await lab.openAt("hybrid-members", 4.2);
    await lab.expectMembership([...voters(4), "spare"]);
    await expect(lab.nodeButton("n5")).toHaveAttribute("aria-label", /^n5, standby, no vote/);
    await lab.selectNode("n2");
    await lab.checkScreen("waiting");
    await lab.closeSheet();

    await lab.seek(19.5);
    await lab.expectMembership(["retired", ...voters(4)]);
    await expect(lab.nodeButton("n1")).toHaveAttribute("aria-label", /retired, no vote, lies, convicted/);
    await expect(lab.nodeButton((await lab.leader()).id)).toHaveAttribute("aria-label", /epoch 1, term /);
    await expect(page.getByTestId("mark-epoch").first()).toContainText(
      "begins epoch 1 with voters n2, n3, n4, n5; up to 1 may be faulty",
    );
    await expect(page.getByTestId("timeline")).toContainText("epoch 1, term ");
    await lab.checkScreenAndPhone("after");
    await inspectNewVoter(lab, /^Why do n2, n3, n4, n5 vote\?.*up to 1 may be faulty/);

    await lab.showView("lanes");
    await expect(page.getByTestId("lane-n1")).toBeAttached();
    await expect(lab.nodeButton("n1")).toHaveAttribute("aria-label", /retired, no vote/);
    await lab.checkScreen("lanes");
    await lab.showView("board");
    await expect(page.locator(".board.alone .row[data-of=n5]")).toBeVisible();
    await lab.checkScreen("board");
    await lab.showView("log");
    await lab.checkScreen("log");
  });

  for (const [protocol, screen] of [
    ["hotstuff", light(DESKTOP)],
    ["pbft", PHONE],
  ]) {
    await acrossScreens(page, [screen], async () => {
      await test.step(`all views show a ${protocol} membership change`, async () => {
        const mark = page.getByTestId("mark-epoch").first();
        await lab.openAt(`${protocol}-members`, 1.9);
        await lab.expectMembership([...voters(4), "spare"]);
        await expect(lab.nodeButton("n5")).toHaveAttribute("aria-label", /^n5, standby, no vote/);
        await expect(lab.hint).toContainText(/n4 is down.*replace n4 with n5/);
        await expect(mark).toBeAttached();
        await lab.checkScreen("before");

        await lab.seek(2);
        await lab.stepUntil(page.locator("[data-node=n5][data-part=voter]"));
        await lab.checkScreen("change");

        await lab.seek(3.5);
        await lab.expectMembership([...voters(3), "retired", "voter"]);
        await expect(lab.nodeButton("n4")).toHaveAttribute("aria-label", "n4, crashed, retired");
        await expect(lab.nodeButton((await lab.leader()).id)).toHaveAttribute("aria-label", /epoch 1, view /);
        await expect(mark).toContainText("begins epoch 1 with voters n1, n2, n3, n5");
        await lab.checkScreen("after");
        await inspectNewVoter(lab, /^Why do n1, n2, n3, n5 vote\?.*epoch 1 after/);

        await lab.showView("lanes");
        await expect(page.getByTestId("lane-n4")).toBeAttached();
        await expect(lab.nodeButton("n4")).toHaveAttribute("aria-label", "n4, crashed, retired");
        await lab.seek(2.05);
        await lab.checkScreen("lanes");
        await lab.showView("board");
        await expect(page.locator(".board.alone")).toBeVisible();
        await lab.seek(6.3);
        await lab.checkScreen("board");
      });
    });
  }
});

test("the user changes the membership", async ({ lab, page }) => {
  await test.step("node actions and the form change Raft's membership", async () => {
    await lab.open();
    await lab.openTool("customRun");
    await lab.choose("own-voters", "3");
    await lab.choose("own-spare", "2");
    await lab.checkScreen("custom run");
    await lab.startCustomRun();
    await lab.expectMembership([...voters(3), "spare", "spare"]);

    await lab.seek(1);
    await lab.selectNode("n4");
    await lab.edit(() => lab.click("add"));
    await lab.seek(1.3);
    await lab.expectMembership([...voters(3), "learner", "spare"]);

    await lab.selectNode((await lab.leader()).id);
    await lab.openTool("membership");
    await lab.choose("wanted-n4", "promote");
    await lab.choose("wanted-n5", "observe");
    await lab.checkScreen("form");
    await lab.edit(() => lab.click("ask-change"));
    await lab.seek(1.8);
    await lab.expectMembership([...voters(4), "observer"]);
    await lab.checkScreen("observer");
  });

  await test.step("the membership form rejects removing all voters, and keeps its fields", async () => {
    await lab.openAt("pbft-members", 0.6);
    await lab.selectNode("n1");
    await lab.openTool("membership");
    for (const node of ["n1", "n2", "n3", "n4"]) await lab.choose(`wanted-${node}`, "remove");
    await lab.click("ask-change");
    await expect(lab.error).toContainText("would leave no voter");
    await expect(page.getByTestId("wanted-n3")).toHaveValue("remove");
    await lab.checkScreen("rejected");
  });

  await test.step("node actions and the form change PBFT's voters", async () => {
    await lab.open();
    await lab.openTool("customRun");
    await lab.choose("own-protocol", "pbft");
    await expect(page.getByTestId("own-profile")).toHaveCount(0);
    await lab.checkScreen("custom run");
    await lab.startCustomRun();
    await lab.expectMembership([...voters(4), "spare"]);

    await lab.seek(0.6);
    await lab.selectNode("n5");
    await lab.actOnNode("attacks");
    await expect(page.getByTestId("notice")).toContainText("a voter first");
    await expect(page.getByTestId("menu-attack")).toHaveCount(0);
    await lab.click("notice-close");
    await lab.selectNode("n5");
    await expect(lab.selection).not.toContainText(/learner|observer/);
    await lab.edit(() => lab.click("promote"));
    await lab.seek(1.6);
    await lab.expectMembership(voters(5));
    await lab.actOnNode("attacks");
    await expect(page.getByTestId("menu-attack").first()).toBeAttached();
    await lab.click("menu-back");

    await lab.selectNode("n1");
    await lab.openTool("membership");
    await lab.click("ask-change");
    await expect(lab.notice).toContainText("Nothing would change");
    await lab.choose("wanted-n1", "remove");
    await lab.checkScreen("form");
    await lab.edit(() => lab.click("ask-change"));
    await lab.seek(3.2);
    await lab.expectMembership(["retired", ...voters(4)]);
    await expect(lab.nodeButton("n1")).toHaveAttribute("aria-label", /retired, no vote/);
    await expect(lab.node("n1").locator(".body")).not.toHaveCSS("stroke-dasharray", "none");
    await expect(page.getByTestId("mark-epoch")).toHaveCount(2);
    await lab.checkScreen("after");
  });
});
