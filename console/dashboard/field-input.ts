/** Mouse, touch and keyboard input on the agent map. */
import { byId } from "./dom.ts";
import type { Field } from "./field.ts";
import { addressOfAgent, isFree, neighbourOf, type Point } from "./layout.ts";

/** The map's callbacks into the page. */
export interface FieldActions {
  /** Opens the panel of an address. */
  open(address: string): void;
  /** Describes a cell's byte in the current view. */
  nameOf(byte: number): string;
}

const KEY_ZOOM = 1.5;
const WHEEL_ZOOM = 1.2;
const PAN = 40;
/** A pointer that moved no further than this has tapped, CSS pixels. */
const TAP = 6;
const ARROWS: Readonly<Record<string, readonly [dx: number, dy: number]>> = {
  ArrowLeft: [-1, 0],
  ArrowRight: [1, 0],
  ArrowUp: [0, -1],
  ArrowDown: [0, 1],
};

/**
 * Listens on the canvas and the zoom buttons. Call the returned function when cells arrive: it announces the cursor's
 * agent again if its value was unknown before.
 */
export function openFieldInput(field: Field, actions: FieldActions): () => void {
  const canvas = byId<HTMLCanvasElement>("cells");
  const tip = byId("tip");
  const { viewport } = field;
  const pointers = new Map<number, Point>();
  let moved = 0;
  /** Where the last pointer was lifted, if it has only tapped. A click has a rounded position. */
  let tapped: Point | undefined;
  /** True if the agent under the cursor was announced before the first frame gave its value. */
  let isAnnouncementStale = false;

  // Screen readers pass all keys through, so that the arrows move from agent to agent.
  canvas.setAttribute("role", "application");
  canvas.addEventListener("pointerdown", onDown);
  canvas.addEventListener("pointermove", onMove);
  canvas.addEventListener("pointerup", onUp);
  // Not at `pointerup`: a panel scrolls into view, and the click that follows a tap would press what is there then.
  canvas.addEventListener("click", onClick);
  canvas.addEventListener("pointercancel", (event) => pointers.delete(event.pointerId));
  canvas.addEventListener("pointerleave", hideTip);
  canvas.addEventListener("dblclick", (event) => zoomAt(2 * KEY_ZOOM, event));
  canvas.addEventListener("keydown", onKey);
  canvas.addEventListener("focus", () => field.ask());
  canvas.addEventListener("blur", redrawWithoutTip);
  canvas.addEventListener("wheel", onWheel, { passive: false });
  byId("zoom-in").addEventListener("click", () => zoomMiddle(KEY_ZOOM));
  byId("zoom-out").addEventListener("click", () => zoomMiddle(1 / KEY_ZOOM));
  byId("zoom-fit").addEventListener("click", showAll);

  function onDown({ pointerId, offsetX: x, offsetY: y }: PointerEvent): void {
    canvas.setPointerCapture(pointerId);
    pointers.set(pointerId, { x, y });
    if (pointers.size === 1) moved = 0;
  }

  function onMove({ pointerId, offsetX: x, offsetY: y }: PointerEvent): void {
    const before = pointers.get(pointerId);
    if (before === undefined) {
      const agent = field.agentAt(x, y);
      showTip(agent < 0 ? field.regionAt(x, y) : describe(agent), x, y);
      return;
    }
    const [other] = [...pointers].filter(([id]) => id !== pointerId);
    const dx = x - before.x;
    const dy = y - before.y;
    moved += Math.hypot(dx, dy);
    if (other !== undefined) pinch(other[1], before, { x, y });
    else if (moved > TAP) viewport.pan(Math.round(dx * field.ratio), Math.round(dy * field.ratio));
    pointers.set(pointerId, { x, y });
    redrawWithoutTip();
  }

  function pinch(anchor: Point, before: Point, now: Point): void {
    const was = Math.hypot(before.x - anchor.x, before.y - anchor.y);
    const is = Math.hypot(now.x - anchor.x, now.y - anchor.y);
    const middleX = ((now.x + anchor.x) / 2) * field.ratio;
    const middleY = ((now.y + anchor.y) / 2) * field.ratio;
    if (was > 0 && Math.abs(is - was) > 1) viewport.zoom(is / was, middleX, middleY);
  }

  function onUp(event: PointerEvent): void {
    pointers.delete(event.pointerId);
    const isTap = moved <= TAP && pointers.size === 0;
    tapped = isTap ? { x: event.offsetX, y: event.offsetY } : undefined;
  }

  function onClick(): void {
    if (tapped === undefined) return;
    const agent = field.agentAt(tapped.x, tapped.y);
    const region = agent < 0 ? field.regionAt(tapped.x, tapped.y) : undefined;
    if (region === undefined) open(agent);
    else actions.open(region);
  }

  function onWheel(event: WheelEvent): void {
    event.preventDefault();
    zoomAt(event.deltaY < 0 ? WHEEL_ZOOM : 1 / WHEEL_ZOOM, event);
  }

  function onKey(event: KeyboardEvent): void {
    if (event.ctrlKey || event.metaKey || event.altKey) return;
    const arrow = ARROWS[event.key];
    if (arrow !== undefined) (event.shiftKey ? pan : moveCursor)(...arrow);
    else if (event.key === "Enter" || event.key === " ") open(field.cursor);
    else if (event.key === "+" || event.key === "=") zoomCursor(KEY_ZOOM);
    else if (event.key === "-") zoomCursor(1 / KEY_ZOOM);
    else if (event.key === "0") showAll();
    else return;
    event.preventDefault();
  }

  function pan(dx: number, dy: number): void {
    viewport.pan(-dx * PAN * field.ratio, -dy * PAN * field.ratio);
    field.ask();
  }

  function moveCursor(dx: number, dy: number): void {
    field.cursor =
      field.cursor < 0
        ? (field.layout.agents.find((agent) => agent >= 0) ?? 0)
        : neighbourOf(field.layout, field.cursor, dx, dy);
    field.reveal(field.cursor);
    announce();
  }

  function announce(): void {
    const { cursor, ratio } = field;
    const { x, y } = field.pointOf(cursor);
    byId("spoken").textContent = describe(cursor);
    showTip(describe(cursor), (x + viewport.scale) / ratio, (y + viewport.scale) / ratio);
    isAnnouncementStale = field.byteOf(cursor) === undefined;
  }

  function open(agent: number): void {
    if (agent < 0) return;
    field.cursor = agent;
    field.ask();
    // A free place has no address. A tap shows no tip otherwise.
    if (isFree(field.layout, agent)) announce();
    else actions.open(addressOfAgent(field.layout, agent));
  }

  function zoomAt(factor: number, event: MouseEvent): void {
    viewport.zoom(factor, event.offsetX * field.ratio, event.offsetY * field.ratio);
    field.ask();
  }

  function zoomMiddle(factor: number): void {
    viewport.zoom(factor, canvas.width / 2, canvas.height / 2);
    field.ask();
  }

  function zoomCursor(factor: number): void {
    if (field.cursor < 0) {
      zoomMiddle(factor);
      return;
    }
    const { x, y } = field.pointOf(field.cursor);
    viewport.zoom(factor, x + viewport.scale / 2, y + viewport.scale / 2);
    field.reveal(field.cursor);
    hideTip();
  }

  function showAll(): void {
    viewport.fit();
    redrawWithoutTip();
  }

  function describe(agent: number): string {
    const { tree, agentsPerCluster } = field.layout;
    if (isFree(field.layout, agent)) {
      const cluster = tree?.clusterNames[Math.floor(agent / agentsPerCluster)];
      return cluster ? `vacant place in ${cluster}` : "vacant place";
    }
    const byte = field.byteOf(agent);
    const value = byte === undefined ? "" : ` · ${actions.nameOf(byte)}`;
    return addressOfAgent(field.layout, agent) + value;
  }

  /** Shows a tip near a point, in CSS pixels. Hides it without a text. */
  function showTip(text: string | undefined, x: number, y: number): void {
    tip.hidden = text === undefined;
    if (text === undefined) return;
    tip.textContent = text;
    const { clientWidth, clientHeight } = canvas;
    const left = Math.min(x + 14, clientWidth - tip.offsetWidth - 4);
    const top = y + 18 + tip.offsetHeight > clientHeight ? y - tip.offsetHeight - 8 : y + 18;
    tip.style.left = `${Math.max(0, left)}px`;
    tip.style.top = `${Math.max(0, top)}px`;
  }

  function hideTip(): void {
    tip.hidden = true;
  }

  function redrawWithoutTip(): void {
    field.ask();
    hideTip();
  }

  return () => isAnnouncementStale && announce();
}
