// Reports what a browser suite costs: its slowest tests, and how often it loads a page.

import { basename } from "node:path";

const LOAD = "page load";
const SLOWEST = 10;

/** Notes in `testInfo` each document that `page` loads. A change of the fragment loads none. */
export function countLoads(page, testInfo) {
  page.on("request", (request) => {
    if (request.isNavigationRequest() && request.frame() === page.mainFrame())
      testInfo.annotations.push({ type: LOAD });
  });
}

const titleOf = (test) => [basename(test.location.file), ...test.titlePath().slice(3)].join(" › ");

export default class CostReporter {
  #finished = [];

  printsToStdio() {
    return false;
  }

  onTestEnd(test, { duration, annotations }) {
    const loads = annotations.filter(({ type }) => type === LOAD).length;
    this.#finished.push({ title: titleOf(test), seconds: duration / 1000, loads });
  }

  onEnd() {
    console.log("\nThe slowest tests:");
    for (const { title, seconds } of this.#finished.toSorted((a, b) => b.seconds - a.seconds).slice(0, SLOWEST))
      console.log(`${seconds.toFixed(1).padStart(8)} s  ${title}`);
    const loads = this.#finished.reduce((sum, { loads }) => sum + loads, 0);
    // The tabs' tests start their own browsers, whose loads are not counted.
    if (loads > 0) console.log(`Page loads: ${loads}`);
  }
}
