// Shows the source of a handler beside a figure. On a code host, the same Markdown is a link to the source file:
//
//   [RequestVote](../../core/raft/src/receivers.rs "handler vote")   in the paragraph that follows a figure
//   [the check](../../core/raft/src/receivers.rs "rule vote.log")    links to the rule's lines on the same page
//
// `xtask/src/site.rs` extracts the handlers into target/handlers/.
import { posix } from "node:path";
import { importScript, read } from "./sources.js";

const { escapeHtml, functionsOf, renderFunction, titleOf } = await importScript(
  "web/static/laboratory/code/listing.js",
);

const idOf = (rule) => `rule-${rule.name}`;

/** Returns the rules that a link's title names, and their functions. Returns undefined for any other link. */
function referenceOf(link, source) {
  const [title, kind, name] = /^(handler|rule) (\S+)$/.exec(link.attrGet("title")) ?? [];
  if (!title) return undefined;
  const file = posix.join(posix.dirname(source), link.attrGet("href"));
  const protocol = file.split("/")[1];
  const code = JSON.parse(read(`target/handlers/${protocol}.json`));
  const isNamed = (rule) =>
    kind === "rule" ? rule.name === name : rule.name.startsWith(`${name}.`) && !rule.extension;
  const rules = code.handlers.flatMap(({ rules }) => rules).filter(isNamed);
  const functions = functionsOf(
    code,
    rules.map((rule) => rule.name),
  );
  if (!functions.some((listing) => listing.file === file))
    throw new Error(`${source} links to the ${title}, which is not in ${file}`);
  return { link, kind, rules, functions };
}

function renderHandlers(references, files) {
  const rules = references.flatMap(({ rules }) => rules);
  const functions = [...new Set(references.flatMap(({ functions }) => functions))];
  const marks = rules.map((rule) => ({ rule, id: idOf(rule) }));
  const links = rules.map((rule) => `<li><a href="#${idOf(rule)}">${escapeHtml(titleOf(rule))}</a></li>`);
  const listings = functions.map((listing) =>
    renderFunction(listing, marks, `${files}${listing.file}#L${listing.lines.start}`),
  );
  const label = `Source of ${functions.map(({ name }) => name).join(", ")}`;
  return `<div class="listings" tabindex="0" role="group" aria-label="${label}" data-pagefind-ignore>${listings.join("")}</div>
    <ul aria-label="Rules">${links.join("")}</ul>`;
}

/** Expands the links above in the state of a markdown-it parser. `files` is the URL of the repository's files. */
export function includeHandlers({ tokens, env, Token }, files) {
  const html = (content) => Object.assign(new Token("html_block", "", 0), { content });
  const references = [];
  for (const inline of tokens.filter(({ type }) => type === "inline")) {
    const links = inline.children.filter(({ type }) => type === "link_open");
    const found = links.map((link) => referenceOf(link, env.source)).filter(Boolean);
    references.push(...found);
    const handlers = found.filter(({ kind }) => kind === "handler");
    if (handlers.length === 0) continue;

    const start = tokens.indexOf(inline) - 2;
    if (tokens[start]?.type !== "fence")
      throw new Error(`${env.source}: a link to a handler must directly follow a figure`);
    const [figure, ...paragraph] = tokens.splice(start, 4);
    const opening = html('<div class="with-handler"><div>');
    const between = html('</div><div class="handler">');
    const closing = html(`${renderHandlers(handlers, files)}</div></div>`);
    tokens.splice(start, 0, opening, figure, between, ...paragraph, closing);
  }

  const shown = references.filter(({ kind }) => kind === "handler").flatMap(({ rules }) => rules.map(idOf));
  for (const { link, rules } of references) {
    const id = idOf(rules[0]);
    const count = shown.filter((other) => other === id).length;
    if (count !== 1)
      throw new Error(`${env.source} must show the handler of ${rules[0].name} once, not ${count} times`);
    link.attrs = [["href", `#${id}`]];
  }
}
