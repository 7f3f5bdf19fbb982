/** The buttons that change the mesh. Each shows its effect and asks for confirmation first. */
import { ask } from "./ask-dialog.ts";
import { byId, chooser, commandLine, element, labelled, paragraph } from "./dom.ts";
import type { Status } from "./model.ts";
import type { DashboardSession } from "./session.ts";
import { count, milliseconds, share } from "./words.ts";

const VERBS = ["sync", "observe", "orient", "decide", "act", "record"];
const STRATEGIES = ["wave", "parallel", "priority-first"];

/** Shows the buttons for this mesh's commands. Returns a function that shows Freeze or Thaw to match a status. */
export function openActs(session: DashboardSession): (status: Status) => void {
  let latest: Status | undefined;
  byId("cascade").onclick = () => askCascade(session);
  byId("freeze").onclick = () => askFreeze(session, latest);
  byId("thaw").onclick = () => askThaw(session, latest);
  const show = (status?: Status): void => {
    latest = status;
    byId("freeze").hidden = !session.mayRun("freeze") || status?.state === "frozen";
    byId("thaw").hidden = !session.mayRun("thaw") || !status?.frozen?.length;
  };
  byId("cascade").hidden = !session.mayRun("cascade");
  show();
  return show;
}

function askCascade(session: DashboardSession): void {
  const verb = chooser(VERBS);
  const strategy = chooser(STRATEGIES);
  const select = element("input", { type: "text", value: "all", spellcheck: "false" });
  const outlook = element("p", { class: "quiet", role: "status" }, "…");
  const typed = element("code");
  let asked = 0;
  const look = async (): Promise<void> => {
    const mine = ++asked;
    typed.textContent = `cascade ${verb.value} --strategy ${strategy.value} --select ${select.value}`;
    try {
      const result = await session.run<Forecast>("forecast", { select: select.value });
      if (mine === asked) outlook.textContent = describeForecast(result);
    } catch (error) {
      if (mine === asked) outlook.textContent = (error as Error).message;
    }
  };
  for (const input of [verb, strategy, select]) input.addEventListener("change", () => void look());
  void look();
  ask({
    title: "Run a cascade",
    confirm: "Run",
    isSeen: true,
    body: [
      labelled("verb", verb),
      labelled("strategy", strategy),
      labelled("select", select),
      paragraph(typed),
      outlook,
    ],
    act: async () => {
      const args = { verb: verb.value, strategy: strategy.value, select: select.value };
      const result = await session.run<Cascade>("cascade", args);
      return (
        `${result.status}: ${count(result.ready)} of ${count(result.addressed)} READY, ` +
        `${count(result.conflict)} in CONFLICT, after ${milliseconds(result.p50Ms)}`
      );
    },
  });
}

/** A line that is filled in with the result of a command's dry run when that arrives. */
export function radiusOf(
  session: DashboardSession,
  command: string,
  args: Readonly<Record<string, unknown>> = {},
): HTMLElement {
  const line = element("p", { class: "quiet", role: "status" }, "…");
  session.run(command, { ...args, dryRun: true }).then(
    (data) => {
      line.textContent = describeRadius(data as Partial<Radius>);
    },
    // Not every command has a dry run; the text above already describes its effect.
    () => line.remove(),
  );
  return line;
}

function describeRadius({ agents, inFlight, notes = [] }: Partial<Radius>): string {
  const touched = agents?.touched;
  const affected =
    touched === undefined ? "" : `Touches ${count(touched)} of ${count(agents?.total)} agents`;
  const met = inFlight === undefined ? "" : `, ${count(inFlight)} messages are in flight`;
  return [`${affected}${met}.`, ...notes].join(" ");
}

interface Radius {
  readonly agents: { readonly touched: number; readonly total: number };
  readonly inFlight: number;
  readonly notes: readonly string[];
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
    act: async () => {
      const result = await session.run<Frozen>("freeze");
      const where = result.preserved?.file;
      return `MESH FROZEN: ${count(result.agents)} agents paused${where === undefined ? "" : `; state in ${where}`}`;
    },
  });
}

function askThaw(session: DashboardSession, now: Status | undefined): void {
  const waiting = now?.messages.inFlight;
  ask({
    title: "Thaw the mesh?",
    confirm: "Thaw",
    body: [
      paragraph(
        `Its agents resume where they stopped, with ${waiting === undefined ? "all" : count(waiting)} ` +
          "queued messages.",
      ),
      radiusOf(session, "thaw"),
      commandLine("thaw"),
    ],
    act: async () => {
      const result = await session.run<Frozen>("thaw");
      return `thawed: ${count(result.agents)} agents resumed`;
    },
  });
}

interface Forecast {
  readonly scheduled: number;
  readonly selected: number;
  readonly skipped: number;
  readonly expectedReady: number;
  readonly availableMs: number;
  readonly quorumProbability: number;
}

interface Cascade {
  readonly status: string;
  readonly ready: number;
  readonly addressed: number;
  readonly conflict: number;
  readonly p50Ms: number;
}

interface Frozen {
  readonly agents?: number;
  readonly preserved?: { readonly file?: string };
}

function describeForecast(result: Forecast): string {
  return (
    `Reaches ${count(result.scheduled)} of ${count(result.selected)} agents, skips ${count(result.skipped)} ` +
    `that could not be READY in time; T would be in ${milliseconds(result.availableMs)}. The quorum is ` +
    `${share(result.quorumProbability)} likely.`
  );
}
