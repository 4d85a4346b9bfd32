// Assembles the npm package in a directory that contains wasm-bindgen's output and the element bundles.
// Called by `cargo xtask package`.
import { execFileSync, spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { chmodSync, readFileSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { basename, dirname, join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { gzipSync } from "node:zlib";

const root = fileURLToPath(new URL("../..", import.meta.url));
const folder = resolve(process.argv[2]);
const esbuild = createRequire(join(root, "xtask/"))("esbuild");
const TARGET = "wasm32-unknown-unknown";
const MODULE = "quorumscope_bg.wasm";

const read = (...path) => readFileSync(join(...path), "utf8");
const json = (value) => `${JSON.stringify(value, null, 2)}\n`;
const output = (program, words) =>
  execFileSync(program, words.split(" "), { cwd: root, encoding: "utf8", maxBuffer: 1 << 26 }).trim();

const crates = JSON.parse(output("cargo", `metadata --locked --format-version 1 --filter-platform ${TARGET}`)).packages;
const { version, repository } = crates.find(({ name }) => name === "quorumscope-wasm");

/** Maps each output file to its source path. Unlisted files belong to the element. */
const sources = new Map([[MODULE, "wasm/"]]);
for (const end of [".js", "_bg.wasm", "_pbft.js", "_pbft_bg.wasm"])
  sources.set(`tab/quorumscope_tab${end}`, "web/tab/");

for (const name of ["command.js", "command_bg.wasm"]) sources.set(name, "cli/author/");

function put(name, source, text) {
  writeFileSync(join(folder, name), text);
  sources.set(name, source);
}

function take(name) {
  const text = read(folder, name);
  rmSync(join(folder, name));
  return text;
}

function scripts() {
  put("glue.js", "wasm/", take("quorumscope.js").replace(/^.*@ts-self-types.*\n/, ""));
  const packed = gzipSync(readFileSync(join(folder, MODULE)), { level: 9 }).toString("base64");
  put("packed.js", "wasm/", `// ${MODULE}, gzipped, in base64.\nexport default "${packed}";\n`);
  const options = { absWorkingDir: folder, entryPoints: ["index.js"], bundle: true, platform: "node", write: false };
  put("index.cjs", "wasm/package/src/index.js", esbuild.buildSync(options).outputFiles[0].text);
}

function types() {
  take(`${MODULE}.d.ts`);
  const [declared, loaders] = take("quorumscope.d.ts").split("export type InitInput");
  if (!loaders) throw new Error("wasm-bindgen's declarations have changed: adapt wasm/package/build.mjs");
  const text = `/// <reference lib="esnext.disposable" />\n${declared}${read(root, "wasm/package/src/init.d.ts")}`;
  for (const name of ["index.d.ts", "index.d.cts"]) put(name, "wasm/", text);
}

/** Collects the licences of the crates linked into the wasm modules, and deduplicates identical texts. */
function notices() {
  const tree = `tree --locked -p quorumscope-wasm -p quorumscope-web -p quorumscope-tab -p quorumscope-author --target ${TARGET} -e normal,no-proc-macro`;
  const linked = new Set(output("cargo", `${tree} --prefix none`).match(/^\S+ \S+/gm));
  const users = new Map();
  for (const crate of crates.filter(({ name, version, source }) => source && linked.has(`${name} v${version}`))) {
    const home = dirname(crate.manifest_path);
    const files = readdirSync(home).filter((name) => /^(licen[cs]e|copying|notice)\b/i.test(name));
    const texts = files.map((name) => read(home, name).trim());
    for (const text of texts.length > 0 ? texts : [`The crate has no licence file. See ${crate.repository}.`]) {
      users.set(text, [...(users.get(text) ?? []), `${crate.name} ${crate.version} (${crate.license})`]);
    }
  }
  const parts = [...users].map(([text, names]) => `${names.join("\n")}\n\n${text}\n`);
  const head = "The WebAssembly modules contain Rust's standard library (MIT OR Apache-2.0) and these crates.\n";
  put("THIRD-PARTY-LICENSES.txt", "Cargo.lock", [head, ...parts].join(`\n${"=".repeat(80)}\n`));
}

function provenance() {
  const describe = (name) => ({
    source: sources.get(name) ?? "wasm/package/element/, web/",
    sha256: createHash("sha256")
      .update(readFileSync(join(folder, name)))
      .digest("hex"),
  });
  // `git describe` fails when building from a source archive.
  const git = spawnSync("git", ["describe", "--always", "--dirty", "--abbrev=40", "--exclude=*"], { cwd: root });
  const commit = git.status === 0 ? String(git.stdout).trim() : null;
  const tools = {
    rustc: output("rustc", "--version"),
    "wasm-bindgen": crates.find(({ name }) => name === "wasm-bindgen").version,
    esbuild: esbuild.version,
  };
  const names = readdirSync(folder, { recursive: true }).filter((name) => statSync(join(folder, name)).isFile());
  const files = Object.fromEntries(names.sort().map((name) => [name, describe(name)]));
  writeFileSync(join(folder, "provenance.json"), json({ version, repository, commit, tools, files }));
}

const entries = ["index", "start", "workerd", "edge"].map((name) => `wasm/package/src/${name}.js`);
const tab = ["join", "worker", "worker-raft", "worker-pbft", "disk"].map((name) => `web/static/tab/${name}.js`);
for (const path of [...tab, "wasm/package/src/join.d.ts"]) put(`tab/${basename(path)}`, path, read(root, path));
for (const path of [
  ...entries,
  "wasm/package/cli.js",
  "wasm/package/README.md",
  "CHANGELOG.md",
  "LICENSE-MIT",
  "LICENSE-APACHE",
]) {
  put(basename(path), path, read(root, path));
}
const manifest = JSON.parse(read(root, "wasm/package/package.json"));
put("package.json", "wasm/package/package.json", json({ ...manifest, version, repository }));
chmodSync(join(folder, "cli.js"), 0o755);
scripts();
types();
notices();
provenance();
