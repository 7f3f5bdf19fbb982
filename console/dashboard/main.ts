/** The dashboard: one page over the live feed and the commands of a mesh. */

import { openActs } from "./acts.ts";
import { firstAgentOf } from "./address-search.ts";
import { watchBreakers } from "./circuits.ts";
import { openFeed } from "./connection.ts";
import { byId, element, fill } from "./dom.ts";
import { Field } from "./field.ts";
import { openFieldInput } from "./field-input.ts";
import { numericAddress } from "./layout.ts";
import { showLink } from "./link-state.ts";
import { openAccount, showEntrance } from "./login.ts";
import type { Operation, Status } from "./model.ts";
import { type Palette, paletteOf, type View } from "./palette.ts";
import { agentPanel } from "./panels/panel-agent.ts";
import { showArrivals } from "./panels/panel-arrivals.ts";
import { openData } from "./panels/panel-data.ts";
import { openDevices } from "./panels/panel-devices.ts";
import { EventsPanel } from "./panels/panel-events.ts";
import { openFind } from "./panels/panel-find.ts";
import { openFleet, showOnlyFleet } from "./panels/panel-fleet.ts";
import { openKinds } from "./panels/panel-kinds.ts";
import { showKpis } from "./panels/panel-kpis.ts";
import { openLists } from "./panels/panel-lists.ts";
import { openLoad } from "./panels/panel-load.ts";
import { showOperation } from "./panels/panel-operation.ts";
import { openRuns } from "./panels/panel-runs.ts";
import { showStatus } from "./panels/panel-status.ts";
import { openWaiting } from "./panels/panel-waiting.ts";
import { Travel } from "./panels/travel-chart.ts";
import { openSearch } from "./search-box.ts";
import { DashboardSession, RequestRefusedError } from "./session.ts";
import { openTheme, showTheme, type Theme } from "./theme.ts";
import { applyMemberChanges, forgetMembers, type MemberChange } from "./tree-names.ts";
import { openViewSwitch, showLegend } from "./view-switch.ts";
import type { FeedHealth, FeedHello, FeedKinds, FeedMessage } from "./wire.ts";

/** How long the operation view stays after the operation has ended, ms. */
const LINGER_MS = 6_000;
const MAX_ENDED_OPERATIONS = 60;
const UNAUTHORIZED = 401;

/** Sets up all parts of the page, and connects them to the feed. */
function openDashboard(session: DashboardSession): void {
  let theme: Theme = "light";
  let view: View = "impedance";
  /** The view shown while no operation is being followed. */
  let selectedView: View = view;
  let palette: Palette = paletteOf(view, theme);
  let field: Field | undefined;
  let afterCells: (() => void) | undefined;
  let stopBreakers: (() => void) | undefined;
  let showKinds: ((kinds: FeedKinds) => void) | undefined;
  let showData: ((address: string) => void) | undefined;
  let showActs: ((status: Status) => void) | undefined;
  let showAgent: ((address: string) => void) | undefined;
  /** The first hello, without its time. */
  let shape: string | undefined;
  /** The address whose panel is open. */
  let opened: string | undefined;
  let status: Status | undefined;
  /** When `status` was read, by the mesh's clock. */
  let statusMs: number | undefined;
  let health: FeedHealth | undefined;
  let ended: Operation[] = [];
  let running: Operation | undefined;
  let last: Operation | undefined;
  let nowMs = 0;
  let lingerTimer = 0;
  const travel = new Travel();
  const events = new EventsPanel(find);
  const follow = byId<HTMLInputElement>("follow");
  const addSamples = openLoad();
  const viewSwitch = openViewSwitch((selected) => {
    selectedView = selected;
    clearTimeout(lingerTimer);
    show(selected);
  });
  openTheme((chosen) => {
    theme = chosen;
    repaint();
    showArrivals(ended, theme);
  });
  viewSwitch.offer("breaker", false);
  viewSwitch.mark(view);
  follow.checked = !matchMedia("(prefers-reduced-motion: reduce)").matches;
  openLists(session);
  openAccount(session);
  drawOperation();
  addEventListener("resize", () => showArrivals(ended, theme));
  const showColumn = openFeed(session.token, {
    message: onMessage,
    cells(column, cells) {
      if (column !== view) return;
      field?.show(cells);
      afterCells?.();
    },
    silent: () => showLink("silent", statusMs),
    async lost() {
      showLink("lost", statusMs);
      if (!(await isRefused(session))) return true;
      // A login that has ended leads to the sign-in page.
      if (session.token === "") location.reload();
      else showLink("refused", statusMs);
      return false;
    },
  });

  function onMessage(message: FeedMessage): void {
    nowMs = message.nowMs ?? nowMs;
    if (message.hello !== undefined) onHello(message.hello);
    if (message.members !== undefined) onMembers(message.members);
    if (message.events !== undefined) events.add(message.events, nowMs);
    if (message.samples !== undefined) addSamples(message.samples, message.ended !== undefined);
    if (message.health !== undefined) health = message.health;
    if (message.status !== undefined) onStatus(message.status as Status);
    if (status !== undefined && (message.status ?? message.health) !== undefined)
      showStatus(status, health, nowMs);
    if (message.kinds !== undefined) showKinds?.(message.kinds);
    if (message.kpis !== undefined) showKpis(message.kpis as Record<string, unknown>);
    if (message.ended !== undefined) onEnded(message);
    if (message.last !== undefined) last = message.last as Operation;
    if (message.operations !== undefined) onOperations(message.operations as Operation[]);
    if ((message.status ?? message.operations) !== undefined) drawOperation();
  }

  function onMembers(changes: readonly MemberChange[]): void {
    const tree = field?.layout.tree;
    if (tree === undefined) return;
    applyMemberChanges(tree, changes);
    // The open member may have left, and its place may have another.
    markOpened(opened);
    field?.paint(palette, theme);
  }

  function markOpened(address: string | undefined): void {
    opened = address;
    if (field === undefined) return;
    const numeric = numericAddress(field.layout, address ?? "");
    field.markOpened(numeric.includes("/agent-") ? firstAgentOf(numeric, field.layout) : -1);
  }

  function onStatus(next: Status): void {
    const isStopped = next.state === "stopped";
    if (!isStopped) statusMs = nowMs;
    status = next;
    showLink(isStopped ? "stopped" : "live", statusMs);
    showActs?.(next);
  }

  /** Sent once per connection, which may be to another process than before. */
  function onHello(size: FeedHello): void {
    events.clear();
    running = undefined;
    last = undefined;
    health = undefined;
    const shapeNow = JSON.stringify({ ...size, nowMs: 0 });
    shape ??= shapeNow;
    // The map and the panels are built for one tree, one set of kinds and one version of the server.
    if (shapeNow !== shape) location.reload();
    if (field?.layout.tree !== undefined) forgetMembers(field.layout.tree);
    if (field !== undefined) return;
    events.size = size;
    showActs = openActs(session, size, () => nowMs);
    const page = { size, nowMs: () => nowMs, open: find };
    showAgent = agentPanel(session, page, () => markOpened(undefined));
    field = new Field(byId<HTMLCanvasElement>("cells"), size, palette, theme);
    afterCells = openFieldInput(field, {
      open(address) {
        markOpened(address);
        showAgent?.(address);
      },
      nameOf: (byte) => palette.nameOf(byte),
    });
    viewSwitch.offer("breaker", session.commandNamed("circuits") !== undefined);
    openSearch(size, find);
    nowMs = size.nowMs;
    openWaiting(session, () => nowMs);
    const serviceKinds = size.kinds?.flatMap(({ name, http }) => (http ? name : [])) ?? [];
    openFleet(session, find, () => nowMs, serviceKinds);
    if (size.kinds === undefined) return;
    if (size.kinds.some(({ remote, http }) => remote && !http)) openDevices(session, find);
    byId<HTMLInputElement>("search-input").placeholder =
      `Open an agent, such as ${size.kinds[0].name}:key`;
    if (size.startingClusters === 0 && serviceKinds.length === size.kinds.length) {
      showOnlyFleet();
      return;
    }
    showKinds = openKinds();
    const browse = openData(session, openRuns(session));
    const { kinds } = size;
    showData = (address) => {
      if (kinds.some(({ name, remote }) => !remote && address.startsWith(`${name}:`)))
        browse(address);
    };
    openFind(size.kinds, session, find);
  }

  function drawOperation(): void {
    const operation = running ?? last;
    document.body.classList.toggle("has-operation", operation !== undefined);
    showOperation(operation, nowMs, travel);
  }

  function onEnded(message: FeedMessage): void {
    // Together with a status, `ended` is the full history; otherwise it has only new operations.
    const known = message.status === undefined ? ended : [];
    // The feed was paused, so the end of the one that ran may have been missed.
    if (message.status !== undefined) running = undefined;
    ended = [...known, ...(message.ended as readonly Operation[])].slice(-MAX_ENDED_OPERATIONS);
    showArrivals(ended, theme);
  }

  function onOperations(out: readonly Operation[]): void {
    [running] = out;
    if (running === undefined) {
      clearTimeout(lingerTimer);
      lingerTimer = window.setTimeout(() => show(selectedView), LINGER_MS);
      return;
    }
    clearTimeout(lingerTimer);
    travel.note(running, nowMs);
    if (follow.checked) show("operation");
  }

  function show(next: View): void {
    if (next === view) return;
    view = next;
    viewSwitch.mark(view);
    repaint();
    stopBreakers?.();
    if (view !== "breaker") showColumn(view);
    else if (field !== undefined)
      stopBreakers = watchBreakers(session, field.layout, (cells) => {
        if (view === "breaker") field?.show(cells);
      });
  }

  function repaint(): void {
    palette = paletteOf(view, theme);
    field?.paint(palette, theme);
    showLegend(palette);
  }

  /** Opens the panel of an address, and shows it on the map if it has a place there. */
  function find(address: string): void {
    if (field === undefined) return;
    const agent = firstAgentOf(address, field.layout);
    markOpened(address);
    if (agent >= 0) {
      field.cursor = agent;
      field.centre(agent);
    }
    showAgent?.(address);
    showData?.(address);
  }
}

/** Whether a server answers, and accepts neither the page's token nor its login. */
function isRefused(session: DashboardSession): Promise<boolean> {
  return session.loadCommands().then(
    () => false,
    (error) => error instanceof RequestRefusedError && error.status === UNAUTHORIZED,
  );
}

async function start(): Promise<void> {
  showTheme();
  try {
    const session = await DashboardSession.open();
    const { isEnrolled, hasBreakGlass } = session.login;
    const isLetIn = session.role !== "none" && !session.wantsSignIn;
    if (session.invitation !== "" || (!isLetIn && (isEnrolled || hasBreakGlass))) {
      openTheme(() => {});
      showEntrance(session);
      return;
    }
    await session.loadCommands();
    openDashboard(session);
  } catch (error) {
    const refused = error instanceof RequestRefusedError && error.status === UNAUTHORIZED;
    const sentence = refused
      ? "This page needs the token: open the URL that `mesh-30k start` or `mesh-30k dashboard` printed."
      : (error as Error).message;
    fill(
      document.querySelector("main") as HTMLElement,
      element("p", { class: "agents bad", role: "alert" }, sentence),
    );
    byId("link").textContent = refused ? "not allowed" : "unreachable";
    throw error;
  }
}

void start();
