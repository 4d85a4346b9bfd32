// Pages generated from the code. Each is `{ url, source, markdown }`; a link to `source` resolves to the page.
import { execFileSync } from "node:child_process";
import { basename } from "node:path";
import { binary, list, read } from "./sources.js";

export const reference = JSON.parse(execFileSync(binary, ["reference"], { maxBuffer: 1 << 26 }));

const PROTOCOLS = { raft: "Raft", paxos: "Multi-Paxos", pbft: "PBFT", hotstuff: "HotStuff", hybrid: "Hybrid" };
const RULE_GROUPS = { ...PROTOCOLS, session: "Client sessions", epoch: "Epochs", clock: "Clocks" };

const page = (url, source, ...parts) => ({ url, source, markdown: parts.flat(Infinity).join("\n\n") });
const fence = (language, code) => `\`\`\`${language}\n${code.trim()}\n\`\`\``;
const table = (head, rows) => [head, head.map(() => "---"), ...rows].map((row) => `| ${row.join(" | ")} |`).join("\n");
/** Escapes plain text as a single line of Markdown. */
const plain = (text) =>
  text
    .trim()
    .replace(/[\\`*_<[|]/g, "\\$&")
    .replace(/\s+/g, " ");
const uncomment = (lines) => lines.replace(/^ *\/\/\/ ?/gm, "").trim();

function lessonPart(id, part, number) {
  // The figure starts paused just before the moment that the question is about, and ends with this lesson part.
  const span = `start="${Math.max(part.start_ms - 1, 0)}ms" end="${Math.ceil(part.end_ms)}ms"`;
  return [
    `## Part ${number}`,
    plain(part.text),
    `**${plain(part.question)}**`,
    part.choices.map((choice) => `- ${plain(choice)}`).join("\n"),
    `<quorum-scope scenario="${id}/${number}" ${span} panels="${part.panels}"></quorum-scope>`,
    "<details><summary>Show the answer</summary>",
    `**${plain(part.choices[part.answer])}.** ${plain(part.why)}`,
    `Source: ${plain(part.source)}.`,
    "</details>",
  ];
}

export function lessons() {
  const chapters = reference.lessons.map(({ id, title, pages }, index) => {
    const parts = pages.map((part, place) => lessonPart(id, part, place + 1));
    return page(`lessons/${id}.html`, undefined, `# ${index}. ${title}`, parts);
  });
  const contents = page(
    "lessons/index.html",
    "web/figure/lessons",
    "# Lessons",
    "Each part of a lesson asks one question. Predict the answer, play the figure, and then open the answer.",
    reference.lessons.map(
      ({ id, title, about }, index) => `${index}. [${title}](/lessons/${id}.html) (\`${id}\`). ${plain(about)}`,
    ),
  );
  return [contents, ...chapters];
}

export function glossary() {
  const words = reference.glossary.map(([name, meaning]) => `## ${name}\n\n${plain(meaning)}`);
  return page("glossary.html", "web/figure/src/glossary.rs", "# Glossary", words.sort(new Intl.Collator("en").compare));
}

export function commands() {
  const parts = reference.commands.map(({ name, help }) => [`## ${name}`, fence("", help)]);
  return page("reference/commands.html", "cli/src/main.rs", "# Commands and options", parts);
}

export function catalogue() {
  const row = ({ id, title, about }) => [`[${plain(title)}](/scenarios/${id}.html)<br>\`${id}\``, plain(about)];
  const groups = Object.entries(PROTOCOLS).map(([key, title]) => [
    `## ${title}`,
    table(["scenario", "what it shows"], reference.scenarios.filter(({ protocol }) => protocol === key).map(row)),
  ]);
  const intro = "The page, the element, the npm package and the command line know these scenarios by name.";
  return page("scenarios/index.html", "web/figure/catalogue/src/scenarios.rs", "# Built-in scenarios", intro, groups);
}

export const scenarios = () =>
  reference.scenarios.map(({ id, title, about, toml }) => {
    const figure = `<quorum-scope scenario="${id}" panels="ring log"></quorum-scope>`;
    return page(`scenarios/${id}.html`, undefined, `# ${plain(title)}`, plain(about), figure, fence("toml", toml));
  });

const witnessFiles = list("scenarios/witness", ".toml");

/** Returns every rule with its description in Markdown and its witness file, if it has one. */
function definedRules() {
  return reference.rules.map(({ name, kind, sentence, citation }) => {
    const stem = name.replace(/^(raft|session)\./, "").replace(".", "-");
    const witness = witnessFiles.find((path) => basename(path, ".toml") === stem);
    const says = citation ? `${sentence.replace(/\.$/, "")} (${citation}).` : sentence;
    return { name, witness, kind, says: plain(says) };
  });
}

export function rules() {
  const all = definedRules();
  const groupOf = ({ name }) => name.split(".")[0];
  const row = ({ name, witness, kind, says }) => [
    witness ? `[\`${name}\`](/rules/${name}.html)` : `\`${name}\``,
    says,
    kind,
  ];
  const groups = [...new Set(all.map(groupOf))].map((group) => [
    `## ${RULE_GROUPS[group] ?? group}`,
    table(["rule", "what it says", "protects"], all.filter((rule) => groupOf(rule) === group).map(row)),
  ]);
  const intro = "A scenario can switch each rule off. Follow a link to watch a run that fails without the rule.";
  return page("rules/index.html", "core/base/src/rules", "# List of rules", intro, groups);
}

export function witnesses() {
  const witnessed = definedRules().filter(({ witness }) => witness);
  return witnessed.map(({ name, witness, kind, says }) => {
    const figure = fence("toml", `#: quorum-scope pause-at=violation\n${read(witness)}`);
    const link = `[Open the laboratory with this rule off](/../#without=${name}), and let it search for another run.`;
    return page(
      `rules/${name}.html`,
      witness,
      `# ${name}`,
      says,
      `This run switches the rule off and violates ${kind}.`,
      figure,
      link,
    );
  });
}

const TYPES = { bool: "boolean", f64: "number", String: "string", Self: "Simulation" };

/**
 * Parses the methods of `Simulation` from the Rust source, because `./run` does not build the package.
 * A test compares the result with the package's type declarations.
 */
export function methods() {
  const [exported] = read("wasm/src/simulation.rs").match(/^#\[wasm_bindgen\]\nimpl Simulation \{[\s\S]*?^\}/m);
  const pattern = /((?:^ *\/\/\/.*\n)+)((?: *#\[.*\n)*) *pub fn (\w+)\(([\s\S]*?)\) (?:-> (.+) )?\{/gm;
  return [...exported.matchAll(pattern)].map(([, comment, attributes, rustName, inputs, result]) => {
    const typed = [...inputs.matchAll(/unchecked_(optional_)?param_type = "(.+?)"\)\] (\w+)/g)];
    const parameters = typed.map(([, optional, type, name]) => `${name}${optional ? "?" : ""}: ${type}`).join(", ");
    const name = rustName === "new" ? "constructor" : (attributes.match(/js_name = (\w+)/)?.[1] ?? rustName);
    const returns = attributes.match(/return_type = "(.+?)"/)?.[1] ?? TYPES[result] ?? "void";
    const signature = `${name}(${parameters})${rustName === "new" ? "" : `: ${returns}`}`;
    return { name, signature, says: uncomment(comment).split("# Errors")[0] };
  });
}

export const javascript = () =>
  page(
    "reference/javascript.html",
    "wasm/src/simulation.rs",
    "# JavaScript API",
    ["## init", fence("ts", read("wasm/package/src/init.d.ts"))],
    ["## Simulation", "Call `free()` when you no longer need a run, or declare it with `using`."],
    methods().map(({ name, signature, says }) => [`### ${name}`, fence("ts", signature), says]),
    ["## Types", fence("ts", read("wasm/src/shapes.d.ts"))],
    ["## quorumscope/element", fence("ts", read("wasm/package/element/api.d.ts"))],
  );
