// Draws zones, nodes, links and agents. `arrange` computes the layout. A `Picture` reuses its elements across frames
// and updates only those that change.

import { paintNode, palette } from "./node.js";
import { hue, nodeLabel, roleLabel } from "./panels.js";

/** @import { Agent, AgentFrame, Coercing, Layout, MapNode, NodeKind, Role, Site } from "../../map" */
/** @import { Placement, Theme } from "./node.js" */
/** @typedef {{ x: number, y: number }} Point */
/** @typedef {Point & { width: number, height: number }} Box */
/** @typedef {ReturnType<typeof arrange>} Plan */
/** @typedef {Coercing & { dataset: { pick: string }, firstChild: Part | null }} Part An element of the picture. */

/** @type {NodeKind[]} */
const KINDS = ["voter", "observer", "edge"];
/** The gauge is full at this φ, in tenths. */
const MAX_PHI = 80;

/** @type {(value: number, low: number, high: number) => number} */
const clamp = (value, low, high) => Math.min(high, Math.max(low, value));
/** @param {number} count */
const range = (count) => Array.from({ length: count }, (_, index) => index);

/**
 * Computes the layout in pixels: one column per zone, and the same rows for each node kind.
 *
 * @param {Site[]} sites
 * @param {number[][]} regions
 * @param {number} width
 * @param {number} height
 */
export function arrange(sites, regions, width, height) {
  const order = [...new Set([...regions.flat(), ...sites.map(({ zone }) => zone).sort((a, b) => a - b)])];
  const gap = width < 700 || height < 420 ? 7 : 16;
  const [top, head] = [gap + (regions.length ? 26 : 0), height < 420 ? 28 : 38];
  /** @param {number} zone */
  const regionOf = (zone) => regions.findIndex((zones) => zones.includes(zone));
  const borders = order.map((zone, index) => index > 0 && regionOf(zone) !== regionOf(order[index - 1]));
  const wide = (width - gap * (order.length + 1 + borders.filter(Boolean).length)) / order.length;
  let left = -wide;
  const zones = order.map((id, index) => {
    left += wide + gap * (borders[index] ? 2 : 1);
    const tiers = KINDS.map((kind) =>
      range(sites.length).filter((at) => sites[at].zone === id && sites[at].kind === kind),
    );
    return { id, x: left, y: top, width: wide, height: height - top - gap, tiers };
  });

  const counts = KINDS.map((_, tier) => Math.max(...zones.map(({ tiers }) => tiers[tier].length)));
  const grids = range(Math.max(...counts)).map((index) => {
    const rows = counts.map((count) => Math.ceil(count / (index + 1)));
    const [across, down] = [(wide - 4) / (index + 1), (height - top - gap - head - 4) / (rows[0] + rows[1] + rows[2])];
    return { columns: index + 1, rows, across, down, fit: Math.min(across, down, 128) };
  });
  // On a tie the widest grid wins, because links between nodes in one column overlap.
  const { columns, rows, across, down } = grids.reduce((best, grid) => (grid.fit >= best.fit ? grid : best));
  const spacious = across >= 58 && down >= 68;
  const size = spacious ? clamp(Math.min(across * 0.6, down - 42), 28, 80) : Math.min(across, down) * 0.7;

  /** @type {Point[]} */
  const nodes = [];
  for (const zone of zones) {
    let firstRow = 0;
    for (const [tier, members] of zone.tiers.entries()) {
      for (const [index, at] of members.entries()) {
        const row = Math.floor(index / columns);
        const inRow = Math.min(columns, members.length - row * columns);
        const x = zone.x + wide / 2 + ((index % columns) - (inRow - 1) / 2) * across;
        nodes[at] = { x, y: top + head + (firstRow + row + 0.5) * down - (spacious ? 4 : 0) };
      }
      firstRow += rows[tier];
    }
  }
  const capacity = Math.max(1, ...sites.map((site) => site.room));
  // Agent replicas go below their node: stacked if the height allows, otherwise side by side.
  const tall = !spacious ? 15 : size >= 60 ? 26 : 20;
  const stacked = spacious && down - size - 24 >= capacity * (tall + 3);
  const chip = {
    width: spacious ? Math.min(tall * 3.8, across - 6) : Math.min(26, across),
    height: tall,
    stacked,
    row: across - 4,
  };
  const bands = regions.map((members) => {
    const own = zones.filter(({ id }) => members.includes(id));
    return { x: own[0].x, y: gap - 3, width: /** @type {Box} */ (own.at(-1)).x + wide - own[0].x, height: 24 };
  });
  return { zones, bands, nodes, size, spacious, chip, width, height };
}

/**
 * Returns a link's path. Within a row, it arcs over other nodes.
 *
 * @param {Point} from
 * @param {Point} to
 */
function curve(from, to) {
  const [x1, y1, x2, y2] = [from.x, from.y, to.x, to.y].map(Math.round);
  if (y1 === y2)
    return `M${x1} ${y1}Q${(x1 + x2) / 2} ${y1 - Math.min(130, y1 * 0.7, Math.abs(x2 - x1) * 0.26)} ${x2} ${y2}`;
  return `M${x1} ${y1}C${x1} ${(y1 + y2) / 2} ${x2} ${(y1 + y2) / 2} ${x2} ${y2}`;
}

/** @type {WeakMap<Element, string | true>} */
const shown = new WeakMap();

/**
 * Calls `update` only if `key` has changed since the element's last call.
 *
 * @param {Element} element
 * @param {string | true} key
 * @param {() => void} update
 */
function ifChanged(element, key, update) {
  if (shown.get(element) !== key) {
    shown.set(element, key);
    update();
  }
}

const displayKey = () => `${document.documentElement.dataset.theme} ${devicePixelRatio}`;
/** @type {(agent: Agent) => [node: number, role: Role | "pending"][]} */
const copiesOf = ({ copies }) => (copies.some(([, role]) => role === "holder") ? copies : [[0, "pending"], ...copies]);
/** @param {Box} area */
const box = ({ x, y, width, height }) => `left:${x}px;top:${y}px;width:${width}px;height:${height}px`;

/** Call `layOut` before any other method. It sets `layout`, and `build` sets the plan and the elements. */
export class Picture {
  /** Incremented for each new layout. `linksVersion` is the version that the links show. */
  version = 0;
  /** @type {number | undefined} */
  linksVersion;
  /** @type {number | undefined} */
  period;

  /** @param {HTMLElement} root */
  constructor(root) {
    this.root = root;
  }

  /**
   * Sets the layout. Rebuilds the DOM only if sites, size or theme changed.
   *
   * @param {Layout} layout
   * @param {number[][]} regions The zones of each region.
   */
  layOut(layout, regions) {
    const { clientWidth: width, clientHeight: height } = this.root;
    /** @type {Layout} */
    this.layout = layout;
    /** @type {number[][]} */
    this.regions = regions;
    this.version++;
    ifChanged(this.root, JSON.stringify([layout.sites, regions, width, height, displayKey()]), () =>
      this.build(width, height),
    );
  }

  /**
   * @param {number} width
   * @param {number} height
   */
  build(width, height) {
    const { sites } = this.layout;
    /** @type {Plan} */
    this.plan = arrange(sites, this.regions, width, height);
    const { zones, bands, nodes, size, spacious, chip } = this.plan;
    const focused =
      this.root.contains(document.activeElement) &&
      /** @type {Element} */ (document.activeElement).getAttribute("data-pick");
    /** @type {(site: Site, at: number, area: Box) => string} */
    const node = (
      { kind },
      at,
      area,
    ) => `<button class="site" data-kind="${kind}" data-pick="n${at + 1}" tabindex="${at ? -1 : 0}"
      style="margin:${nodes[at].y - area.y - size / 2}px 0 0 ${nodes[at].x - area.x - size / 2}px">${spacious ? "<span></span>" : ""}</button>`;
    // Use margins, because every positioned element adds work to every frame.
    /** @param {Plan["zones"][number]} area */
    const group = (area) =>
      `<div class="sites" style="${box(area)}">${area.tiers
        .flat()
        .map((at) => node(sites[at], at, area))
        .join("")}</div>`;
    this.root.className = `${spacious ? "roomy" : "dense"} ${size < 22 ? "tiny" : size < 44 ? "small" : ""}`;
    this.root.style.cssText = `--size:${size}px;--chip:${chip.height}px`;
    this.root.innerHTML = `
      ${bands.map((band, index) => `<button class="region" data-pick="r${index + 1}" style="${box(band)}"></button>`).join("")}
      ${zones.map((zone) => `<div class="zone" style="${box(zone)}"><button data-pick="z${zone.id}"></button></div>`).join("")}
      <svg class="wires" aria-hidden="true"><path/><path class="severed"/><path class="own-wires"/></svg>
      <svg class="routes" aria-hidden="true"><path class="route"/></svg>
      ${zones.map(group).join("")}
      ${zones.map(() => `<canvas aria-hidden="true"></canvas>`).join("")}`;
    /** @param {string} selector */
    const all = (selector) => /** @type {Part[]} */ ([...this.root.querySelectorAll(selector)]);
    /** @type {Part[]} */
    this.sites = all(".site").sort((a, b) => Number(a.dataset.pick.slice(1)) - Number(b.dataset.pick.slice(1)));
    /** @type {Part[]} */
    this.zones = all(".zone");
    /** @type {Part[]} */
    this.bands = all(".region");
    /** @type {Element[]} */
    this.wires = all(".wires > path");
    /** @type {Element} */
    this.route = all(".route")[0];
    /** @type {Map<string, Coercing>} */
    this.chips = new Map();
    /** @type {Theme} */
    this.theme = palette();
    this.display = displayKey();
    /** @type {(Placement & { context: CanvasRenderingContext2D })[]} */
    this.targets = [];
    all("canvas").forEach((/** @type {HTMLElement} */ canvas, index) => {
      // Align the canvas to device pixels to keep it sharp.
      /** @param {number} length */
      const whole = (length) => Math.round(length * devicePixelRatio) / devicePixelRatio;
      const { x, y, width, height } = zones[index];
      const area = { x: whole(x), y: whole(y), width: whole(width), height: whole(height) };
      Object.assign(canvas, {
        style: box(area),
        width: Math.round(area.width * devicePixelRatio),
        height: Math.round(area.height * devicePixelRatio),
      });
      const context = /** @type {CanvasRenderingContext2D} */ (
        /** @type {HTMLCanvasElement} */ (canvas).getContext("2d")
      );
      for (const at of zones[index].tiers.flat())
        this.targets[at] = { context, x: nodes[at].x - area.x, y: nodes[at].y - area.y, size, spacious };
    });
    if (focused) /** @type {Part | null} */ (this.root.querySelector(`[data-pick="${focused}"]`))?.focus();
  }

  /**
   * The box for replica `index` of `count` on a node. Node 0 is the corner for agents without a host.
   *
   * @param {number} node
   * @param {number} index
   * @param {number} count
   */
  slot(node, index, count) {
    const { nodes, size, spacious, chip } = this.plan;
    if (node === 0)
      return {
        x: 20 + index * Math.min(104, (this.plan.width - 120) / count),
        y: this.plan.height - chip.height - 4,
        width: 100,
      };
    const { x, y } = nodes[node - 1];
    if (!spacious) return { x: x - chip.width / 2 + index * 9, y: y + size * 0.22 + index * 9, width: chip.width };
    if (chip.stacked) return { x: x - chip.width / 2, y: y + size / 2 + index * (chip.height + 3), width: chip.width };
    const width = Math.min(chip.width, chip.row / count - 2);
    return { x: x + (index - count / 2) * (width + 2) + 1, y: y + size / 2, width };
  }

  /**
   * @param {AgentFrame} frame
   * @param {string | null} selected
   * @param {boolean} playing
   */
  draw(frame, selected, playing) {
    if (this.display !== displayKey()) this.layOut(this.layout, this.regions);
    const chosen = selected?.[0] === "n" && Number(selected.slice(1));
    for (const [at, node] of frame.nodes.entries()) this.drawNode(frame, node, at + 1, chosen === at + 1);
    this.drawAreas(selected);
    this.drawLinks(frame, selected, playing);
    this.drawAgents(frame, selected);
  }

  /**
   * @param {AgentFrame} frame
   * @param {MapNode} node
   * @param {number} id
   * @param {boolean} chosen
   */
  drawNode(frame, { status, power, phi, lease }, id, chosen) {
    const element = this.sites[id - 1];
    // Small gauges use 25% steps.
    const grain = this.plan.spacious ? 1 : MAX_PHI / 4;
    const level = status === "up" && phi ? Math.min(MAX_PHI, phi[1] - (phi[1] % grain)) : 0;
    const [first, second] = [frame.leaders[0] === id, frame.leaders[1] === id];
    const isPlain = status === "up" && power === "on" && level === 0 && lease > 0 && !first && !second && !chosen;
    ifChanged(element, isPlain || `${status}${power}${level}${lease > 0}${first}${second}${chosen}`, () => {
      const { kind, zone } = this.layout.sites[id - 1];
      const text = nodeLabel({ kind, status, power, level, leased: lease > 0, leads: [first, second] });
      const name = this.plan.size < 40 && this.sites.length > 20 ? `${id}` : `n${id}`;
      const target = this.targets[id - 1];
      paintNode(target.context, this.theme, target, {
        name,
        kind,
        status,
        power,
        gauge: level / MAX_PHI,
        leads: first,
      });
      element.setAttribute("aria-pressed", chosen);
      element.setAttribute("aria-label", `Node n${id} ${text}, in z${zone}`);
      const label = element.firstChild;
      if (!label) return;
      label.textContent = power === "on" ? text : `n${id} ${text}`;
      const isBad = status === "down" || status === "quarantined";
      label.dataset.tone = isBad
        ? "bad"
        : status === "suspect" || level >= 5
          ? "warn"
          : first || power !== "on"
            ? "strong"
            : text === kind
              ? "plain"
              : "";
    });
  }

  /** @param {string | null} selected */
  drawAreas(selected) {
    /** @param {number} zone */
    const isCut = (zone) => this.layout.cuts.some((cut) => cut.includes(zone));
    /** @type {(element: Part, button: Part, word: string, name: string, cut: boolean) => void} */
    const draw = (element, button, word, name, cut) =>
      ifChanged(element, `${cut}${selected === name}`, () => {
        element.dataset.cut = String(cut);
        button.setAttribute("aria-pressed", selected === name);
        button.innerHTML = `<span>${word}</span> <b>${name}</b>${cut ? " <em>partitioned</em>" : ""}`;
      });
    for (const [at, { id }] of this.plan.zones.entries())
      draw(this.zones[at], /** @type {Part} */ (this.zones[at].firstChild), "zone", `z${id}`, isCut(id));
    for (const [at, band] of this.bands.entries())
      draw(band, band, "region", `r${at + 1}`, this.regions[at].every(isCut));
  }

  /**
   * Draws the links. A large cluster redraws them at most every 2 s of playback.
   *
   * @param {AgentFrame} frame
   * @param {string | null} selected
   * @param {boolean} playing
   */
  drawLinks(frame, selected, playing) {
    const { sites, links, cuts, alone } = this.layout;
    /** @param {number[][]} pairs */
    const path = (pairs) =>
      pairs.map(([from, to]) => curve(this.plan.nodes[from - 1], this.plan.nodes[to - 1])).join("");
    const period = playing && !this.plan.spacious ? Math.floor(frame.time / 2000) : frame.time;
    if (!playing || period !== this.period) [this.period, this.linksVersion] = [period, this.version];
    ifChanged(this.wires[0], `${this.linksVersion} ${cuts} ${alone} ${selected}`, () => {
      const pairs = [
        ...new Map(links.map(([a, b]) => (a < b ? [a * 1000 + b, [a, b]] : [b * 1000 + a, [b, a]]))).values(),
      ];
      /** @param {number[]} pair */
      const isSevered = ([a, b]) =>
        alone.includes(a) ||
        alone.includes(b) ||
        cuts.some((cut) => cut.includes(sites[a - 1].zone) !== cut.includes(sites[b - 1].zone));
      const whole = pairs.filter((pair) => !isSevered(pair));
      const own = whole.filter((pair) => pair.some((node) => selected === `n${node}`));
      for (const [index, group] of [whole, pairs.filter(isSevered), own].entries())
        this.wires[index].setAttribute("d", path(group));
      /** @type {SVGElement} */ (this.wires[0].parentNode).style.setProperty(
        "--strength",
        clamp(6 / Math.sqrt(pairs.length), 0.2, 1).toFixed(1),
      );
    });
    const routes = frame.procedures.filter(({ to, from, outcome }) => to && to !== from && !outcome);
    const d = path(routes.map(({ from, to }) => [from, /** @type {number} */ (to)]));
    ifChanged(this.route, d, () => this.route.setAttribute("d", d));
  }

  /**
   * Draws the agents. A migrating agent keeps its element, so the move animates.
   *
   * @param {AgentFrame} frame
   * @param {string | null} selected
   */
  drawAgents(frame, selected) {
    /** @type {[Map<number, number>, Set<string>]} */
    const [taken, gone] = [new Map(), new Set(this.chips.keys())];
    const everywhere = frame.agents.flatMap(copiesOf).map(([node]) => node);
    for (const agent of frame.agents) {
      const name = `a${agent.id}`;
      for (const [node, role] of copiesOf(agent)) {
        const index = taken.get(node) ?? 0;
        taken.set(node, index + 1);
        const main = role === "holder" || role === "pending";
        const key = main ? name : `${name}@${node}`;
        const element = this.chips.get(key) ?? this.addChip(key, agent.id, main);
        gone.delete(key);
        const { x, y, width } = this.slot(node, index, everywhere.filter((other) => other === node).length);
        const terse = width < this.plan.chip.height * 3.1;
        const text = roleLabel(agent, role, terse);
        ifChanged(element, `${x} ${y} ${width} ${text}${selected === name}`, () => {
          Object.assign(element.style, { translate: `${x}px ${y}px`, width: `${width}px` });
          Object.assign(element.dataset, { role, node, terse, waits: role === "holder" && agent.writes === "waiting" });
          element.setAttribute("aria-pressed", selected === name);
          element.setAttribute("aria-label", `Agent ${name} ${text}${node ? `, on n${node}` : ""}`);
          /** @type {Element} */ (element.lastChild).textContent = text;
        });
      }
    }
    for (const key of gone) {
      /** @type {Element} */ (this.chips.get(key)).remove();
      this.chips.delete(key);
    }
  }

  /**
   * @param {string} key
   * @param {number} id
   * @param {boolean} main
   */
  addChip(key, id, main) {
    const element = Object.assign(document.createElement("button"), { className: main ? "agent" : "agent spare-copy" });
    Object.assign(element.dataset, { pick: `a${id}`, hue: hue(id) });
    element.tabIndex = main ? 0 : -1;
    element.innerHTML = `<b>a${id}</b> <span></span>`;
    this.chips.set(key, this.root.appendChild(/** @type {Coercing} */ (element)));
    return /** @type {Coercing} */ (element);
  }

  /**
   * Returns the ID of the node at or near a viewport position, if any.
   *
   * @param {number} clientX
   * @param {number} clientY
   */
  nodeAt(clientX, clientY) {
    const { left, top } = this.root.getBoundingClientRect();
    const { nodes, size, spacious } = this.plan;
    const distances = nodes.map(({ x, y }) => Math.hypot(clientX - left - x, clientY - top - y - (spacious ? 10 : 0)));
    const least = Math.min(...distances);
    return least < size / 2 + (spacious ? 30 : 8) ? distances.indexOf(least) + 1 : undefined;
  }

  /**
   * Moves focus to the nearest node in a direction. All nodes share one tab stop.
   *
   * @param {HTMLElement} element
   * @param {[dx: number, dy: number]} direction
   */
  moveFocus(element, [dx, dy]) {
    const from = this.plan.nodes[this.sites.indexOf(/** @type {Part} */ (element))];
    const costs = this.plan.nodes.map(({ x, y }) => {
      const [ahead, aside] = [(x - from.x) * dx + (y - from.y) * dy, Math.abs((x - from.x) * dy + (y - from.y) * dx)];
      return ahead > 1 ? ahead + aside * (dx ? 4 : 0.9) : Infinity;
    });
    if (Math.min(...costs) === Infinity) return;
    const next = this.sites[costs.indexOf(Math.min(...costs))];
    for (const site of this.sites) site.tabIndex = site === next ? 0 : -1;
    next.focus();
  }
}
