// The matrix rows for site generators. docs/how-to/embedding.md provides the commands; this file adds a minimal site.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { appendFileSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { CHALLENGE, TOUCH_SCREEN, answerLesson, solveChallenge } from "../element/test/exercises.mjs";
import { newTab } from "../element/test/harness.mjs";
import { GUIDE, SCENARIO, checkFigure, checkKeys, checkStarts } from "./figures.mjs";

const THREE_LINES = GUIDE.find(({ language }) => language === "md").code;
const BLOCK = `\`\`\`toml\n${SCENARIO}\n\`\`\``;
const RAW = {
  script: `<script type="application/toml" id="s">\n${SCENARIO}\n</script>\n\n<quorum-scope scenario="#s"></quorum-scope>`,
  src: '<quorum-scope src="/run.toml"></quorum-scope>',
};

const home = (link = "guide/figures.md") => `# Home\n\n[Go on](${link})\n\n${THREE_LINES}`;
const figures = (raw) => `# Figures\n\nA code block:\n\n${BLOCK}\n\nThe raw form:\n\n${RAW[raw]}\n`;
const withFrontMatter = (page) => page.replace(/^# (.*)/, "---\ntitle: $1\n---");

/** Opens the home page, follows its link to a page with both embed forms, and reloads that if `navigates` is set. */
async function visit({ page, screenshot }, url, { raw = "script", navigates = false }) {
  const all = page.locator("quorum-scope");
  await page.goto(url);
  await checkStarts(all);
  await page.evaluate(() => (window.sameDocument = true));
  await page.getByRole("link", { name: "Go on" }).first().click();
  const checkBoth = async () => {
    await all.nth(1).waitFor();
    for (const figure of await all.all()) await checkFigure(figure);
    assert.equal(await all.count(), 2);
  };
  await checkBoth();
  assert.equal(await page.evaluate(() => "sameDocument" in window), navigates, "client navigation");
  if (navigates) await page.goto(page.url().replace(/figures$/, "figures/")).then(checkBoth);
  await all.first().scrollIntoViewIfNeeded();
  await screenshot();
  await checkKeys(all.first());
  return ["three lines", "code block", `raw ${raw}`, "keys", ...(navigates ? ["client navigation"] : [])];
}

const EXERCISES = ["lesson=why-agree", "challenge=elect.toml"].map(
  (option) => `\`\`\`toml\n#: quorum-scope ${option}\n\`\`\``,
);
const courseIn = (dir) => ({
  [`${dir}/course/index.md`]: ["# Course", ...EXERCISES].join("\n\n"),
  [`${dir}/course/elect.toml`]: CHALLENGE,
});

/** Serves the site under a subpath, and plays the exercises of `courseIn` on a phone. */
async function takeCourse(project, output) {
  const phone = await newTab(project.page.context().browser(), TOUCH_SCREEN);
  try {
    await phone.route(/^https:/, (route) => route.fulfill({ contentType: "text/css", body: "" }));
    await phone.goto(`${await project.serve(".")}/${output}/course/`);
    await answerLesson(phone.locator("quorum-scope").first());
    await solveChallenge(phone.locator("quorum-scope").last());
    assert.deepEqual(phone.messages, []);
  } finally {
    await phone.close();
  }
  return "exercises";
}

/** Checks that each figure has a picture without JavaScript, and on paper before it has come into view. */
async function checkPosters({ page }, url) {
  for (const javaScriptEnabled of [false, true]) {
    const tab = await newTab(page.context().browser(), { javaScriptEnabled, viewport: { width: 720, height: 200 } });
    try {
      await tab.route(/^https:/, (route) => route.fulfill({ contentType: "text/css", body: "" }));
      await tab.goto(url);
      await tab.emulateMedia({ media: "print" });
      const figures = await tab.locator("quorum-scope").all();
      assert.equal(figures.length, 2);
      for (const figure of figures) await figure.locator("[data-node]:visible").first().waitFor();
    } finally {
      await tab.close();
    }
  }
  return "posters";
}

/** Creates a row that writes `files`, follows the guide's `recipe`, and checks the site in the `output` directory. */
function site({ tools, recipe, files, output, start = "", amend, hasCourse, hydrates, ...expectations }) {
  async function check(project) {
    const url = await project.serve(output);
    project.write(files);
    await project.follow(recipe, () => amend?.(project, url));
    const checks = await visit(project, `${url}/${start}`, expectations);
    if (!hydrates) checks.push(await checkPosters(project, project.page.url()));
    if (hasCourse) checks.push(await checkPosters(project, `${url}/course/`).then(() => takeCourse(project, output)));
    return checks;
  }
  return { tools, check };
}

const append = ({ folder }, file, text) => appendFileSync(join(folder, file), text);

const SPHINX_CONFIG = 'extensions = ["myst_parser"]\nexclude_patterns = ["node_modules"]';
const MKDOCS_CONFIG = "site_name: My site\ntheme:\n  name: material\n";
const DOCUSAURUS_CONFIG = `export default {
  title: "My site",
  url: "https://example.org",
  baseUrl: "/",
  presets: [["classic", { docs: { routeBasePath: "/" } }]],
};`;
const STARLIGHT_CONFIG = `import starlight from "@astrojs/starlight";
export default { integrations: [starlight({ title: "My site" })] };`;

const STARLIGHT_CONTENT = `import { defineCollection } from "astro:content";
import { docsLoader } from "@astrojs/starlight/loaders";
import { docsSchema } from "@astrojs/starlight/schema";
export const collections = { docs: defineCollection({ loader: docsLoader(), schema: docsSchema() }) };`;

const ANTORA_HOME = `= Home

[source,toml]
----
#: quorum-scope scenario=split-brain
----

xref:guide/figures.adoc[Go on]
`;

const ANTORA_FIGURES = `= Figures

[source,toml]
----
${SCENARIO}
----

++++
${RAW.script}
++++
`;

async function rustdoc(project) {
  const comment = (text) => text.replace(/^.*/gm, (line) => `//! ${line}`.trimEnd());
  project.write({
    "Cargo.toml": '[package]\nname = "example"\nedition = "2024"\n[workspace]',
    "src/lib.rs": `${comment(home("figures"))}\npub mod figures;`,
    "src/figures.rs": comment(figures("script")),
  });
  await project.follow("rustdoc");
  const url = pathToFileURL(join(project.folder, "target/doc/example/index.html")).href;
  return [...(await visit(project, url, {})), "from disk"];
}

async function reveal({ page, folder, write, follow, serve, screenshot }) {
  symlinkSync(join(folder, "../node_modules/reveal.js"), join(folder, "node_modules/reveal.js"));
  write({ "slides.md": [THREE_LINES, BLOCK, RAW.script, "The end"].join("\n\n---\n\n") });
  await follow("reveal.js");
  await page.goto(await serve("."));
  const figure = (slide) => page.locator("quorum-scope").nth(slide);
  await checkStarts(figure(0));
  for (const slide of [1, 2]) {
    await page.keyboard.press("ArrowRight");
    await page.waitForURL(`**/#/${slide}`);
    await checkFigure(figure(slide));
  }
  await screenshot();
  await checkKeys(figure(2));
  await page.waitForURL("**/#/3");
  return ["three lines", "code block", "raw script", "keys"];
}

/** Runs the guide's cell in a notebook with a Python kernel. A Markdown cell holds a second figure. */
async function jupyter({ page, write, start, screenshot, forgetErrors }) {
  const { code } = GUIDE.find(({ section }) => section === "Jupyter");
  const cells = [
    { cell_type: "code", source: code.trim(), metadata: {}, outputs: [], execution_count: null },
    { cell_type: "markdown", source: BLOCK, metadata: {} },
  ];
  const metadata = { kernelspec: { name: "python3", display_name: "Python 3" } };
  write({ "figure.ipynb": JSON.stringify({ cells, metadata, nbformat: 4, nbformat_minor: 4 }) });
  const token = randomUUID();
  const settings = `JUPYTER_TOKEN=${token} JUPYTER_CONFIG_DIR=.jupyter JUPYTER_DATA_DIR=.jupyter IPYTHONDIR=.ipython`;
  const url = await start(`env ${settings} jupyter notebook --no-browser --allow-root --ip 127.0.0.1`);
  await page.goto(`${url}/notebooks/figure.ipynb?token=${token}`);
  await page.getByText("Python 3 (ipykernel)").first().waitFor();
  await page.locator('.jp-Notebook-ExecutionIndicator[data-status="idle"]').waitFor({ state: "attached" });
  // Notebook 7.6.5 logs a TypeError about "schema" while it starts, before the cell has loaded our script.
  forgetErrors();
  await page.locator(".jp-CodeCell .cm-content").click();
  await page.getByRole("button", { name: /^Run this cell/ }).click();

  const figure = page.locator(".jp-OutputArea quorum-scope");
  await checkStarts(figure);
  const election = await figure.evaluateHandle((element) => {
    const heard = {};
    element.addEventListener("qs-election", ({ detail }) => Object.assign(heard, detail));
    Object.assign(element, { speed: 10, pauseAt: "election" });
    return heard;
  });
  await figure.getByRole("button", { name: "Play from the start" }).click();
  await page.waitForFunction(({ node }) => node, election);
  await screenshot();
  await checkKeys(figure);
  await checkFigure(page.locator(".jp-MarkdownCell quorum-scope"));
  return ["code cell", "code block", "keys"];
}

export const GENERATORS = {
  mdbook: site({
    recipe: "mdBook",
    output: "book",
    hasCourse: true,
    files: {
      ...courseIn("src"),
      "src/SUMMARY.md": "- [Home](index.md)\n- [Figures](guide/figures.md)\n- [Course](course/index.md)",
      "src/index.md": home(),
      "src/guide/figures.md": figures("script"),
    },
  }),
  sphinx: site({
    recipe: "Sphinx",
    output: "_build",
    files: { "conf.py": SPHINX_CONFIG, "index.md": home(), "guide/figures.md": figures("script") },
  }),
  mkdocs: site({
    recipe: "MkDocs Material",
    output: "site",
    hasCourse: true,
    files: {
      "mkdocs.yml": MKDOCS_CONFIG,
      "docs/index.md": home(),
      "docs/guide/figures.md": figures("script"),
      ...courseIn("docs"),
    },
  }),
  "mkdocs-instant": site({
    tools: "mkdocs",
    recipe: "MkDocs Material",
    output: "site",
    raw: "src",
    navigates: true,
    files: {
      "mkdocs.yml": MKDOCS_CONFIG,
      "docs/index.md": home(),
      "docs/guide/figures.md": figures("src"),
      "docs/run.toml": SCENARIO,
    },
    amend(project, url) {
      const settings = [
        "  features: [navigation.instant]",
        `site_url: ${url}/`,
        "markdown_extensions: [pymdownx.superfences]",
      ];
      append(project, "mkdocs.yml", settings.join("\n"));
    },
  }),
  docusaurus: site({
    recipe: "Docusaurus",
    output: "build",
    hydrates: true,
    raw: "src",
    navigates: true,
    files: {
      "docusaurus.config.js": DOCUSAURUS_CONFIG,
      "docs/index.md": home(),
      "docs/guide/figures.md": figures("src"),
      "static/run.toml": SCENARIO,
    },
  }),
  vitepress: site({
    recipe: "VitePress",
    output: ".vitepress/dist",
    hydrates: true,
    raw: "src",
    navigates: true,
    files: { "index.md": home(), "guide/figures.md": figures("src"), "public/run.toml": SCENARIO },
  }),
  starlight: site({
    recipe: "Starlight",
    output: "dist",
    files: {
      "astro.config.mjs": STARLIGHT_CONFIG,
      "src/content.config.ts": STARLIGHT_CONTENT,
      "src/content/docs/index.md": withFrontMatter(home("/guide/figures/")),
      "src/content/docs/guide/figures.md": withFrontMatter(figures("script")),
      "public/favicon.svg": '<svg xmlns="http://www.w3.org/2000/svg"/>',
    },
  }),
  antora: site({
    recipe: "Antora",
    output: "build/site",
    start: "manual/example.html",
    files: {
      "antora.yml": "name: manual\nversion: ~",
      "antora-playbook.yml": "content: { sources: [{ url: ., branches: HEAD }] }\nui: { bundle: { url: ./ui } }",
      "ui/layouts/default.hbs": '<!doctype html><meta charset="utf-8"><h1>{{page.title}}</h1>{{{page.contents}}}',
      "modules/ROOT/pages/example.adoc": ANTORA_HOME,
      "modules/ROOT/pages/guide/figures.adoc": ANTORA_FIGURES,
    },
    amend(project) {
      return project.run(
        "git init && git -c user.name=Test -c user.email=test@example.org commit --allow-empty -m Start",
      );
    },
  }),
  rustdoc: { check: rustdoc, version: "rustdoc --version" },
  reveal: { check: reveal },
  jupyter: { check: jupyter },
};
