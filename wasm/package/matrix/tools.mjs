// Installs the matrix's pinned tool sets into target/embed-matrix/tools and caches them there.
import { execFile } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { delimiter, dirname, join } from "node:path";
import { promisify } from "node:util";
import { root } from "../../../docs/site/sources.js";
import { startServer } from "../../../docs/site/test/server.js";

export { root };

const REACT = ["react@19.3.1", "react-dom@19.3.1"];

export const TOOLS = {
  node26: { npm: ["node@26.15.1"] },
  deno: { npm: ["deno@2.9.6"] },
  bun: { npm: ["bun@1.5.0"] },
  workerd: { npm: ["wrangler@4.173.1"] },
  bundlers: {
    npm: [
      "vite@8.4.5",
      "webpack@5.114.2",
      "webpack-cli@7.3.3",
      "esbuild@0.28.2",
      "rollup@5.2.1",
      "@rollup/plugin-node-resolve@16.1.0",
      "typescript@7.1.2",
      "vue@3.5.48",
      "@vitejs/plugin-vue@6.1.2",
      "svelte@5.63.0",
      "@sveltejs/vite-plugin-svelte@7.4.0",
      ...REACT,
    ],
  },
  next: { npm: ["next@16.5.3", ...REACT] },
  docusaurus: { npm: ["@docusaurus/core@3.10.2", "@docusaurus/preset-classic@3.10.2", ...REACT] },
  vitepress: { npm: ["vitepress@1.6.4"] },
  starlight: { npm: ["@astrojs/starlight@0.43.1", "astro@7.5.1"] },
  antora: { npm: ["antora@3.1.15"] },
  reveal: { npm: ["reveal.js@6.0.2"] },
  pictures: { npm: ["pixelmatch@8.0.0", "pngjs@7.0.0"] },
  sphinx: { pip: ["sphinx@9.0.4", "myst-parser@5.2.0"] },
  mkdocs: { pip: ["mkdocs-material@9.8.2", "mkdocs@1.6.1"] },
  jupyter: { pip: ["notebook@7.6.5", "ipykernel@7.4.0"] },
  mdbook: { cargo: ["mdbook@0.5.4"] },
  rustdoc: {},
};

const QUIET = {
  CI: "1",
  NO_COLOR: "1",
  ASTRO_TELEMETRY_DISABLED: "1",
  NEXT_TELEMETRY_DISABLED: "1",
  WRANGLER_SEND_METRICS: "false",
  DENO_NO_UPDATE_CHECK: "1",
};

const folderOf = (name) => join(root, "target/embed-matrix/tools", name);

/** Returns an environment with a tool set and Node 26 on PATH. */
function environment(tools) {
  const folders = [tools, "node26"].map(folderOf);
  const path = folders.flatMap((folder) => [join(folder, "bin"), join(folder, "node_modules/.bin")]);
  return { ...process.env, ...QUIET, PATH: [...path, process.env.PATH].join(delimiter) };
}

/** Starts a server. Resolves to `{ url, close }`. */
export const start = (tools, command, cwd) =>
  startServer("sh", ["-c", `exec ${command}`], { cwd, env: environment(tools) });

/** Runs a shell command with further environment `variables`, and returns its trimmed stdout. */
export async function shell(tools, command, cwd, variables = {}) {
  const env = { ...environment(tools), ...variables };
  try {
    const { stdout } = await promisify(execFile)("sh", ["-ec", command], { cwd, env, maxBuffer: 1 << 26 });
    return stdout.trim();
  } catch (error) {
    throw new Error(`\`${command}\` failed in ${cwd}:\n${error.stdout}${error.stderr}`);
  }
}

/** Writes `files`, an object that maps relative paths to contents. */
export function write(folder, files) {
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true });
    writeFileSync(join(folder, name), text);
  }
}

/** Installs a tool set unless the pinned versions are already installed. Returns its directory. */
export async function install(name) {
  const { npm, pip, cargo } = TOOLS[name];
  const folder = folderOf(name);
  const stamp = join(folder, "installed.json");
  const wanted = JSON.stringify(TOOLS[name]);
  if (existsSync(stamp) && readFileSync(stamp, "utf8") === wanted) return folder;
  rmSync(folder, { recursive: true, force: true });
  write(folder, { "package.json": '{ "private": true }' });
  const run = (command) => shell(name, command, folder);
  if (npm) await run(`npm install --no-audit --no-fund --save-exact ${npm.join(" ")}`);
  if (pip) await run(`python3 -m venv . && bin/pip install --no-compile ${pip.join(" ").replaceAll("@", "==")}`);
  if (cargo) await run(`cargo install --locked --debug --root . ${cargo.join(" ")}`);
  writeFileSync(stamp, wanted);
  return folder;
}
