// Runs the code blocks of the documentation. docs/explanation/decisions/site.md says which test covers which block.
import { execFileSync, spawnSync } from "node:child_process";
import { existsSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { EXTRAS, expect, record, test, tool } from "../../../tests/browser/fixtures.mjs";
import { methods } from "../generated.js";
import { OFFLINE_NPX, binary, blocks, documents, linkCommand, list, read, root } from "../sources.js";

const cwd = join(root, "target/site-examples");

test.use({ siteOptions: { dir: join(root, "target/package") } });
test.beforeAll(() => {
  rmSync(cwd, { recursive: true, force: true });
  mkdirSync(join(cwd, "node_modules"), { recursive: true });
  symlinkSync(join(root, "target/package"), join(cwd, "node_modules/quorumscope"));
  linkCommand(cwd);
  for (const dir of ["scenarios", "tests"]) symlinkSync(join(root, dir), join(cwd, dir));
});

const MATRIX = read("wasm/package/matrix/generators.mjs") + read("wasm/package/matrix/runtimes.mjs");

const GATE = ["xtask/src/gate.rs", ...list("xtask/src/gate", ".rs")].map(read).join("");

/** The Rust blocks of these pages are doctests, or Rust tests compare them with code that is compiled. */
const RUST_GUIDES = [
  "docs/how-to/keep-state-on-disk.md",
  "docs/how-to/operate-an-application.md",
  "docs/how-to/test-a-state-machine.md",
  "docs/how-to/upgrade-a-state-machine.md",
  "docs/tutorials/library.md",
  "docs/tutorials/own-cluster.md",
  "docs/tutorials/state-machine.md",
];

function isTestedElsewhere(path, { section, language }) {
  const isRecipe = path === "docs/how-to/embedding.md" && (language === "md" || MATRIX.includes(`"${section}"`));
  const isCompiled = language === "rust" && RUST_GUIDES.includes(path);
  // `./test template template-browser template-native` runs these commands.
  const isTemplate = path === "docs/how-to/headless.md" && language === "sh";
  // tests/tabs/nginx.test.mjs runs this configuration.
  const isProxy = path === "docs/how-to/watch-native-nodes.md" && language === "nginx";
  return (
    isRecipe || isCompiled || isTemplate || isProxy || `${path} ${language}` === "docs/reference/scenarios.md toml"
  );
}

/** Searches can run for minutes, so they are limited to one seed or one second. */
const LIMITS = { explore: "--seeds 6..7", "model-check": "--max-seconds 1" };

function quorumscope(line) {
  const command = line.split(" ")[0];
  const limited = LIMITS[command] ? `${line.replace(/ --(seeds|max-seconds) \S+/, "")} ${LIMITS[command]}` : line;
  const { status, stdout, stderr } = spawnSync("sh", ["-c", `"$0" ${limited}`, binary], { cwd, maxBuffer: 1 << 26 });
  const allowed = [0, /--rule-off|--liars/.test(line) && 1, command === "model-check" && 4];
  expect(allowed.includes(status), `quorumscope ${limited} ended with ${status}:\n${stdout}${stderr}`).toBeTruthy();
}

function npx(line) {
  const env = { ...process.env, ...OFFLINE_NPX };
  const { status, stdout, stderr } = spawnSync("sh", ["-c", line], { cwd, env, maxBuffer: 1 << 26 });
  expect(status, `${line} ended with ${status}:\n${stdout}${stderr}`).toBe(0);
}

function programExists(line) {
  const tarballVersion = line.match(/^npm install .*quorumscope-(\S+)\.tgz$/)?.[1];
  if (tarballVersion) return tarballVersion === JSON.parse(read("target/package/package.json")).version;
  // `./test wasm-node wasm-browser` runs these commands.
  if (line.startsWith("wasm-pack test ")) return GATE.includes(`"${line}"`);
  const tested = line.match(/^(?:\w+=\S+ )?cargo test .*-p (quorumscope-[\w-]+)/)?.[1];
  if (tested) return read("Cargo.lock").includes(`name = "${tested}"`);
  const task = line.match(/^cargo xtask (\S+)/)?.[1];
  if (task) return new RegExp(`Task::${task.replaceAll("-", "")}\\b`, "i").test(read("xtask/src/main.rs"));
  const [, crate, kind, name] = line.match(/(?:-p quorumscope-|-path extras\/)(\w+)\S* .*--(bin|example) (\S+)/) ?? [];
  const dir = { bench: "extras/bench", redb: "extras/stores/redb", sqlite: "extras/stores/sqlite" }[crate] ?? crate;
  const path = crate
    ? `${dir}/${kind === "bin" ? "src/bin" : "examples"}/${name}`
    : line.replace(/^node /, "").split(" ")[0];
  return [path, `${path}.rs`].some((path) => existsSync(join(root, path)));
}

function shell({ code }) {
  for (const line of code
    .replace(/(^| +)#.*/gm, "")
    .split("\n")
    .filter(Boolean)) {
    const own = line.match(/^(?:quorumscope|cargo sweep-cli|cargo run .*-p quorumscope --) (.*)/);
    if (own) quorumscope(own[1]);
    else if (line.startsWith("npx quorumscope ")) npx(line);
    else expect(programExists(line), `no program is known for: ${line}`).toBeTruthy();
  }
}

/** Runs all commands of a page about real nodes in one shell. After a command ending in `&`, waits until it is up. */
function session(path, examples) {
  const serve = `serve() {
    n=$((n + 1))
    "$@" >"$n.out" 2>&1 &
    until grep -qs 'Try,\\|"started"' "$n.out"; do kill -0 $! || { cat "$n.out"; exit 1; }; sleep 0.1; done
  }`;
  const commands = examples.map(({ code }) =>
    code.replace(/^(.*) &$/gm, "serve $1").replace(/^curl /gm, "curl --fail --retry 9 "),
  );
  const script = ["set -ex", "trap 'kill $(jobs -p); wait' EXIT", serve, ...commands].join("\n");
  const dir = join(cwd, path);
  mkdirSync(dir, { recursive: true });
  const env = { ...process.env, PATH: `${dirname(binary)}:${process.env.PATH}` };
  const { status, stdout, stderr } = spawnSync("bash", ["-c", script], { cwd: dir, env, timeout: 180_000 });
  expect(status, `${stdout}${stderr}`).toBe(0);
}

async function inBrowser({ context, site }, html, script = "") {
  site.files.set("/index.html", `<!doctype html><body>${html}`).set("/example.js", script);
  const tab = record(await context.newPage());
  await tab.goto(site.url);
  await tab.evaluate(() => import("/example.js"));
  await tab.locator("quorum-scope").first().waitFor();
  await tab.locator("quorum-scope").evaluateAll((all) => Promise.all(all.map((one) => one.ready)));
  expect(tab.messages).toEqual([]);
  await tab.close();
}

function script({ code, language }, fixtures) {
  if (code.includes("quorumscope/element"))
    return inBrowser(fixtures, "", code.replace("quorumscope/element", "/element.js"));
  const input = tool("esbuild").transformSync(code, { loader: "ts", target: "node26" }).code;
  execFileSync(process.execPath, [`--input-type=${language === "cjs" ? "commonjs" : "module"}`], { cwd, input });
}

const isFederation = ({ file }) => ["federation.toml", "range.toml"].includes(file);

const RUNNERS = {
  sh: shell,
  js: script,
  cjs: script,
  ts: script,
  html: ({ code }, fixtures) => inBrowser(fixtures, `${code}<script src="quorum-scope.js"></script>`),
  toml({ code, file }) {
    writeFileSync(join(cwd, file ?? "example.toml"), code);
    const isLesson = /^\[\[page\]\]$/m.test(code);
    const own = /^goals = /m.test(code) ? "challenge check" : isLesson ? "lesson" : "run";
    const command = isFederation({ file }) ? "federation run" : own;
    // The site's build runs the figures, and figures.test.js checks their captions.
    if (!code.startsWith("#: quorum-scope")) quorumscope(`${command} ${file ?? "example.toml"}`);
  },
};

/** Blocks in these languages contain sample output and are not run. */
const OUTPUT = ["", "text", "json"];

/** A line with a command or an option that only an executable with the extras has. `cli/src/extras.rs` lists them. */
const EXTRA_COMMAND =
  /^.*\bquorumscope (?:(?:analyze|watch|trace convert|federation|agent|shards|test)(?!\S)|.* --(?:federation|shards)(?!\S)).*$/gm;

const needsExtra = (example) =>
  example.language === "sh" ? example.code.search(EXTRA_COMMAND) >= 0 : isFederation(example);
const startsServer = (examples) => examples.some(({ code }) => / &$/m.test(code));

/** Returns the examples and the commands that need no extra. The commands of a session depend on each other. */
function withoutExtras(examples) {
  const isSession = startsServer(examples);
  return examples.flatMap((example) => {
    if (example.language !== "sh") return needsExtra(example) ? [] : [example];
    const code = example.code.replace(EXTRA_COMMAND, "");
    return isSession || !code.trim() ? [] : [{ ...example, code }];
  });
}

async function runExamples(path, examples, fixtures) {
  const inSession = startsServer(examples) ? examples.filter(({ language }) => language === "sh") : [];
  if (inSession.length > 0) session(path, inSession);
  for (const example of examples.filter((example) => !inSession.includes(example))) {
    expect(
      RUNNERS[example.language],
      `no test runs the ${example.language} block of "${example.section}"`,
    ).toBeTruthy();
    await RUNNERS[example.language](example, fixtures);
  }
}

for (const path of documents()) {
  const examples = blocks(read(path)).filter(
    (block) => !OUTPUT.includes(block.language) && !isTestedElsewhere(path, block),
  );
  const define = (title, details, selected) => {
    if (selected.length > 0)
      test(title, details, ({ context, site }) => runExamples(path, selected, { context, site }));
  };
  if (examples.some(needsExtra)) {
    define(`the examples of ${path} work`, EXTRAS, examples);
    define(`the examples of ${path} that need no extra work`, {}, withoutExtras(examples));
  } else {
    define(`the examples of ${path} work`, {}, examples);
  }
}

test("the JavaScript reference lists the methods that the package declares", () => {
  const [declared] = read("target/package/index.d.ts").match(/^export class Simulation \{[\s\S]*?^\}/m);
  const documented = ["free(): void", ...methods().map(({ signature }) => signature)];
  expect(documented.sort()).toEqual(declared.match(/(?<=^ +)\w+\(.*(?=;$)/gm).sort());
});
