/** The dialog of "Cascade…": the message or action, the selection, the time and its window, with a forecast. */
import { isName } from "./address-search.ts";
import { ask, type Outcome } from "./ask-dialog.ts";
import { chooser, element, labelled, note } from "./dom.ts";
import type { DashboardSession } from "./session.ts";
import { typedTimeMs } from "./typed-time.ts";
import type { FeedHello } from "./wire.ts";
import { clockTime, count, duration, milliseconds, share } from "./words.ts";

const VERBS = ["sync", "observe", "orient", "decide", "act", "record"];
const STRATEGIES = ["wave", "parallel", "priority-first"];
/** The beginning of an object or an array. `[info] done` is text. */
const STRUCTURED = /^(?:\{|\[\s*[[{"']|\[.*\]$)/s;
/** A T that is further away is shown as a time of day, ms. */
const SOON_MS = 10_000;
/** The pause in typing after which the forecast is renewed, ms. */
const TYPING_MS = 300;
const ZONE = new Intl.DateTimeFormat().resolvedOptions().timeZone;

interface Forecast {
  readonly scheduled: number;
  readonly selected: number;
  readonly skipped: number;
  readonly arrivalMs: number;
  readonly availableMs: number;
  readonly quorumProbability: number;
}

/** The result of `cascade` if its T is distant. */
interface Scheduled {
  readonly scheduled?: {
    readonly id: string;
    readonly arrivalMs: number;
    readonly isStored: boolean;
  };
}

/** Opens the dialog. `nowMs` reads the mesh's clock. */
export function askCascade(session: DashboardSession, mesh: FeedHello, nowMs: () => number): void {
  const selections = [
    ...(mesh.startingClusters > 0 ? ["all"] : []),
    ...(mesh.tree?.parts ?? []),
    ...(mesh.kinds ?? []).map(({ name }) => `${name}:*`),
  ];
  const select = field("select", { list: "cascade-selections", value: selections[0] ?? "" });
  const message = field("message");
  const messageLabel = labelled("message", message);
  const at = field("at", { placeholder: "soonest, 18:30, 2030-01-31 18:30, or in 10 minutes" });
  const lateness = field("window", { placeholder: "how late it may act: 500ms, or 10 minutes" });
  const verb = chooser(VERBS);
  const strategy = chooser(STRATEGIES);
  const outlook = element("p", { class: "quiet", role: "status" }, "…");
  /** Numbers the forecasts, so that a late answer to an older one is dropped. */
  let latest = 0;
  let typingTimer = 0;

  const isCall = (): boolean => isName(select.value.trim());
  const operation = (): Record<string, unknown> => ({
    verb: verb.value,
    select: select.value.trim(),
    ...(message.value.trim() !== "" && { message: messageIn(message.value.trim()) }),
    ...(at.value.trim() !== "" && { at: timeIn(at.value.trim(), nowMs()) }),
  });

  async function forecast(): Promise<void> {
    const mine = ++latest;
    (messageLabel.firstChild as HTMLElement).textContent = isCall() ? "action" : "message";
    message.placeholder = isCall() ? "the action and its arguments" : "JSON, or text";
    let text = "Enter the action for a forecast.";
    try {
      if (!isCall() || message.value.trim() !== "")
        text = describeForecast(await session.run<Forecast>("forecast", operation()), nowMs());
    } catch (error) {
      text = (error as Error).message;
    }
    if (mine === latest) outlook.textContent = text;
  }

  function onInput(): void {
    latest++;
    outlook.textContent = "…";
    clearTimeout(typingTimer);
    typingTimer = window.setTimeout(forecast, TYPING_MS);
  }

  function check(): void {
    if (select.value.trim() === "") throw new Error("Enter a selection.");
    if (message.value.trim() !== "") messageIn(message.value.trim());
    else if (isCall()) throw new Error("Enter the action that the agents should run.");
    else throw new Error("Enter the message that the agents should get. To send null, enter null.");
  }

  async function act(): Promise<Outcome> {
    // Without `hold`, the time "now" would run only `receive`, and no agent would act.
    const args = {
      ...operation(),
      ...(lateness.value.trim() !== "" && { window: lateness.value.trim() }),
      strategy: strategy.value,
      hold: true,
    };
    const title = `Cascade to ${select.value.trim()}, issued at ${clockTime(nowMs(), nowMs())}`;
    const answer = await session.act<Scheduled>("cascade", args);
    const { scheduled } = answer.data;
    if (scheduled === undefined) return { ...answer, title };
    const lines = [
      `Scheduled ${scheduled.id} for ${clockTime(scheduled.arrivalMs, nowMs())} (${ZONE}).`,
      "It is listed under Waiting operations, and its result will be under Events.",
      ...(scheduled.isStored ? [] : ["It does not survive a restart of the mesh."]),
    ];
    return { title, text: lines.join("\n") };
  }

  for (const input of [select, message, at, verb]) input.addEventListener("input", onInput);
  void forecast();
  const options = selections.map((value) => element("option", { value }));
  ask({
    title: "Run a cascade",
    confirm: "Run",
    isSeen: true,
    body: [
      labelled("selection", select),
      element("datalist", { id: "cascade-selections" }, ...options),
      messageLabel,
      labelled("time", at),
      note("caption hint", `Times are in ${ZONE}, the zone of this browser.`),
      labelled("window", lateness),
      labelled("verb", verb),
      labelled("strategy", strategy),
      outlook,
    ],
    check,
    act,
  });
}

function field(name: string, attributes: Record<string, string> = {}): HTMLInputElement {
  const typing = { spellcheck: "false", autocapitalize: "off", autocomplete: "off" };
  return element("input", { type: "text", name, ...typing, ...attributes });
}

/** JSON, or else the text. Throws for text that was meant as JSON, because an agent would get it as a string. */
function messageIn(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    if (!STRUCTURED.test(text)) return text;
    throw new Error(
      'The message is not JSON. Write it as in {"amount": 5}, or in quotes for text.',
    );
  }
}

/** A time without a zone is in the browser's, like every time on the page. The mesh may be in another. */
function timeIn(text: string, nowMs: number): string {
  const atMs = typedTimeMs(text, nowMs);
  return atMs === undefined ? text : new Date(atMs).toISOString();
}

function describeForecast(forecast: Forecast, nowMs: number): string {
  const { scheduled, selected, skipped, arrivalMs, availableMs, quorumProbability } = forecast;
  const when =
    availableMs < SOON_MS
      ? `in ${milliseconds(availableMs)}`
      : `at ${clockTime(arrivalMs, nowMs)}, in ${duration(availableMs)}`;
  return (
    `Reaches ${count(scheduled)} of ${count(selected)} agents, and skips ${count(skipped)}. ` +
    `T would be ${when}. The quorum is ${share(quorumProbability)} likely.`
  );
}
