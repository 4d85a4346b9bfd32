// Figure options. Each is available as an attribute, a property, an option of `create` and a key in a code block.

/** @import { Time } from "./api.js" */
/** @import { Host, Kind } from "./types.js" */

/** Changing one of these options starts a new run. */
export const RUN_OPTIONS = [
  "scenario",
  "src",
  "lesson",
  "challenge",
  "debugger",
  "protocol",
  "nodes",
  "seed",
  "start",
  "end",
];
export const FLAGS = ["autoplay", "loop"];
/** These options apply to every kind of content. */
export const COMMON_OPTIONS = ["theme", "height", "poster", "label", "page"];
export const OPTIONS = [...RUN_OPTIONS, ...FLAGS, "speed", "pause-at", "panels", "narrow-panels", ...COMMON_OPTIONS];

/** Attributes of HTML and of frameworks that are not named after a property of `HTMLElement`. */
const OTHER_ATTRIBUTES = /^(on|item|(data|aria|x|v|ng|hx)-)|^_|[^\w-]|^(class|is|exportparts|markdown|captions)$/;

/**
 * Heights in CSS pixels. They are independent of the scenario, so a figure can reserve space before it loads.
 * @type {Record<string, number>}
 */
const PANEL_HEIGHTS = {
  ring: 340,
  log: 150,
  lanes: 220,
  round: 340,
  board: 180,
  cluster: 340,
  logs: 150,
  votes: 180,
  blocks: 180,
  timers: 110,
};
const CONTROLS_HEIGHT = 160;
/** The height of a lesson, a challenge or the debugger. A phone shows the text below the picture. */
const APP_HEIGHTS = { wide: 560, phone: 680 };
/** On a phone, the picture and the buttons must fit on the screen together, unless it is very low. */
const PHONE_HEIGHT = `clamp(${APP_HEIGHTS.wide}px, 100svh, ${APP_HEIGHTS.phone}px)`;
const CHOICES = {
  panels: Object.keys(PANEL_HEIGHTS),
  "narrow-panels": Object.keys(PANEL_HEIGHTS),
  theme: ["auto", "light", "dark"],
  "pause-at": ["caption", "election", "commit", "fault", "violation", "none"],
};
const RANGES = { speed: [0.01, 1000], height: [300, 4000] };

/** @param {string} attribute */
export const propertyOf = (attribute) => attribute.replace(/-(.)/, (_, letter) => letter.toUpperCase());
/**
 * @param {string | null} text
 * @returns {string[]}
 */
export const listOf = (text) => text?.match(/[^\s,]+/g) ?? [];

/**
 * Whether an option is set. Frameworks write `autoplay={false}` as autoplay="false".
 * @param {Element} element
 * @param {string} name
 */
export const isSet = (element, name) => ![null, "false"].includes(element.getAttribute(name));

/**
 * The height of a whole figure, in CSS pixels.
 * @param {Host} element
 */
function heightOf({ height, panels }) {
  const [min, max] = RANGES.height;
  const pictures = listOf(panels).reduce((sum, panel) => sum + (PANEL_HEIGHTS[panel] ?? 0), 0);
  const wanted = Number(height) || (pictures || PANEL_HEIGHTS.ring) + CONTROLS_HEIGHT;
  return Math.min(Math.max(wanted, min), max);
}

/**
 * The style rules that reserve the height of an element with this kind of content.
 * @param {Host} element
 * @param {Kind} kind
 */
export function heightRules(element, kind) {
  /** @param {number} height */
  const rule = (height) => `:host { height: ${height}px }`;
  if (element.height || kind === "figure" || kind === "cluster") return rule(heightOf(element));
  return `${rule(APP_HEIGHTS.wide)} @media (max-width: 640px) { :host { height: ${PHONE_HEIGHT} } }`;
}

/**
 * Parses `1500`, `"1500ms"` or `"1.5s"` into milliseconds.
 * @param {Time} time
 */
export function milliseconds(time) {
  const [, number, unit] = /^(\d*\.?\d+)\s*(ms|s)?$/.exec(/** @type {string} */ (time)) ?? [];
  if (!number) throw new Error(`"${time}" is not a time. Write it like 600ms or 1.5s.`);
  return Number(number) * (unit === "s" ? 1000 : 1);
}

/** @param {string} attribute */
function isKnown(attribute) {
  if (OPTIONS.includes(attribute) || OTHER_ATTRIBUTES.test(attribute)) return true;
  const properties = [HTMLElement, Element].flatMap(({ prototype }) => Object.keys(prototype));
  return properties.some((property) => property.toLowerCase() === attribute);
}

/**
 * Validates the options that the engine does not check itself. Throws on an unknown option or invalid value.
 * @param {Element} element
 */
export function checkOptions(element) {
  const unknown = element.getAttribute("data-unknown") ?? element.getAttributeNames().find((name) => !isKnown(name));
  if (unknown) throw new Error(`Unknown option "${unknown}". The options are ${OPTIONS.join(", ")}.`);
  for (const [name, choices] of Object.entries(CHOICES)) {
    const wrong = listOf(element.getAttribute(name)).find((word) => !choices.includes(word));
    if (wrong) throw new Error(`${name} cannot be "${wrong}". Choose from ${choices.join(", ")}.`);
  }
  for (const [name, [min, max]] of Object.entries(RANGES)) {
    const value = Number(element.getAttribute(name) ?? min);
    if (!(value >= min && value <= max)) throw new Error(`${name} must be a number from ${min} to ${max}.`);
  }
}
