// Fault-injection test with three daemons and two tabs: `node tests/tabs/chaos.mjs [MINUTES] [SEED]`.
//
// One tab runs in Chromium and one in Firefox. Tab and REST clients read and write registers, whose history
// `quorumscope analyze` checks. They also write unique keys, and every acknowledged key must exist at the end.
// The executable needs the feature `analyzer`.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { BINARY, ENGINES, ROOT, Site, call, sleep, until, untilMember } from "./harness.mjs";
import { proxy } from "./proxy.mjs";

const [minutes, seed] = [Number(process.argv[2] ?? 10), Number(process.argv[3] ?? 1)];
/** The clients move to a new register after this many operations, which keeps the check short. */
const OPERATIONS_PER_REGISTER = 40;
/** An operation with no response within this time has an unknown outcome. */
const TIMEOUT_MS = 8_000;

let state = seed;
function below(bound) {
  state = (state * 48_271) % 2_147_483_647;
  return state % bound;
}

const site = new Site();
process.on("SIGINT", () => site.end().then(() => process.exit(130)));
try {
  let relay = await site.relay();
  const { host, nodes, ask } = await site.daemons(3, relay);
  const tabs = [];
  const open = async (tab) => {
    tab.browser = await site.browser(tab.engine);
    tab.page = await site.open(tab.browser, tab.link);
    return tab.page;
  };
  for (const engine of ENGINES) {
    const way = await proxy(site, relay.port);
    tabs.push({ engine, way, link: host.link.replace(`:${relay.port}/`, `:${way.port}/`) });
    tabs.at(-1).node = (await untilMember(await open(tabs.at(-1)))).node;
    await host.seat(tabs.at(-1).node);
  }

  const rest = async (id, method, key, body) => {
    const response = await ask(id, `/kv/${key}`, { method, body });
    if (response.status === 307)
      return rest(
        Number(new URL(response.headers.get("location")).port) - Number(new URL(response.url).port) + id,
        method,
        key,
        body,
      );
    if (response.status === 404) return null;
    return response.ok ? (await response.json()).value : Promise.reject(new Error(`status ${response.status}`));
  };
  const clients = [
    ...tabs.map((tab) => ({
      name: tab.engine,
      get: (key) => call(tab.page, "get", key),
      set: (key, value) => call(tab.page, "set", key, value),
    })),
    {
      name: "REST",
      get: (key) => rest(1 + below(3), "GET", key),
      set: (key, value) => rest(1 + below(3), "PUT", key, value),
    },
  ];
  const [history, acknowledged, end] = [[], [], Date.now() + minutes * 60_000];
  let [operations, processes] = [0, 0];
  const within = (promise) =>
    Promise.race([promise, sleep(TIMEOUT_MS).then(() => Promise.reject(new Error("timeout")))]);
  async function work(client) {
    let own = processes++;
    client.done = 0;
    while (Date.now() < end) {
      const [number, writes] = [++operations, below(2) === 0];
      const register = Math.floor(number / OPERATIONS_PER_REGISTER);
      const note = (type, value) =>
        history.push(
          `{:index ${history.length}, :time ${process.hrtime.bigint()}, :type :${type}, :process ${own}, :f :${writes ? "write" : "read"}, :value [${register} ${value ?? "nil"}]}`,
        );
      note("invoke", writes ? number : null);
      try {
        const found = await within(writes ? client.set(`r${register}`, `${number}`) : client.get(`r${register}`));
        note("ok", writes ? number : found);
        client.done++;
        await within(client.set(`own${number}`, "1")).then(
          () => acknowledged.push(`own${number}`),
          () => {},
        );
      } catch {
        note(writes ? "info" : "fail", writes ? number : null);
        own = processes++;
        await sleep(1_000);
      }
      await sleep(100);
    }
  }

  const lasting = () => sleep(2_000 + below(10_000));
  const cut = (id, peers) =>
    ask(id, "/faults", {
      method: "PUT",
      body: JSON.stringify({ cut: peers.map((peer) => `n${peer}`) }),
      headers: { "Content-Type": "application/json" },
    });
  const signal = (tab, name) => spawnSync("pkill", [`-${name}`, "-g", `${tab.browser.processGroup}`]);
  /** Injects a fault, waits for a random time, and recovers from it. */
  const temporarily = async (inject, recover) => {
    await inject();
    await lasting();
    return recover();
  };
  const faults = {
    reload: (tab) => tab.page.reload(),
    freeze: (tab) =>
      temporarily(
        () => signal(tab, "STOP"),
        () => signal(tab, "CONT"),
      ),
    "killed browser": (tab) =>
      temporarily(
        () => tab.browser.kill(),
        () => open(tab),
      ),
    "cut tab": (tab) =>
      temporarily(
        () => (tab.way.isCut = true),
        () => tab.way.heal(),
      ),
    "killed relay": () =>
      temporarily(
        () => relay.kill(),
        () => (relay = relay.again()),
      ),
    "killed daemon": (_, id) =>
      temporarily(
        () => nodes[id - 1].kill(),
        () => (nodes[id - 1] = nodes[id - 1].again()),
      ),
    "cut daemon": (_, id) => {
      const isolate = async () =>
        assert.ok(
          (
            await until("a daemon", () =>
              cut(
                id,
                [1, 2, 3].filter((peer) => peer !== id),
              ),
            )
          ).ok,
        );
      return temporarily(isolate, () => cut(id, []));
    },
    // With two daemons down, only the tabs' votes make a majority.
    "two killed daemons": (tab, id) => Promise.all([id, (id % 3) + 1].map((id) => faults["killed daemon"](tab, id))),
    "tab leads": (tab) =>
      host.room().leader <= 3 &&
      ask(host.room().leader, "/raft/transfer", {
        method: "POST",
        body: JSON.stringify({ to: `n${tab.node}` }),
        headers: { "Content-Type": "application/json" },
      }).catch(() => {}),
  };
  const counts = {};
  async function disturb() {
    while (Date.now() < end) {
      const name = Object.keys(faults)[below(Object.keys(faults).length)];
      counts[name] = (counts[name] ?? 0) + 1;
      await faults[name](tabs[below(2)], 1 + below(3));
      await sleep(1_000 + below(4_000));
    }
  }
  await Promise.all([disturb(), ...clients.map(work)]);

  for (const tab of tabs) assert.equal((await untilMember(tab.page)).node, tab.node, `${tab.engine} has kept its id`);
  const lost = [];
  for (const key of acknowledged) {
    const [found] = await until(`the read of ${key}`, async () => [await rest(1, "GET", key)]);
    if (found !== "1") lost.push(key);
  }
  mkdirSync(join(ROOT, "target"), { recursive: true });
  const file = join(ROOT, "target/tabs-chaos.edn");
  writeFileSync(file, `${history.join("\n")}\n`);
  const check = spawnSync(BINARY, ["analyze", file], { encoding: "utf8" });
  console.log(
    `faults: ${Object.entries(counts)
      .map(([name, count]) => `${count} × ${name}`)
      .join(", ")}`,
  );
  console.log(
    `operations on registers: ${operations}; with a result: ${clients.map(({ name, done }) => `${done} by ${name}`).join(", ")}`,
  );
  console.log(`acknowledged keys: ${acknowledged.length}; lost: ${lost.length}\n${check.stdout.split("\n")[0]}`);
  assert.deepEqual([lost, check.status], [[], 0], `see ${file}`);
  assert.ok(clients.every(({ done }) => done > 0));
} finally {
  await site.end();
}
