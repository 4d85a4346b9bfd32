// Runs the given matrix rows (default: all) against target/package and records the results in docs/reference/embed-matrix.md.
import assert from "node:assert/strict";
import { cpSync, existsSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { OFFLINE_NPX, linkCommand, read } from "../../../docs/site/sources.js";
import { launch, serve } from "../element/test/harness.mjs";
import { GUIDE } from "./figures.mjs";
import { GENERATORS } from "./generators.mjs";
import { RUNTIMES } from "./runtimes.mjs";
import { TOOLS, install, root, shell, start, write } from "./tools.mjs";

const ROWS = { ...GENERATORS, ...RUNTIMES };
const PACKAGE = join(root, "target/package");
const REPORT = "docs/reference/embed-matrix.md";

/** Creates a project with the package installed. It is inside the tools' directory, so Node also resolves the tools. */
async function newProject(name, tools, page, servers) {
  const folder = join(await install(tools), `project-${name}`);
  rmSync(folder, { recursive: true, force: true });
  cpSync(PACKAGE, join(folder, "node_modules/quorumscope"), { recursive: true });
  linkCommand(folder);
  const { dependencies } = JSON.parse(readFileSync(join(folder, "../package.json")));
  write(folder, { "package.json": JSON.stringify({ dependencies: { ...dependencies, quorumscope: "*" } }) });
  const run = (command) => shell(tools, command, folder);
  const keep = (server) => {
    servers.push(server);
    return server.url;
  };
  return {
    folder,
    page,
    run,
    write: (files) => write(folder, files),
    serve: (path) => serve(join(folder, path)).then(keep),
    start: (command) => start(tools, command, folder).then(keep),
    screenshot: () => page.screenshot({ path: join(root, `target/embed-matrix/${name}.png`) }),
    /** Writes the files of one of the guide's recipes, calls `amend`, and runs the recipe's commands. */
    async follow(recipe, amend) {
      const steps = GUIDE.filter(({ section }) => section === recipe);
      assert.ok(steps.length > 0, `docs/how-to/embedding.md has no recipe "${recipe}"`);
      for (const { file, code } of steps) if (file) write(folder, { [file]: code });
      await amend?.();
      for (const { file, code } of steps) if (!file) await shell(tools, code, folder, OFFLINE_NPX);
    },
  };
}

/** Runs one matrix row and returns its cells for the report. */
async function runRow(browser, name) {
  const { tools = name, check, version } = ROWS[name];
  const pinned = Object.values(TOOLS[tools]).flat();
  let versions = pinned
    .filter((pin) => tools !== "bundlers" || pin.startsWith(`${name}@`))
    .slice(0, 2)
    .join(", ");
  const [servers, errors] = [[], []];
  const page = await browser.newPage({ viewport: { width: 1440, height: 900 } });
  page.on("pageerror", (error) => errors.push(error.stack || error.message));
  page.on("console", (message) => message.type() === "error" && errors.push(message.text()));
  // Stub external requests, because some themes load web fonts.
  await page.route(/^https:/, (route) => route.fulfill({ contentType: "text/css", body: "" }));
  try {
    const project = await newProject(name, tools, page, servers);
    if (version) versions = (await project.run(version)).split(" (")[0];
    const checks = await check({ ...project, forgetErrors: () => errors.splice(0) });
    assert.deepEqual(errors, []);
    return [name, versions, "passed", checks.join(", ")];
  } catch (error) {
    console.error(`${name}: ${error.stack}`, ...errors);
    process.exitCode = 1;
    return [name, versions, "**failed**", ""];
  } finally {
    await page.close();
    for (const server of servers) server.close();
  }
}

function record(row) {
  const [head, table] = read(REPORT).split(/(?<=\| --- \| --- \| --- \| --- \|\n)/);
  const known = [row, ...(table?.split("\n") ?? [])];
  const rows = Object.keys(ROWS).flatMap((name) => known.find((line) => line.startsWith(`| ${name} |`)) ?? []);
  write(root, { [REPORT]: `${head}${rows.join("\n")}\n` });
}

function reject(message) {
  console.error(`error: ${message}`);
  process.exit(2);
}

const names = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(ROWS);
const unknown = names.find((name) => !Object.hasOwn(ROWS, name));
if (unknown) reject(`there is no row "${unknown}"; the rows are ${Object.keys(ROWS).join(", ")}`);
if (!existsSync(PACKAGE)) reject("build the package first: cargo xtask package");

await install("node26");
const browser = await launch();
for (const name of names) {
  const began = performance.now();
  const row = `| ${(await runRow(browser, name)).join(" | ")} |`;
  console.log(`${row} ${((performance.now() - began) / 1000).toFixed(0)} s`);
  record(row);
}
await browser.close();
