/**
 * The operations that wait for their T or for agents to catch up, each with a button that cancels it, and each schedule's last result.
 * The panel is hidden while it has no row.
 */
import { ask } from "../ask-dialog.ts";
import { button, byId, element, fill, note, paragraph } from "../dom.ts";
import { type DashboardSession, poll } from "../session.ts";
import { clockTime, count, milliseconds } from "../words.ts";
import { resultLines, type ScheduleStatus } from "./schedule-result.ts";

const REFRESH_MS = 3_000;

/** A row of the command `operations`. */
interface OpenOperation {
  readonly id: string;
  readonly schedule?: string;
  readonly kind: string;
  readonly verb: string;
  readonly call?: { readonly kind: string; readonly action: string };
  readonly select?: string;
  readonly message?: string;
  readonly arrivalMs?: number | null;
  readonly aheadMs?: number;
  readonly state: string;
  readonly selected: number;
  readonly missing?: number;
  readonly isStored: boolean;
  readonly node?: string;
}

/** The data of the command `operations`. */
interface OperationList {
  readonly operations: readonly OpenOperation[];
  readonly schedules: readonly ScheduleStatus[];
}

/** Refreshes the panel while the page is visible. `nowMs` reads the mesh's clock. */
export function openWaiting(session: DashboardSession, nowMs: () => number): void {
  if (session.commandNamed("operations") === undefined) return;
  const target = byId("waiting");
  const section = target.closest("section") as HTMLElement;

  async function refresh(): Promise<void> {
    try {
      const { operations, schedules } = await session.look<OperationList>("operations");
      const waiting = operations.filter(({ state, missing }) => state === "waiting" || missing);
      section.hidden = waiting.length === 0 && schedules.length === 0;
      byId("waiting-title").textContent = `Waiting operations (${count(waiting.length)})`;
      fill(target, element("ul", { class: "list" }, ...rowsOf(waiting, schedules)));
    } catch (error) {
      fill(target, note("bad", (error as Error).message));
    }
  }

  /** A schedule's result is in the row of its next occurrence. The schedules without one come last. */
  function rowsOf(
    waiting: readonly OpenOperation[],
    schedules: readonly ScheduleStatus[],
  ): HTMLElement[] {
    const unplaced = new Map(schedules.map((schedule) => [schedule.name, schedule]));
    const rows = waiting.map((operation) => {
      const { schedule: name, state } = operation;
      if (name === undefined || state !== "waiting") return row(operation);
      const schedule = unplaced.get(name);
      unplaced.delete(name);
      return row(operation, schedule);
    });
    return [...rows, ...Array.from(unplaced.values(), rowWithoutOccurrence)];
  }

  function rowWithoutOccurrence(schedule: ScheduleStatus): HTMLElement {
    return element(
      "li",
      { "data-key": `schedule ${schedule.name}` },
      element("div", { class: "row" }, element("span", { class: "what mono" }, schedule.name)),
      element("div", { class: "caption what" }, "No next occurrence"),
      ...resultLines(schedule, nowMs()),
    );
  }

  function row(operation: OpenOperation, schedule?: ScheduleStatus): HTMLElement {
    const { id } = operation;
    const cancel = session.mayRun("operations")
      ? button("Cancel…", () => askCancel(operation), { "aria-label": `Cancel ${id}` })
      : undefined;
    return element(
      "li",
      { "data-key": id },
      element(
        "div",
        { class: "row" },
        element("span", { class: "what mono", title: id }, operation.schedule ?? id),
        cancel,
      ),
      element("div", { class: "caption what" }, describe(operation, nowMs())),
      requestLine(operation),
      ...(schedule === undefined ? [] : resultLines(schedule, nowMs())),
    );
  }

  function askCancel(operation: OpenOperation): void {
    const { id } = operation;
    ask({
      title: "Cancel this operation?",
      confirm: "Cancel it",
      dismiss: "Keep it",
      danger: true,
      body: [
        note("mono", id),
        paragraph(describe(operation, nowMs())),
        requestLine(operation),
        paragraph("This cannot be undone."),
        operation.schedule !== undefined
          ? paragraph("The later occurrences of a schedule still run.")
          : undefined,
      ],
      act: () => session.act("operations", { action: "cancel", id }).finally(refresh),
    });
  }

  poll(REFRESH_MS, refresh);
}

/** `to pump: { speed: 3 }` */
function requestLine({ select, message, schedule }: OpenOperation): HTMLElement | undefined {
  const sent = message ?? (schedule === undefined ? undefined : "made when it begins");
  const text = [select && `to ${select}`, sent].filter(Boolean).join(": ");
  return text === "" ? undefined : element("div", { class: "caption what mono" }, text);
}

function describe(operation: OpenOperation, nowMs: number): string {
  const { kind, verb, call, arrivalMs, aheadMs, selected, missing, isStored, node } = operation;
  const parts = [
    arrivalMs && clockTime(arrivalMs, nowMs),
    call ? `all ${call.kind}.${call.action}` : `${verb} ${kind}`,
    // A call of `all` selects its agents only shortly before T.
    selected > 0 && `${count(selected)} selected`,
    missing && `${count(missing)} yet to catch up`,
    aheadMs && `${milliseconds(aheadMs)} ahead`,
    node && `on ${node}`,
    !isStored && "not stored",
  ];
  return parts.filter(Boolean).join(" · ");
}
