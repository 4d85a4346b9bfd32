// Measures a phone's join time and network traffic in a class: `node tests/tabs/measure.mjs [PHONES]`.
// Use a release build and the optimised page.
//
// Chromium's CPU throttling does not apply to workers, so a slow phone is emulated by suspending the browser's
// processes for three quarters of the time.

import { otherSite } from "./site.mjs";
import { proxy } from "./proxy.mjs";
import { PHONE, Site, median, sleep, until, untilMember } from "./harness.mjs";

const phones = Number(process.argv[2] ?? 60);
const [IDLE_S, JOINS, SLOWDOWN] = [20, 5, 4];

/** Throttles a browser to 1/`SLOWDOWN` of the time. Returns a function that stops the throttling. */
function slowDown(browser) {
  let isSlow = true;
  const group = -browser.processGroup;
  const ended = (async () => {
    while (isSlow) {
      const began = performance.now();
      await sleep(4);
      process.kill(group, "SIGSTOP");
      await sleep((performance.now() - began) * (SLOWDOWN - 1));
      process.kill(group, "SIGCONT");
    }
  })();
  return () => {
    isSlow = false;
    return ended;
  };
}

const site = new Site();
try {
  const host = await site.serve(["--class"]);
  const way = await proxy(site, host.port);
  const link = host.link.replace(`:${host.port}/`, `:${way.port}/`);
  const [phone, times, downloads] = [await site.browser("chromium", "phone"), [], []];
  for (let round = 0; round < JOINS; round++) {
    const context = await phone.newContext();
    const page = await site.open(context, "about:blank", { viewport: PHONE });
    const [before, began, recover] = [way.received, performance.now(), slowDown(phone)];
    await page.goto(link);
    await page.waitForSelector("main[data-role=learner]");
    times.push(performance.now() - began);
    downloads.push(way.received - before);
    await recover();
    await page.click("#leave");
    await until("the phone has left", () => host.room().tabs.length === 0);
    await context.close();
  }
  console.log(
    `a slow phone is a learner after ${median(times).toFixed(0)} ms (at most ${Math.max(...times).toFixed(0)}), and has received ${median(downloads)} bytes`,
  );

  const page = await site.open(await site.browser("chromium"), (await otherSite(site)).url);
  const took = await page.evaluate(
    async ([link, count]) => {
      const [{ join }, began] = [await import("/tab/join.js"), performance.now()];
      window.tabs = await Promise.all(Array.from({ length: count }, (_, store) => join(link, { store: `s${store}` })));
      return performance.now() - began;
    },
    [host.link, phones],
  );
  console.log(`${phones} nodes are members after ${(took / 1_000).toFixed(1)} s`);

  await until("a phone leads", () => !host.room().isFounding && host.room().leader);
  const learner = await site.open(phone, link);
  await untilMember(learner);
  await sleep(5_000);
  const before = way.received;
  await sleep(IDLE_S * 1_000);
  const awake = host.room().tabs.filter(({ isAwake }) => isAwake).length;
  console.log(
    `an idle learner among ${awake} awake nodes receives ${((way.received - before) / IDLE_S).toFixed(0)} bytes a second`,
  );
} finally {
  await site.end();
}
