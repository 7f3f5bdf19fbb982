/** The operations that wait for their T, each with a button that cancels it. The panel is hidden while there are none. */
import { ask } from "../ask-dialog.ts";
import { button, byId, element, fill, note, paragraph } from "../dom.ts";
import { type DashboardSession, poll } from "../session.ts";
import { clockTime, count, milliseconds } from "../words.ts";

const REFRESH_MS = 3_000;

/** A row of the command `operations`. */
interface OpenOperation {
  readonly id: string;
  readonly kind: string;
  readonly verb: string;
  readonly call?: { readonly kind: string; readonly action: string };
  readonly arrivalMs: number;
  readonly aheadMs?: number;
  readonly state: string;
  readonly selected: number;
  readonly isStored: boolean;
  readonly node?: string;
}

/** Refreshes the panel while the page is visible. `nowMs` reads the mesh's clock. */
export function openWaiting(session: DashboardSession, nowMs: () => number): void {
  if (session.commandNamed("operations") === undefined) return;
  const target = byId("waiting");
  const section = target.closest("section") as HTMLElement;

  async function refresh(): Promise<void> {
    try {
      const { operations } = await session.look<{ operations: OpenOperation[] }>("operations");
      const waiting = operations.filter(({ state }) => state === "waiting");
      section.hidden = waiting.length === 0;
      byId("waiting-title").textContent = `Waiting operations (${count(waiting.length)})`;
      fill(target, element("ul", { class: "list" }, ...waiting.map(row)));
    } catch (error) {
      fill(target, note("bad", (error as Error).message));
    }
  }

  function row(operation: OpenOperation): HTMLElement {
    const { id } = operation;
    const cancel = session.mayRun("operations")
      ? button("Cancel…", () => askCancel(operation), { "aria-label": `Cancel ${id}` })
      : undefined;
    return element(
      "li",
      {},
      element("div", { class: "row" }, element("span", { class: "what mono" }, id), cancel),
      element("div", { class: "caption what" }, describe(operation, nowMs())),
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
        paragraph("This cannot be undone."),
      ],
      act: async () => {
        const { acted } = await session
          .run<{ acted: number }>("operations", { action: "cancel", id })
          .finally(refresh);
        const late = `it came too late for ${count(acted)} of its agents`;
        return `cancelled ${id}; ${acted === 0 ? "no agent has acted" : late}`;
      },
    });
  }

  poll(REFRESH_MS, refresh);
}

/** It has no countdown, because a row that changes would lose the focus. */
function describe(operation: OpenOperation, nowMs: number): string {
  const { kind, verb, call, arrivalMs, aheadMs, selected, isStored, node } = operation;
  const parts = [
    clockTime(arrivalMs, nowMs),
    call ? `all ${call.kind}.${call.action}` : `${verb} ${kind}`,
    `${count(selected)} selected`,
    aheadMs && `${milliseconds(aheadMs)} ahead`,
    node && `on ${node}`,
    !isStored && "not stored",
  ];
  return parts.filter(Boolean).join(" · ");
}
