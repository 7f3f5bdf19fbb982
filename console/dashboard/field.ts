/** The map of all agents: a bitmap with one pixel each, scaled up, with labels and outlines where they fit. */

import {
  type CellLayout,
  cellOfAgent,
  fittedName,
  hasCluster,
  isFree,
  layOut,
  type MeshSize,
  type Point,
  regionAt,
  regionOfSector,
  treeNameOf,
} from "./layout.ts";
import type { Palette } from "./palette.ts";
import type { Theme } from "./theme.ts";
import { livePartsOf } from "./tree-names.ts";
import { Viewport } from "./viewport.ts";

/** Cell sizes from which grid lines (device pixels) and labels (CSS pixels) are drawn. */
const LINES_FROM = 7;
const AGENT_NAMES_FROM = 26;
const CLUSTER_NAMES_FROM = 15;
/** Size of a cell after a search, CSS pixels. */
const CLOSE_UP = 12;
const SECTOR_GAP = 3;

const INK: Readonly<Record<Theme, string>> = { light: "#56626a", dark: "#9aa7ae" };
const STRONG: Readonly<Record<Theme, string>> = { light: "#14191c", dark: "#ffffff" };
const GROUND: Readonly<Record<Theme, string>> = { light: "#f6f7f7", dark: "#0b0e11" };

/** Draws cells. */
export class Field {
  readonly viewport: Viewport = new Viewport();
  readonly #canvas: HTMLCanvasElement;
  readonly #context: CanvasRenderingContext2D;
  readonly #bitmap: HTMLCanvasElement = document.createElement("canvas");
  readonly #size: MeshSize;
  layout: CellLayout;
  #image: ImageData;
  #palette: Palette;
  #theme: Theme;
  #cells: Uint8Array | undefined;
  #asked = false;
  #dirty = true;
  /** The agent under the keyboard cursor, and the one whose panel is open; −1 for none. */
  cursor = -1;
  #opened = -1;

  constructor(canvas: HTMLCanvasElement, size: MeshSize, palette: Palette, theme: Theme) {
    this.#canvas = canvas;
    this.#context = canvas.getContext("2d", { alpha: false }) as CanvasRenderingContext2D;
    this.#size = size;
    this.#palette = palette;
    this.#theme = theme;
    this.layout = layOut(size, { width: 2, height: 1 });
    this.#image = this.#makeImage();
    new ResizeObserver(() => this.#resize()).observe(canvas);
    this.#resize();
  }

  /** Device pixels per CSS pixel. */
  get ratio(): number {
    return devicePixelRatio || 1;
  }

  /** Shows these cells. They are read when the next frame is drawn. */
  show(cells: Uint8Array): void {
    this.#cells = cells;
    this.#dirty = true;
    this.ask();
  }

  /** Redraws with another palette and theme. */
  paint(palette: Palette, theme: Theme): void {
    this.#palette = palette;
    this.#theme = theme;
    this.#dirty = true;
    this.ask();
  }

  /** Outlines the agent whose panel is open; −1 for none. */
  markOpened(agent: number): void {
    this.#opened = agent;
    this.ask();
  }

  /** An agent's cell byte; undefined before the first frame. */
  byteOf(agent: number): number | undefined {
    return this.#cells?.[agent];
  }

  /** The agent at a point of the canvas, CSS pixels; −1 in a gap. */
  agentAt(x: number, y: number): number {
    const cell = this.viewport.cellAt(x * this.ratio, y * this.ratio);
    const { width, height, agents } = this.layout;
    if (cell.x < 0 || cell.y < 0 || cell.x >= width || cell.y >= height) return -1;
    return agents[cell.y * width + cell.x];
  }

  /** The sector or cluster whose name or gap is at a point of the canvas, CSS pixels; undefined elsewhere. */
  regionAt(x: number, y: number): string | undefined {
    const { viewport, ratio } = this;
    const hasClusterNames = viewport.scale / ratio >= CLUSTER_NAMES_FROM;
    return regionAt(this.layout, viewport.cellAt(x * ratio, y * ratio), hasClusterNames);
  }

  /** The top left corner of an agent's cell on the canvas, device pixels. */
  pointOf(agent: number): Point {
    const { x, y, scale } = this.viewport;
    const cell = cellOfAgent(this.layout, agent);
    return { x: x + cell.x * scale, y: y + cell.y * scale };
  }

  /** Brings an agent into view. */
  reveal(agent: number): void {
    const { x, y } = cellOfAgent(this.layout, agent);
    this.viewport.reveal(x, y);
    this.ask();
  }

  /** Zooms in until single agents can be told apart, and centres one. */
  centre(agent: number): void {
    const { viewport, layout } = this;
    const factor = (CLOSE_UP * this.ratio) / viewport.scale;
    const cell = cellOfAgent(layout, agent);
    // Large cells show the agent well enough where it is.
    if (factor > 1) {
      viewport.zoom(factor, 0, 0);
      const { scale } = viewport;
      const x = centred(cell.x, layout.width, scale, this.#canvas.width);
      const y = centred(cell.y, layout.height, scale, this.#canvas.height);
      viewport.pan(x - viewport.x, y - viewport.y);
    }
    this.reveal(agent);
  }

  /** Requests a redraw on the next animation frame. Repeated requests are merged. */
  ask(): void {
    if (this.#asked) return;
    this.#asked = true;
    requestAnimationFrame(() => {
      this.#asked = false;
      this.#draw();
    });
  }

  #resize(): void {
    const { clientWidth, clientHeight } = this.#canvas;
    if (clientWidth === 0 || clientHeight === 0) return;
    this.#canvas.width = Math.round(clientWidth * this.ratio);
    this.#canvas.height = Math.round(clientHeight * this.ratio);
    const layout = layOut(this.#size, this.#canvas);
    if (layout.width !== this.layout.width || layout.height !== this.layout.height) {
      this.layout = layout;
      this.#image = this.#makeImage();
      this.viewport.isFitted = true;
      this.#dirty = true;
    }
    this.viewport.resize(this.#canvas, this.layout);
    this.ask();
  }

  #makeImage(): ImageData {
    const { width, height } = this.layout;
    this.#bitmap.width = width;
    this.#bitmap.height = height;
    return new ImageData(width, height);
  }

  #draw(): void {
    const context = this.#context;
    const { width, height } = this.layout;
    const { x, y, scale } = this.viewport;
    if (this.#dirty && this.#cells !== undefined) this.#fillImage(this.#cells);
    context.imageSmoothingEnabled = scale < 1;
    context.fillStyle = GROUND[this.#theme];
    context.fillRect(0, 0, this.#canvas.width, this.#canvas.height);
    context.drawImage(this.#bitmap, x, y, width * scale, height * scale);
    if (scale >= LINES_FROM) this.#drawLines();
    this.#drawNames();
    if (this.#opened >= 0) this.#outline(this.#opened, 3);
    if (this.cursor >= 0 && document.activeElement === this.#canvas) this.#outline(this.cursor, 2);
  }

  #fillImage(cells: Uint8Array): void {
    const { places, agents } = this.layout;
    const { table, free } = this.#palette;
    const pixels = new Uint32Array(this.#image.data.buffer);
    for (let agent = 0; agent < places.length; agent++)
      if (agents[places[agent]] === agent)
        pixels[places[agent]] = isFree(this.#size, agent) ? free : table[cells[agent]];
    this.#bitmap.getContext("2d")?.putImageData(this.#image, 0, 0);
    this.#dirty = false;
  }

  /** Draws grid lines in the background colour over the visible part. */
  #drawLines(): void {
    const context = this.#context;
    const { x, y, scale } = this.viewport;
    const { width, height } = this.#canvas;
    const thick = scale >= 16 ? 2 : 1;
    context.fillStyle = GROUND[this.#theme];
    for (let px = x - Math.floor(x / scale) * scale; px <= width; px += scale)
      context.fillRect(px - thick, 0, thick, height);
    for (let py = y - Math.floor(y / scale) * scale; py <= height; py += scale)
      context.fillRect(0, py - thick, width, thick);
  }

  #drawNames(): void {
    const { ratio, layout } = this;
    const { x, y, scale } = this.viewport;
    const space = (SECTOR_GAP * scale) / ratio;
    if (space < 8) return;
    const context = this.#context;
    const size = Math.min(13, Math.max(8, space - 2));
    context.font = `${size * ratio}px ui-monospace, "DejaVu Sans Mono", monospace`;
    context.textBaseline = "alphabetic";
    context.fillStyle = INK[this.#theme];
    const wide = (layout.sectorWidth * scale) / ratio > 90;
    const hasClusterNames = scale / ratio >= CLUSTER_NAMES_FROM;
    const room = (layout.sectorWidth + SECTOR_GAP - 1) * scale;
    const letters = Math.floor(room / context.measureText("m").width);
    for (let sector = 0; sector < layout.sectors; sector++) {
      const corner = layout.cornerOf(sector);
      const px = x + corner.x * scale;
      const py = y + corner.y * scale;
      if (px > this.#canvas.width || py > this.#canvas.height || py < 0) continue;
      if (px + layout.sectorWidth * scale < 0) continue;
      const region = regionOfSector(layout, sector);
      if (hasClusterNames && region !== `sector-${sector + 1}`) continue;
      // In a tree, a bare number would be taken for that of a cluster.
      const name = layout.tree || wide ? fittedName(region, letters) : String(sector + 1);
      // Keep the name close to its agents, so that it is not mistaken for a label of the row above.
      const lift = hasClusterNames ? 1.1 : 0.4;
      context.fillText(name, px, py - Math.max(1, lift * scale));
    }
    if (hasClusterNames) this.#nameClusters();
    if (scale / ratio >= AGENT_NAMES_FROM) this.#nameAgents();
  }

  /** Draws cluster names in the gaps above the clusters. */
  #nameClusters(): void {
    const { places, agentsPerCluster, clustersPerSector } = this.layout;
    const { scale } = this.viewport;
    const context = this.#context;
    context.font = `${Math.min(11 * this.ratio, scale * 0.7)}px ui-monospace, monospace`;
    // A name may use half of the gap to the next cluster.
    const room = (this.layout.clusterWidth + 0.5) * scale;
    const letters = Math.floor(room / context.measureText("m").width);
    for (let agent = 0; agent < places.length; agent += agentsPerCluster) {
      if (!hasCluster(this.layout, agent / agentsPerCluster)) continue;
      const { x: px, y: py } = this.pointOf(agent);
      if (px < -scale * agentsPerCluster || px > this.#canvas.width) continue;
      if (py < 0 || py > this.#canvas.height) continue;
      const cluster = (agent / agentsPerCluster) % clustersPerSector;
      const name =
        this.layout.tree?.clusterNames[agent / agentsPerCluster] || `cluster-${cluster + 1}`;
      context.fillText(fittedName(name, letters), px, py - 0.25 * scale);
    }
  }

  /** Draws in each visible cell the agent's number, or in a tree its role above its number or key. */
  #nameAgents(): void {
    const { width, height, agents, agentsPerCluster } = this.layout;
    const { x, y, scale } = this.viewport;
    const context = this.#context;
    const from = this.viewport.cellAt(0, 0);
    const to = this.viewport.cellAt(this.#canvas.width, this.#canvas.height);
    const size = Math.min(12 * this.ratio, scale * (this.layout.tree ? 0.3 : 0.36));
    context.font = `${size}px ui-monospace, monospace`;
    const letters = Math.floor((scale - 2 * this.ratio) / context.measureText("m").width);
    const liveRoles = this.#size.tree === undefined ? [] : livePartsOf(this.#size.tree).roles;
    context.textAlign = "center";
    context.textBaseline = "middle";
    for (let row = Math.max(0, from.y); row <= Math.min(height - 1, to.y); row++) {
      for (let column = Math.max(0, from.x); column <= Math.min(width - 1, to.x); column++) {
        const agent = agents[row * width + column];
        if (agent < 0 || isFree(this.#size, agent)) continue;
        const byte = this.#cells?.[agent] ?? 0;
        context.fillStyle = isBright(this.#palette.table[byte]) ? "#14191c" : "#f2f5f6";
        const name = treeNameOf(this.layout, agent) ?? String((agent % agentsPerCluster) + 1);
        const role = liveRoles.find((each) => name.startsWith(`${each}-`));
        const lines = role ? [role, name.slice(role.length + 1)] : name.split(/-(?=\d+$)/);
        for (const [nth, line] of lines.entries()) {
          const cut =
            role && nth > 0 ? fittedName(line, letters) : `${line.slice(0, letters - 1)}…`;
          const text = line.length > letters ? cut : line;
          const offset = (nth - (lines.length - 1) / 2) * size * 1.15;
          context.fillText(text, x + (column + 0.5) * scale, y + (row + 0.5) * scale + offset);
        }
      }
    }
    context.textAlign = "start";
  }

  #outline(agent: number, thick: number): void {
    const { scale } = this.viewport;
    const context = this.#context;
    const { x: px, y: py } = this.pointOf(agent);
    const line = thick * this.ratio;
    // Draw outside the cell, because a line inside would cover a small cell completely.
    const around = line + 2 * this.ratio;
    context.lineWidth = line + 2 * this.ratio;
    context.strokeStyle = GROUND[this.#theme];
    context.strokeRect(px - around, py - around, scale + 2 * around, scale + 2 * around);
    context.lineWidth = line;
    context.strokeStyle = STRONG[this.#theme];
    context.strokeRect(px - around, py - around, scale + 2 * around, scale + 2 * around);
  }
}

function isBright(packed: number): boolean {
  const red = packed & 255;
  const green = (packed >>> 8) & 255;
  const blue = (packed >>> 16) & 255;
  return 0.299 * red + 0.587 * green + 0.114 * blue > 130;
}

/** The map's offset along one axis that centres a cell, as far as that leaves no empty margin. */
function centred(cell: number, cells: number, scale: number, space: number): number {
  const spare = space - cells * scale;
  if (spare >= 0) return Math.round(spare / 2);
  return Math.round(Math.min(0, Math.max(spare, space / 2 - (cell + 0.5) * scale)));
}
