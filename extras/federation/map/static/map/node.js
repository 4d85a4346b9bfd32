// Paints one node. Nodes use a canvas because the cost of a frame grows with the number of SVG elements.

/** @import { NodeKind, NodeStatus, Power } from "../../map" */
/** @typedef {"stage" | "raise" | "ink" | "soft" | "mute" | "faint" | "accent" | "bad" | "warn"} Colour */
/** @typedef {Record<Colour | "font", string>} Theme */
/** @typedef {{ fill: Colour, stroke: Colour, width: number, dash?: number[] }} Outline */
/** @typedef {keyof typeof SHAPES | keyof typeof MARKS} PathName */
/** @typedef {{ x: number, y: number, size: number, spacious: boolean }} Placement */

/** Node outlines in a box from −50 to 50. Each path starts at the top, where its gauge starts. */
export const SHAPES = {
  voter: "M0-40a40 40 0 0 1 0 80a40 40 0 0 1 0-80",
  observer: "M0-36H22q14 0 14 14V22q0 14-14 14H-22q-14 0-14-14V-22q0-14 14-14Z",
  edge: "M0-43 37-21.5V21.5L0 43-37 21.5V-21.5Z",
};
/** The length of each outline. */
const LENGTHS = { voter: 252, observer: 267, edge: 258 };
const MARKS = {
  crown: "M-17-49-20-70-9-61 0-75 9-61 20-70 17-49Z",
  off: "M-26-26 26 26M26-26-26 26",
  paused: "M-11-20V20M11-20V20",
};
const PATHS = Object.fromEntries(
  Object.entries({ ...SHAPES, ...MARKS }).map(([name, path]) => [name, new Path2D(path)]),
);
/**
 * The badge glyph, badge colour and outline style for each node status.
 *
 * @type {Partial<Record<NodeStatus, [glyph: string, badge: Colour, outline?: Partial<Outline>]>>}
 */
const STATUSES = {
  suspect: ["?", "warn", { stroke: "warn", width: 7, dash: [13, 8] }],
  down: ["↓", "bad", { fill: "stage", stroke: "faint", dash: [3, 7] }],
  quarantined: ["!", "bad", { stroke: "bad", width: 7 }],
  leaving: ["→", "mute"],
  left: ["→", "mute", { fill: "stage", stroke: "faint", dash: [3, 7] }],
};

/** Returns the current theme's colours and font. */
export function palette() {
  const style = getComputedStyle(document.documentElement);
  const names = ["font", "stage", "raise", "ink", "soft", "mute", "faint", "accent", "bad", "warn"];
  return /** @type {Theme} */ (Object.fromEntries(names.map((name) => [name, style.getPropertyValue(`--${name}`)])));
}

/**
 * Repaints the node at `x`, `y`. `size` is its width in pixels; `gauge` ranges from 0 to 1.
 *
 * @param {CanvasRenderingContext2D} context
 * @param {Theme} theme
 * @param {Placement} placement
 * @param {{ name: string, kind: NodeKind, status: NodeStatus, power: Power, gauge: number, leads: boolean }} node
 */
export function paintNode(context, theme, { x, y, size, spacious }, { name, kind, status, power, gauge, leads }) {
  const [glyph, badge, statusOutline] = STATUSES[status] ?? [];
  /** @type {(path: PathName, stroke: Colour, lineWidth: number, dash?: number[], lineCap?: CanvasLineCap) => void} */
  const line = (path, stroke, lineWidth, dash = [], lineCap = "butt") => {
    Object.assign(context, { strokeStyle: theme[stroke], lineWidth, lineCap }).setLineDash(dash);
    context.stroke(PATHS[path]);
  };
  /** @type {(path: PathName, colour: Colour) => void} */
  const fill = (path, colour) => Object.assign(context, { fillStyle: theme[colour] }).fill(PATHS[path]);
  /** @type {(label: string, colour: Colour, weight: number, pixels: number, at: [number, number]) => void} */
  const text = (label, colour, weight, pixels, [left, top]) => {
    const font = `${weight} ${(pixels * 100) / size}px ${theme.font}`;
    Object.assign(context, { fillStyle: theme[colour], font, textAlign: "center" }).fillText(
      label,
      left,
      top + (pixels * 36) / size,
    );
  };
  context.setTransform(
    .../** @type {[number, number, number, number, number, number]} */ (
      [size / 100, 0, 0, size / 100, x, y].map((it) => it * devicePixelRatio)
    ),
  );
  // This box contains the whole node and overlaps no other node's box.
  context.clearRect(-70, -78, 140, 140);

  /** @type {Outline} */
  const outline = {
    ...{ fill: "raise", stroke: spacious ? "soft" : "mute", width: spacious ? 3 : 5 },
    ...(leads && { stroke: "accent", width: 7 }),
    ...(power !== "on" && { fill: "stage", stroke: "faint" }),
    ...statusOutline,
  };
  fill(kind, outline.fill);
  line(kind, outline.stroke, outline.width, outline.dash);
  if (gauge > 0) line(kind, "warn", spacious ? 11 : 18, [LENGTHS[kind] * gauge, LENGTHS[kind]]);
  if (power !== "on") line(power, power === "off" ? "bad" : "ink", 6, [], "round");
  else if (leads) fill("crown", "accent");
  if (power === "on" && size >= 22)
    text(name, "ink", spacious ? 660 : 520, Math.max(9, spacious ? size / 4 : Math.min(13, size * 0.32)), [0, 0]);
  if (glyph) {
    const radius = Math.min(36, Math.max(18, 650 / size));
    const [left, top] = [64 - radius, radius - 48];
    context.beginPath();
    context.roundRect(
      left - radius,
      top - radius,
      2 * radius,
      2 * radius,
      status === "quarantined" ? radius / 4 : radius,
    );
    Object.assign(context, { fillStyle: theme[/** @type {Colour} */ (badge)] }).fill();
    text(glyph, "stage", 800, (radius * size) / 76, [left, top]);
  }
}
