// Checks the documentation's figures against their simulation runs. docs/explanation/decisions/site.md describes the `#: >` lines.
import { spawnSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "../../../tests/browser/fixtures.mjs";
import { binary, blocks, controlOf, explainers, list, read, root, scenarioFor } from "../sources.js";

const cwd = join(root, "target/site-figures");
test.beforeAll(() => mkdirSync(cwd, { recursive: true }));

function quorumscope(...words) {
  const { status, stdout, stderr } = spawnSync(binary, words, { cwd, encoding: "utf8" });
  expect(status, `${stdout}${stderr}`).toBe(0);
  return stdout;
}

const quotes = (text) => [...text.matchAll(/^#: > (.+)/gm)].map(([, quote]) => quote);

const CAPTION = /^#: (\d+)ms (.*)\n((?:#: > .*\n)*)/gm;

/** Checks that the scenario passes, and that each quoted event occurs between its caption and the previous one. */
function checkScenario(code) {
  writeFileSync(join(cwd, "figure.toml"), code);
  quorumscope("run", "figure.toml", "--trace", "figure.trace");
  const lines = quorumscope("trace", "show", "figure.trace").split("\n");
  let from = 0;
  for (const [, until, caption, below] of code.matchAll(CAPTION)) {
    const events = lines.filter((line) => from <= parseFloat(line) && parseFloat(line) <= Number(until)).join("\n");
    expect(
      quotes(below).filter((quote) => !events.includes(quote)),
      `"${caption}" follows:\n${events}`,
    ).toEqual([]);
    from = Number(until);
  }
}

/** Checks the run of each value. `run` also fails on a violation that the scenario does not expect. */
function checkControl(code) {
  const control = controlOf(code);
  expect(control, "the figure has no control").toBeTruthy();
  for (const value of control.values) {
    const scenario = scenarioFor(code, value);
    expect(scenario, `${control.label} = ${value} has no expectation`).toMatch(/^expect = \[\s*\{/m);
    checkScenario(scenario);
  }
}

for (const path of list("docs", ".md")) {
  const isChecked = ({ code }) =>
    code.startsWith("#: quorum-scope") && (explainers.includes(path) || quotes(code).length > 0);
  for (const [index, { section, code }] of blocks(read(path)).filter(isChecked).entries()) {
    test(`figure ${index + 1} of ${path}, "${section}", meets its expectations and matches its quoted events`, () => {
      if (explainers.includes(path) || controlOf(code)) checkControl(code);
      else checkScenario(code);
    });
  }
}

test("the links into the laboratory name lessons and rules that exist", () => {
  const { lessons, rules } = JSON.parse(quorumscope("reference"));
  const known = [...lessons.map(({ id }) => `learn=${id}`), ...rules.map(({ name }) => `without=${name}`)];
  const named = list("docs", ".md").flatMap(
    (path) => read(path).match(/(?<=index\.html#)(learn|without)=[\w.-]+/g) ?? [],
  );
  expect(named.length).toBeGreaterThan(0);
  expect(named.filter((name) => !known.includes(name))).toEqual([]);
});
