/** The dialog that resolves a conflict: it shows the two values, and the operator chooses. */
import { radiusOf } from "../acts.ts";
import { ask } from "../ask-dialog.ts";
import { element, fill, labelled, note } from "../dom.ts";
import type { DashboardSession } from "../session.ts";

const SIDES = {
  expected: "Keep the expected value",
  received: "Accept the received value",
} as const;

type Values = { readonly [Side in keyof typeof SIDES]?: unknown };

/** A row of the command `conflicts`. */
export interface Conflict {
  readonly state: string;
  readonly record: Values & {
    readonly conflictId: string;
    readonly type: string;
    readonly agent: string;
    readonly priority: number;
    readonly about?: string;
    readonly strategy: { readonly method: string };
  };
  readonly resolution?: { readonly by: string; readonly outcome: string };
}

/** Opens the dialog. `onChange` is called after the command has run. */
export function askResolve(
  session: DashboardSession,
  { record, resolution }: Conflict,
  onChange: () => unknown,
): void {
  const { conflictId: id, type, agent, about, strategy } = record;
  const values = element("div", {}, ...valueChoices(record));
  const choices = element(
    "fieldset",
    { "aria-label": "How to resolve it" },
    values,
    choice("outcome", "Mark it as resolved, with a note"),
    // That strategy only puts it into the inbox, where it already is.
    strategy.method === "HUMAN_REVIEW"
      ? undefined
      : choice("strategy", `Run its strategy, ${strategy.method}`),
  );
  const remark = element("input", { type: "text", name: "note" });
  const chosen = (): string | undefined =>
    choices.querySelector<HTMLInputElement>("input:checked")?.value;
  // The values of a named agent's conflict are not in the log, but in the quarantine.
  if (agent.includes(":"))
    session.run<{ data: { detail?: Values } }>("quarantine", { action: "show", id }).then(
      ({ data }) => fill(values, ...valueChoices(data.detail ?? {})),
      (error: Error) => fill(values, note("quiet", `Its values are unknown: ${error.message}`)),
    );
  ask({
    title: `Resolve ${type} at ${agent}?`,
    confirm: "Resolve",
    body: [
      about === undefined ? undefined : note("mono", about),
      resolution && note("quiet", `So far: ${resolution.outcome}`),
      choices,
      labelled("note", remark),
      note("quiet", "A choice or a note is recorded. It does not change the agent's state."),
      radiusOf(session, "conflicts", { action: "resolve", id }),
    ],
    check() {
      if (chosen() === undefined) throw new Error("Choose how to resolve it.");
      if (chosen() === "outcome" && remark.value.trim() === "")
        throw new Error("Say in the note what was done.");
    },
    act() {
      const way = chosen() ?? "";
      const outcome = way !== "strategy" && remark.value.trim();
      const how = { ...(way in SIDES && { keep: way }), ...(outcome && { outcome }) };
      return session.act("conflicts", { action: "resolve", id, ...how }).finally(onChange);
    },
  });
}

function valueChoices(values: Values): HTMLElement[] {
  return (["expected", "received"] as const)
    .filter((side) => side in values)
    .flatMap((side) => [
      choice(side, SIDES[side]),
      element("pre", { tabindex: 0 }, JSON.stringify(values[side], null, 2)),
    ]);
}

function choice(value: string, text: string): HTMLElement {
  const radio = element("input", { type: "radio", name: "resolution", value });
  return element("label", { class: "check" }, radio, text);
}
