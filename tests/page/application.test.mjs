// Tests that Live shows an application's own cluster, whose nodes are separate processes.

import { analyzeLogs, whileDepositing, withBank } from "../browser/bank.mjs";
import { EXTRAS, expect, test } from "../browser/fixtures.mjs";

// In one worker, the tests cannot choose the same ports.
test.describe.configure({ mode: "default" });

for (const [protocol, size, ruleName] of [
  ["raft", 3, "append.store"],
  ["pbft", 4, "committed.quorum"],
]) {
  test(`Live shows a bank's deposits and its leader's failure under ${protocol}`, ({ lab, page }) =>
    withBank(protocol, async ({ live, nodes }) => {
      await lab.open(live);
      await expect(lab.nodes).toHaveCount(size);
      expect(await nodes.n2.deposit("ann 5")).toBe("ann has 5");
      await whileDepositing(nodes.n2, ["ann 5"], () => lab.untilCommitted("ann +5", size));
      await lab.checkScreen("deposited");

      const old = await lab.leader();
      await lab.selectNode(old.id);
      await expect(page.getByTestId(/^(menu-crash|menu-more|menu-partition|propose-set)$/)).toHaveCount(0);
      await nodes[old.id].kill();
      // A Byzantine replica suspects its primary only while a request waits.
      const survivor = Object.keys(nodes).find((id) => id !== old.id);
      await whileDepositing(nodes[survivor], ["bob 2"], () => lab.untilCommitted("bob +2", size - 1));
      await lab.expectStatus(old.id, "unknown");
      expect((await lab.leader(old.id)).term).toBeGreaterThan(old.term);
      await lab.checkScreen("new leader");

      await expect(page.getByTestId("latency")).toBeAttached();
      await lab.openPanel("events");
      await page.getByTestId("event-filter").fill("bob +2 took");
      await lab.click(page.getByTestId("event-list").getByText("bob +2").first());
      // A follower may have the leader's response before it applies the entry, so not every stage is listed.
      await expect(page.getByTestId("event-detail")).toContainText(
        /answered “bob \+2” \(entry \d+\).*waited longest for.*Its stages: (\w+ [\d.]+\s[µm]?s(, |\.)){2,}/,
      );
      await lab.checkScreen("request");
      await lab.click("follow");

      await lab.runUntilRule(ruleName);
      const breakpoint = page.locator(`.selected[data-paper-rule="${ruleName}"]`);
      await whileDepositing(nodes[survivor], ["eve 1"], () =>
        expect(breakpoint).toHaveAttribute("data-outcome", "passed"),
      );
    }));
}

test("the analyzer finds the leader change in a bank's logs", EXTRAS, ({ lab }) =>
  withBank("raft", async ({ live, nodes }) => {
    await lab.open(live);
    const old = await lab.leader();
    await nodes[old.id].kill();
    const survivor = nodes[old.id === "n1" ? "n2" : "n1"];
    await whileDepositing(survivor, ["bob 2"], () => lab.untilCommitted("bob +2", 2));
    const { lanes, leaders } = analyzeLogs(nodes);
    const names = leaders.map(({ leader }) => lanes[leader].name);
    expect(names).toContain(old.id);
    expect(names.at(-1)).not.toBe(old.id);
  }),
);
