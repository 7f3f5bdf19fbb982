/** The buttons that change the mesh. Each shows its effect and asks for confirmation first. */
import { ask } from "./ask-dialog.ts";
import { askCascade } from "./cascade-dialog.ts";
import { byId, commandLine, element, fill, note, paragraph } from "./dom.ts";
import type { Status } from "./model.ts";
import type { AlarmWarning, DashboardSession } from "./session.ts";
import type { FeedHello } from "./wire.ts";
import { count } from "./words.ts";

/** The result of a dry run. */
interface Radius extends AlarmWarning {
  readonly agents?: { readonly touched: number; readonly total: number };
  readonly inFlight?: number;
  readonly notes?: readonly string[];
}

/**
 * Shows the buttons for this mesh's commands. `nowMs` reads the mesh's clock. Returns a function that shows Freeze or
 * Thaw to match a status.
 */
export function openActs(
  session: DashboardSession,
  mesh: FeedHello,
  nowMs: () => number,
): (status: Status) => void {
  let latest: Status | undefined;
  byId("cascade").onclick = () => askCascade(session, mesh, nowMs);
  byId("freeze").onclick = () => askFreeze(session, latest);
  byId("thaw").onclick = () => askThaw(session, latest);
  const keepFocus = keepFocusAmong([byId("freeze"), byId("thaw"), byId("cascade")]);
  const show = (status?: Status): void => {
    latest = status;
    byId("freeze").hidden = !session.mayRun("freeze") || status?.state === "frozen";
    byId("thaw").hidden = !session.mayRun("thaw") || !status?.frozen?.length;
    keepFocus();
  };
  byId("cascade").hidden = !session.mayRun("cascade");
  show();
  return show;
}

/** Lines that are filled in with the result of a command's dry run when that arrives. */
export function radiusOf(
  session: DashboardSession,
  command: string,
  args: Readonly<Record<string, unknown>> = {},
): HTMLElement {
  const lines = element("div", { role: "status" });
  session.run<Radius>(command, { ...args, dryRun: true }).then(
    (radius) => fill(lines, ...describeRadius(radius)),
    (error: Error) => fill(lines, note("quiet", `Its effect is unknown: ${error.message}`)),
  );
  return lines;
}

function describeRadius({ agents, inFlight, notes = [], nearAlarm }: Radius): HTMLElement[] {
  const touched = agents?.touched
    ? [
        `Touches ${count(agents.touched)} of ${count(agents.total)} agents, ` +
          `${count(inFlight)} messages are in flight.`,
      ]
    : [];
  return [...touched, ...notes].map((text) =>
    note(text === nearAlarm?.warning ? "notice" : "quiet", text),
  );
}

function askFreeze(session: DashboardSession, now: Status | undefined): void {
  const active = now === undefined ? "all" : `all ${count(now.agents.active)} active`;
  const inFlight =
    now === undefined ? "Messages in flight" : `${count(now.messages.inFlight)} messages in flight`;
  ask({
    title: "Freeze the mesh?",
    confirm: "Freeze",
    danger: true,
    body: [
      paragraph(`It stops ${active} agents at their next message boundary.`),
      paragraph(
        `${inFlight} stay in custody, timers are paused, no new work starts, and the state is ` +
          "saved if the mesh has a data directory. Thaw resumes the mesh.",
      ),
      radiusOf(session, "freeze"),
      commandLine("freeze"),
    ],
    act: () => session.act("freeze"),
  });
}

/**
 * Freeze and Thaw hide themselves by what they do, before or after their dialog closes. The other one then gets the focus. Returns the
 * function to call after either was hidden.
 */
function keepFocusAmong(buttons: readonly HTMLElement[]): () => void {
  const dialog = byId<HTMLDialogElement>("dialog");
  let opener: HTMLElement | undefined;
  document.addEventListener("focusin", ({ target }) => {
    if (!dialog.contains(target as Node)) opener = buttons.find((each) => each === target);
  });
  const moveFocus = (): void => {
    if (opener?.hidden && !dialog.open) buttons.find(({ hidden }) => !hidden)?.focus();
  };
  dialog.addEventListener("close", moveFocus);
  return moveFocus;
}

function askThaw(session: DashboardSession, now: Status | undefined): void {
  const { frozen = [] } = now ?? {};
  const isAll = frozen.some(({ scope }) => scope === "all");
  const parts = frozen.map(({ scope, agents }) => `${scope} (${count(agents)} frozen)`);
  const name = frozen.length === 1 ? frozen[0].scope : `${count(frozen.length)} parts`;
  ask({
    title: `Thaw ${isAll ? "the mesh" : name}?`,
    confirm: "Thaw",
    body: [
      paragraph(
        isAll
          ? `Its agents resume where they stopped, with ${count(now?.messages.inFlight)} queued messages.`
          : `The agents of ${parts.join(", ")} resume where they stopped.`,
      ),
      radiusOf(session, "thaw"),
      commandLine("thaw"),
    ],
    act: () => session.act("thaw"),
  });
}
