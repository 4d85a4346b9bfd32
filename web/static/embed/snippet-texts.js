// Generates the embed snippet for each platform.

/** @typedef {Record<string, string>} Options The element's attributes by name. A set flag is "true". */

const PREPARE =
  "Build your site, and run “npx quorumscope embed” with its output directory. That adds the script and a poster.";
const APP_COMMENT = `// Serve the package's directory quorum-scope.app, and add this to the page's head:
// <meta name="quorum-scope-app" content="/quorum-scope.app/">
`;

const isName = (scenario = "") => /^[\w/-]*$/.test(scenario);
/** @param {string} text */
const escaped = (text) => text.replace(/[&"<]/g, (letter) => `&#${letter.charCodeAt(0)};`);
/** @param {Options} options */
const embedUrl = (options) => `${new URL("embed.html", location.href)}#${new URLSearchParams(options)}`;

/** @param {Options} options */
function attributes(options) {
  /** @param {[string, string]} entry */
  const one = ([name, value]) => (value === "true" ? ` ${name}` : ` ${name}="${escaped(value)}"`);
  return Object.entries(options).map(one).join("");
}

/** @param {Options} options */
function markdown(options) {
  const { scenario, ...others } = options;
  const text = isName(scenario) ? attributes(options) : `${attributes(others)}\n${scenario}`;
  let fence = "```";
  while (text.includes(fence)) fence += "`";
  return `${fence}toml\n#: quorum-scope${text}\n${fence}`;
}

/** @param {Options} options */
function html(options) {
  const { scenario, ...others } = options;
  // These sequences would end a script element, or keep it from ending.
  if (isName(scenario) || /<[/!]/.test(scenario)) return `<quorum-scope${attributes(options)}></quorum-scope>`;
  return `<quorum-scope${attributes(others)}>\n<script type="application/toml">\n${scenario}\n</script>\n</quorum-scope>`;
}

/** @param {Options} options */
function react({ scenario, ...others }) {
  const constant = scenario ? `\nconst scenario = \`${scenario.replace(/[\\`$]/g, "\\$&")}\`;\n` : "";
  const needsApp = others.lesson || others.challenge || others.debugger || others.protocol;
  return `"use client";
import "quorumscope/element";
${needsApp ? APP_COMMENT : ""}${constant}
export default function Figure() {
  return <quorum-scope${scenario ? " scenario={scenario}" : ""}${attributes(others)} />;
}`;
}

/**
 * @param {Options} options
 * @param {number} height
 */
function iframe(options, height) {
  return `<iframe title="Live figure of a cluster"
  width="100%" height="${height}" frameborder="0" loading="lazy"
  src="${embedUrl(options).replaceAll("&", "&amp;")}"></iframe>`;
}

/** @type {Record<string, { instructions: string, text: (options: Options, height: number) => string }>} */
export const PLATFORMS = {
  Markdown: {
    instructions: `${PREPARE} Without it, readers see code.`,
    text: markdown,
  },
  HTML: {
    instructions: `${PREPARE} A page opened from disk needs --standalone, and can show only figures.`,
    text: html,
  },
  iframe: { instructions: "Use this on a platform that accepts HTML but no scripts.", text: iframe },
  React: {
    instructions: "Install the package quorumscope. The same import and element work in Vue and Svelte.",
    text: react,
  },
  "reveal.js": {
    instructions: `${PREPARE} Escape returns keyboard focus to the deck.`,
    text: (options) => `<section>\n${html(options)}\n</section>`,
  },
  Notion: {
    instructions: "Type /embed and paste this URL. It also works in other tools that have an embed block.",
    text: embedUrl,
  },
};
