// The matrix rows for runtimes, bundlers and frameworks.
import assert from "node:assert/strict";
import { blocks, read } from "../../../docs/site/sources.js";
import { SCENARIO, checkFigure, checkKeys } from "./figures.mjs";

const CASES = 'import { runAll } from "./cases.mjs";';
const TEXT = JSON.stringify(SCENARIO);
const example = (wanted) => blocks(read("wasm/package/README.md")).find(({ language }) => language === wanted).code;
const html = (script) => `<!doctype html><div id="app"></div><script type="module" src="${script}"></script>`;

/** Adds the package's tests to a project. Returns their output under the current Node, as the expected output. */
async function addCases({ write, run }) {
  write({ "cases.mjs": read("wasm/package/test/cases.mjs"), "print.mjs": `${CASES} runAll().then(console.log);` });
  const printed = await run(`"${process.execPath}" print.mjs`);
  assert.match(printed, /^[1-9]\d* passed/);
  return printed;
}

function runtime(command, { flags = "" } = {}) {
  async function check(project) {
    const expected = await addCases(project);
    assert.equal(await project.run(`${command} print.mjs`), expected);
    project.write({ "common.cjs": example("cjs"), "using.mjs": example("ts") });
    assert.match(await project.run(`${command} ${flags} common.cjs`), /^[0-9a-f]{16}$/);
    await project.run(`${command} using.mjs`);
    return ["package tests", "CommonJS", "`using`"];
  }
  return { check, version: `${command.split(" ")[0]} --version` };
}

const WORKERD_CONFIG = (wasm) => `using Workerd = import "/workerd/workerd.capnp";
const config :Workerd.Config = (services = [(name = "tests", worker = (
  compatibilityDate = "2026-12-01",
  modules = [(name = "worker.js", esModule = embed "worker.js"), (name = "${wasm}", wasm = embed "${wasm}")],
))]);`;

async function workerd(project) {
  const { write, run } = project;
  const expected = await addCases(project);
  write({ "worker.js": `${CASES} export default { async test() { console.log(await runAll()); } };` });
  await run("wrangler deploy worker.js --dry-run --name tests --compatibility-date 2026-12-01 --outdir out");
  write({ "out/config.capnp": WORKERD_CONFIG(await run("cd out && ls *.wasm")) });
  assert.match(await run("workerd test out/config.capnp 2>&1"), new RegExp(expected));
  return ["package tests"];
}

async function typescript({ write, run }) {
  const wrong = '// @ts-expect-error\nnew Simulation({ protocol: "gossip" });';
  write({
    "using.mts": example("ts") + wrong,
    "common.cts": `import { init, Simulation } from "quorumscope";\ninit();\n${wrong}`,
    "element.mts": blocks(read("docs/reference/element.md")).find(({ language }) => language === "js").code,
  });
  await run("tsc --noEmit --strict --target es2022 --module node16 using.mts common.cts element.mts");
  return ["types of ESM, CommonJS and the element"];
}

const IMPORTS = `${CASES} import { create } from "quorumscope/element";`;
const IN_BROWSER = `window.outcome = runAll(); create(document.getElementById("app"), { scenario: ${TEXT} });`;

async function checkBundle(page, url, expected) {
  await page.goto(url);
  await checkFigure(page.locator("quorum-scope"));
  assert.equal(await page.evaluate(() => window.outcome), expected);
  return ["package tests", "`create` (text and picture)"];
}

function bundler(command) {
  async function check(project) {
    const expected = await addCases(project);
    project.write({
      "main.js": IMPORTS + IN_BROWSER,
      "index.html": html("main.js"),
      "dist/index.html": html("main.js"),
    });
    await project.run(command);
    return checkBundle(project.page, await project.serve("dist"), expected);
  }
  return { tools: "bundlers", check };
}

async function next(project) {
  const expected = await addCases(project);
  const route = (runtime) => `import { runAll } from "../cases.mjs";
    export const runtime = "${runtime}";
    export const GET = async () => new Response(await runAll());`;
  project.write({
    "app/cases.mjs": read("wasm/package/test/cases.mjs"),
    "app/layout.js": "export default ({ children }) => <html><body>{children}</body></html>;",
    "app/page.js": `"use client"; import { useEffect } from "react"; ${IMPORTS}
      export default function Page() { useEffect(() => { ${IN_BROWSER} }, []); return <div id="app" />; }`,
    "app/nodejs/route.js": route("nodejs"),
    "app/edge/route.js": route("edge"),
    "public/favicon.ico": "",
  });
  await project.run("next build");
  const url = await project.start("next start --hostname 127.0.0.1 --port 0");
  for (const runtime of ["nodejs", "edge"]) assert.equal(await (await fetch(`${url}/${runtime}`)).text(), expected);
  return [...(await checkBundle(project.page, url, expected)), "Node route", "edge route"];
}

/** Creates a framework's row. `main` must mount the component in `target` with `props` and define `window.unmount`. */
function framework(recipe, main, files = {}) {
  async function check({ page, write, follow, run, serve }) {
    const head = `const target = document.getElementById("app"), props = { scenario: ${TEXT} };`;
    write({ ...files, "index.html": html("main.js"), "main.js": head + main });
    await follow(recipe);
    await run("vite build");
    await page.goto(await serve("dist"));
    const figure = page.locator("quorum-scope");
    await checkFigure(figure);
    await checkKeys(figure);
    const element = await figure.elementHandle();
    await element.evaluate(async (element) => {
      await Object.assign(element, { speed: 20, pauseAt: "none" }).reset();
      await element.play();
    });
    await page.getByText(/^Leader: n\d/).waitFor();
    await page.evaluate(() => window.unmount());
    assert.equal(await element.evaluate((element) => element.state), "idle");
    return ["component (text and picture)", "keys"];
  }
  return { tools: "bundlers", check };
}

export const RUNTIMES = {
  react: framework(
    "React",
    `import { createElement } from "react"; import { createRoot } from "react-dom/client"; import Figure from "./Figure.jsx";
     const root = createRoot(target); root.render(createElement(Figure, props)); window.unmount = () => root.unmount();`,
  ),
  vue: framework(
    "Vue",
    `import { createApp } from "vue"; import Figure from "./Figure.vue";
     const app = createApp(Figure, props); app.mount(target); window.unmount = () => app.unmount();`,
  ),
  svelte: framework(
    "Svelte",
    `import { mount, unmount } from "svelte"; import Figure from "./Figure.svelte";
     const app = mount(Figure, { target, props }); window.unmount = () => unmount(app);`,
    {
      "vite.config.mjs":
        'import { svelte } from "@sveltejs/vite-plugin-svelte"; export default { plugins: [svelte()] };',
    },
  ),
  node26: runtime("node"),
  deno: runtime("deno run", { flags: "--allow-read" }),
  bun: runtime("bun"),
  workerd: { check: workerd, version: "workerd --version" },
  typescript: { tools: "bundlers", check: typescript },
  vite: bundler("vite build"),
  webpack: bundler("webpack ./main.js --mode production"),
  esbuild: bundler("esbuild main.js --bundle --outdir=dist"),
  rollup: bundler("rollup main.js --dir dist --plugin node-resolve"),
  next: { check: next },
};
