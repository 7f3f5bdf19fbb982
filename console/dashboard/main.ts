/** The dashboard: one page over the live feed and the commands of a mesh. */

import { openActs } from "./acts.ts";
import { firstAgentOf } from "./address-search.ts";
import { watchBreakers } from "./breakers.ts";
import { FeedConnection } from "./connection.ts";
import { byId, element, fill } from "./dom.ts";
import { Field } from "./field.ts";
import { FieldInput } from "./field-input.ts";
import { addressOfAgent } from "./layout.ts";
import { openAccount, showEntrance } from "./login.ts";
import type { Operation, Status } from "./model.ts";
import { type Palette, paletteOf, type View } from "./palette.ts";
import { AgentPanel } from "./panels/panel-agent.ts";
import { showArrivals } from "./panels/panel-arrivals.ts";
import { openDevices } from "./panels/panel-devices.ts";
import { EventsPanel } from "./panels/panel-events.ts";
import { openFind } from "./panels/panel-find.ts";
import { KindsPanel } from "./panels/panel-kinds.ts";
import { showKpis } from "./panels/panel-kpis.ts";
import { openLists } from "./panels/panel-lists.ts";
import { LoadPanel } from "./panels/panel-load.ts";
import { showOperation } from "./panels/panel-operation.ts";
import { openRuns } from "./panels/panel-runs.ts";
import { showStatus } from "./panels/panel-status.ts";
import { Travel } from "./panels/travel-chart.ts";
import { openSearch } from "./search-box.ts";
import { type CommandEntry, DashboardSession, RequestRefusedError } from "./session.ts";
import { openTheme, showTheme, type Theme } from "./theme.ts";
import { showLegend, ViewSwitch } from "./view-switch.ts";
import type { CellColumnName, FeedHello, FeedMessage } from "./wire.ts";

/** How long the operation view stays after the operation has ended, ms. */
const LINGER_MS = 6_000;
const MAX_ENDED_OPERATIONS = 60;
const UNAUTHORIZED = 401;

/** All parts of the page. */
class Dashboard {
  readonly #session: DashboardSession;
  readonly #commands: readonly CommandEntry[];
  readonly #connection: FeedConnection;
  readonly #viewSwitch = new ViewSwitch((view) => this.#selectView(view));
  readonly #agent: AgentPanel;
  readonly #events = new EventsPanel((address) => this.#find(address));
  readonly #load = new LoadPanel();
  readonly #showActs: (status: Status) => void;
  #theme: Theme = "light";
  #palette: Palette = paletteOf("impedance", "light");
  #view: View = "impedance";
  /** The view shown while no operation is being followed. */
  #selectedView: View = "impedance";
  #field: Field | undefined;
  #input: FieldInput | undefined;
  #stopBreakers: (() => void) | undefined;
  #kinds: KindsPanel | undefined;
  #ended: Operation[] = [];
  #shownOperation: Operation | undefined;
  #nowMs = 0;
  #lingerTimer = 0;
  readonly #travel = new Travel();

  constructor(session: DashboardSession, commands: readonly CommandEntry[]) {
    this.#session = session;
    this.#commands = commands;
    this.#agent = new AgentPanel(session, commands, () => this.#onAgentClosed());
    openTheme((theme) => this.#onTheme(theme));
    this.#viewSwitch.offer("breaker", false);
    this.#show("impedance");
    const follow = byId<HTMLInputElement>("follow");
    follow.checked = !matchMedia("(prefers-reduced-motion: reduce)").matches;
    this.#showActs = openActs(commands, session);
    openLists(commands, session);
    openDevices(commands, session, (address) => this.#find(address));
    openAccount(
      session,
      commands.some(({ name }) => name === "operators"),
    );
    showOperation(undefined, 0, this.#travel);
    showArrivals([], this.#theme);
    addEventListener("resize", () => showArrivals(this.#ended, this.#theme));
    this.#connection = new FeedConnection(session.token, "impedance", {
      message: (message) => this.#onMessage(message),
      cells: (column, cells) => this.#onCells(column, cells),
      link: (state) => {
        const link = byId("link");
        link.dataset.state = state;
        link.textContent = state;
        if (state === "lost") void this.#reloadIfSignedOut();
      },
    });
  }

  /** Reloads to the sign-in page if the session has ended. */
  async #reloadIfSignedOut(): Promise<void> {
    const wasIn = this.#session.login.session !== null;
    const now = await this.#session.refresh().catch(() => undefined);
    if (wasIn && now !== undefined && now.session === null) location.reload();
  }

  #onMessage(message: FeedMessage): void {
    if (message.nowMs !== undefined) this.#nowMs = message.nowMs;
    if (message.hello !== undefined) this.#onHello(message.hello);
    if (message.events !== undefined) this.#events.add(message.events);
    if (message.samples !== undefined) this.#load.add(message.samples, message.ended !== undefined);
    if (message.status !== undefined) {
      showStatus(message.status as Status);
      this.#showActs(message.status as Status);
      this.#showOperation();
    }
    if (message.kinds !== undefined) this.#kinds?.show(message.kinds);
    if (message.kpis !== undefined) showKpis(message.kpis as Record<string, unknown>);
    if (message.ended !== undefined) this.#onEnded(message);
    if (message.operations !== undefined) this.#onOperations(message.operations as Operation[]);
  }

  #onHello(size: FeedHello): void {
    this.#events.clear();
    // Sent once per connection. After a reconnect the mesh still has the same size.
    if (this.#field !== undefined) return;
    const canvas = byId<HTMLCanvasElement>("cells");
    this.#field = new Field(canvas, size, this.#palette, this.#theme);
    this.#input = new FieldInput(this.#field, {
      open: (agent) => this.#open(agent),
      nameOf: (byte) => this.#palette.nameOf(byte),
    });
    this.#viewSwitch.offer(
      "breaker",
      this.#commands.some(({ name }) => name === "circuits"),
    );
    openSearch(size, (address) => this.#find(address));
    if (size.kinds === undefined) return;
    this.#kinds = new KindsPanel();
    openRuns(this.#session);
    openFind(size.kinds, this.#session, (address) => this.#find(address));
    byId<HTMLInputElement>("search-input").placeholder =
      `Open an agent, such as ${size.kinds[0].name}:key`;
  }

  #showOperation(): void {
    const missedQuorum = this.#shownOperation && this.#events.missedQuorum(this.#shownOperation.id);
    showOperation(this.#shownOperation, this.#nowMs, this.#travel, missedQuorum);
  }

  #onCells(column: CellColumnName, cells: Uint8Array): void {
    if (column !== this.#view) return;
    this.#field?.show(cells);
    this.#input?.shown();
  }

  #onEnded({ ended = [], status }: FeedMessage): void {
    // Together with a status, `ended` is the full history; otherwise it has only new operations.
    const known = status === undefined ? this.#ended : [];
    this.#ended = [...known, ...(ended as readonly Operation[])].slice(-MAX_ENDED_OPERATIONS);
    this.#shownOperation = this.#ended.at(-1) ?? this.#shownOperation;
    this.#showOperation();
    showArrivals(this.#ended, this.#theme);
  }

  #onOperations(out: readonly Operation[]): void {
    if (out.length === 0) {
      this.#lingerTimer = window.setTimeout(() => this.#show(this.#selectedView), LINGER_MS);
      return;
    }
    clearTimeout(this.#lingerTimer);
    [this.#shownOperation] = out;
    this.#travel.note(out[0], this.#nowMs);
    this.#showOperation();
    if (byId<HTMLInputElement>("follow").checked) this.#show("operation");
  }

  #selectView(view: View): void {
    this.#selectedView = view;
    clearTimeout(this.#lingerTimer);
    this.#show(view);
  }

  #show(view: View): void {
    const isNew = view !== this.#view;
    this.#view = view;
    this.#viewSwitch.mark(view);
    this.#repaint();
    if (!isNew) return;
    this.#stopBreakers?.();
    if (view !== "breaker") this.#connection.show(view);
    else if (this.#field !== undefined)
      this.#stopBreakers = watchBreakers(this.#session, this.#field.layout, (cells) => {
        if (this.#view === "breaker") this.#field?.show(cells);
      });
  }

  #onTheme(theme: Theme): void {
    this.#theme = theme;
    this.#repaint();
    showArrivals(this.#ended, theme);
  }

  #repaint(): void {
    this.#palette = paletteOf(this.#view, this.#theme);
    this.#field?.paint(this.#palette, this.#theme);
    showLegend(this.#palette);
  }

  #open(agent: number): void {
    if (this.#field === undefined) return;
    this.#field.opened = agent;
    this.#field.ask();
    this.#agent.open(addressOfAgent(this.#field.layout, agent));
  }

  /** Opens the panel of an address, and shows it on the map if it has a place there. */
  #find(address: string): void {
    if (this.#field === undefined) return;
    const agent = firstAgentOf(address, this.#field.layout);
    this.#field.opened = address.includes("/agent-") ? agent : -1;
    if (agent >= 0) {
      this.#field.cursor = agent;
      this.#field.centre(agent);
    }
    this.#field.ask();
    this.#agent.open(address);
  }

  #onAgentClosed(): void {
    if (this.#field === undefined) return;
    this.#field.opened = -1;
    this.#field.ask();
  }
}

async function start(): Promise<void> {
  showTheme();
  try {
    const session = await DashboardSession.open();
    const { isEnrolled, hasBreakGlass } = session.login;
    const isLetIn = session.role !== "none";
    if (session.invitation !== "" || (!isLetIn && (isEnrolled || hasBreakGlass))) {
      openTheme(() => {});
      showEntrance(session);
      return;
    }
    new Dashboard(session, await session.commands());
  } catch (error) {
    const refused = error instanceof RequestRefusedError && error.status === UNAUTHORIZED;
    const sentence = refused
      ? "This page needs the token: open the URL that `mesh-30k start` printed."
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
