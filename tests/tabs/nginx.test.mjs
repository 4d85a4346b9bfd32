// Tests Live and a tab behind nginx, with TLS and under a path. The configuration is the guide's.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import {
  BINARY,
  ROOT,
  freePort,
  installed,
  screenshot,
  test,
  textOf,
  until,
  untilMember,
  untilText,
} from "./harness.mjs";

const GUIDE = readFileSync(join(ROOT, "docs/how-to/watch-native-nodes.md"), "utf8");
const DESKTOP = { viewport: { width: 1440, height: 900 } };

/** Starts nginx with the guide's `server` block, after `edit` has changed it. */
async function nginx(site, port, relayPort, edit = (server) => server) {
  const path = (name) => join(site.dir, name);
  const request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=lan.test -days 1";
  execFileSync("openssl", [...request.split(" "), "-out", path("cert.pem"), "-keyout", path("key.pem")], {
    stdio: "ignore",
  });
  const server = /```nginx\n(.*?)```/s
    .exec(GUIDE)[1]
    .replace("443 ssl", `127.0.0.1:${port} ssl`)
    .replace("127.0.0.1:8080", `127.0.0.1:${relayPort}`)
    .replace(/\S+fullchain.pem/, path("cert.pem"))
    .replace(/\S+privkey.pem/, path("key.pem"));
  const temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(
    (kind) => `${kind}_temp_path ${path(kind)};`,
  );
  const main = `daemon off; master_process off; pid ${path("nginx.pid")}; error_log stderr; events {}`;
  writeFileSync(path("nginx.conf"), `${main} http { access_log off; ${temporary.join(" ")} ${edit(server)} }`);
  return site.start(installed("nginx"), ["-e", "stderr", "-c", path("nginx.conf")]);
}

const statuses = (page) => page.$$eval(".ring [data-node]", (nodes) => nodes.map(({ dataset }) => dataset.status));
const isLive = async (page) =>
  !(await page.$("[data-testid=live].gone")) && (await statuses(page)).filter((status) => status === "up").length >= 3;
const positionOf = async (page) => Number(/\d+/.exec(await textOf(page, "[data-testid=position]")));
const open = (site, browser, url, options) => until("nginx responds", () => site.open(browser, url, options));

test("Live and a tab work behind nginx, and outlast restarts of the proxy and of the relay", async ({ site }) => {
  const port = await freePort();
  const base = `https://lan.test:${port}/lab`;
  const { host } = await site.daemons(3, undefined, base);
  const proxy = await nginx(site, port, host.port);
  const browser = await site.browser("chromium", "chromium", ["--ignore-certificate-errors"]);
  const page = await open(site, browser, `${base}/${new URL(host.live).hash}`, DESKTOP);
  await until("three nodes run", () => isLive(page));
  await untilText(page, "[data-testid=time-of-day]", /^\d\d:\d\d:\d\d UTC$/);

  assert.ok(host.link.startsWith(`${base}/tab.html`), host.link);
  const tab = await site.open(browser, host.link);
  await untilMember(tab);
  assert.deepEqual(site.complaints, []);
  await tab.close();

  for (const [name, server] of Object.entries({ proxy, relay: host })) {
    await server.kill();
    await untilText(page, "[data-testid=playback]", /Reconnecting/);
    const position = await positionOf(page);
    await screenshot(page, `reconnecting-${name}`);
    server.again();
    const restartedAt = Date.now();
    // The relay's own records move the position too, but only the nodes' make them known again.
    await until(`Live is back after the ${name}`, async () => (await positionOf(page)) > position + 50 && isLive(page));
    console.log(`Live is back ${Date.now() - restartedAt} ms after the restart of the ${name}`);
  }
  await screenshot(page, "reconnected");

  await page.keyboard.press("s");
  const [download] = await Promise.all([page.waitForEvent("download"), page.getByTestId("save-trace").click()]);
  const events = execFileSync(BINARY, ["trace", "show", await download.path()], { encoding: "utf8", maxBuffer: 1e9 });
  assert.match(events, /^\d\d:\d\d:\d\d\.\d+ UTC .* records are missing$/m);
  assert.doesNotMatch(events, /n[123] crashed/);
});

test("a proxy that replaces the Host header gets an error that names the setting", async ({ site }) => {
  const port = await freePort();
  const host = await site.serve(["--public-url", "http://other.test"]);
  await nginx(site, port, host.port, (server) => server.replace(/proxy_set_header Host .*/, ""));
  const browser = await site.browser("chromium", "chromium", ["--ignore-certificate-errors"]);
  const page = await open(site, browser, `https://lan.test:${port}/lab/${new URL(host.live).hash}`, DESKTOP);
  await untilText(page, "main", /proxy_set_header Host \$http_host/);
});
