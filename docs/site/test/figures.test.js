// Checks the documentation's figures against their simulation runs. docs/explanation/decisions/site.md describes the `#: >` lines.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import test from "node:test";
import { binary, blocks, explainers, list, read, root } from "../sources.js";

const cwd = join(root, "target/site-figures");
mkdirSync(cwd, { recursive: true });

function quorumscope(...words) {
  const { status, stdout, stderr } = spawnSync(binary, words, { cwd, encoding: "utf8" });
  assert.equal(status, 0, `${stdout}${stderr}`);
  return stdout;
}

const quotes = (text) => [...text.matchAll(/^#: > (.+)/gm)].map(([, quote]) => quote);

/** Checks that the quotes still equal the lesson page's captions. The lesson tests check the captions themselves. */
function checkLessonPage(code, lesson, number) {
  const page = read(`web/figure/lessons/${lesson}.toml`).split("\n[[page]]\n")[number];
  const captions = [...page.matchAll(/\{ at = "\w+", say = "(.+?)"/g)].map(([, caption]) => caption);
  assert.deepEqual(quotes(code), captions);
}

/** Checks that the scenario passes, and that each quoted event occurs between its caption and the previous one. */
function checkScenario(code) {
  writeFileSync(join(cwd, "figure.toml"), code);
  quorumscope("run", "figure.toml", "--trace", "figure.trace");
  const lines = quorumscope("trace", "show", "figure.trace").split("\n");
  const found = [];
  let from = 0;
  for (const [, until, below] of code.matchAll(/^#: (\d+)ms .*\n((?:#: > .*\n)*)/gm)) {
    const events = lines.filter((line) => from <= parseFloat(line) && parseFloat(line) <= Number(until)).join("\n");
    found.push(...quotes(below).filter((quote) => events.includes(quote)));
    from = Number(until);
  }
  assert.deepEqual(found, quotes(code));
}

for (const path of list("docs", ".md")) {
  const isChecked = ({ code }) => code.startsWith("#: quorum-scope") && (explainers.includes(path) || quotes(code).length > 0);
  for (const { section, code } of blocks(read(path)).filter(isChecked)) {
    test(`the figure of "${section}" in ${path} matches its quoted events`, () => {
      assert.notDeepEqual(quotes(code), [], "it quotes no event");
      const [, lesson, number] = code.match(/^.* scenario=([\w-]+)\/(\d+)/) ?? [];
      if (lesson) checkLessonPage(code, lesson, number);
      else checkScenario(code);
    });
  }
}

test("the links into the laboratory name lessons and rules that exist", () => {
  const { lessons, rules } = JSON.parse(quorumscope("reference"));
  const known = [...lessons.map(({ id }) => `learn=${id}`), ...rules.map((rule) => `without=${rule}`)];
  const named = list("docs", ".md").flatMap((path) => read(path).match(/(?<=index\.html#)(learn|without)=[\w.-]+/g) ?? []);
  assert.ok(named.length > 0);
  assert.deepEqual(named.filter((name) => !known.includes(name)), []);
});
