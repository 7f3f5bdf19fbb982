/** The form that finds named agents by their index fields. */
import { button, byId, type Content, element, errorNote, fill, note } from "../dom.ts";
import type { DashboardSession } from "../session.ts";
import { table } from "../tables.ts";
import type { FeedHello } from "../wire.ts";

const LISTED = 50;

/** The result of the `find` command. */
interface Found {
  readonly matches: readonly {
    readonly address: string;
    readonly fields?: Readonly<Record<string, unknown>>;
  }[];
  readonly hasMore: boolean;
}

/** Sets the form up. `open` shows the panel of an agent. */
export function openFind(
  kinds: NonNullable<FeedHello["kinds"]>,
  session: DashboardSession,
  open: (address: string) => void,
): void {
  const select = byId<HTMLSelectElement>("find-kind");
  const input = byId<HTMLInputElement>("find-where");
  const target = byId("found");
  // Numbers the queries, so that a late answer to an older one is dropped.
  let latest = 0;
  const reset = (): void => {
    const { fields } = kinds[select.selectedIndex];
    latest++;
    input.value = "";
    input.disabled = fields === undefined;
    input.placeholder = fields === undefined ? "" : `${fields[0] ?? "field"}=value`;
    fill(target, note("empty", hint(fields)));
  };
  const query = async (): Promise<Found> => {
    const kind = select.value;
    if (!input.disabled)
      return await session.run<Found>("find", { kind, where: input.value, limit: LISTED });
    const rows = await session.run<{ agentId: string }[]>("agents", {
      within: `${kind}:*`,
      limit: LISTED + 1,
    });
    return {
      matches: rows.slice(0, LISTED).map(({ agentId }) => ({ address: agentId })),
      hasMore: rows.length > LISTED,
    };
  };
  select.replaceChildren(...kinds.map(({ name }) => element("option", {}, name)));
  select.value = (kinds.find(({ fields }) => fields !== undefined) ?? kinds[0]).name;
  select.onchange = reset;
  reset();
  byId("find").onsubmit = async (event) => {
    event.preventDefault();
    const mine = ++latest;
    fill(target, note("empty", "Searching…"));
    const content = await query().then(
      (found) => results(found, open),
      (error: Error) => [errorNote(error.message)],
    );
    if (mine === latest) fill(target, ...content);
  };
}

function hint(fields: readonly string[] | undefined): string {
  if (fields === undefined) return "This kind has no index, so Find lists its active agents.";
  const known = fields.length === 0 ? "" : `Fields: ${fields.join(", ")}. `;
  return `${known}Compare with =, <, <=, > or >=, and separate conditions with spaces.`;
}

function results({ matches, hasMore }: Found, open: (address: string) => void): Content[] {
  if (matches.length === 0) return [note("empty", "No agent matches.")];
  const names = [...new Set(matches.flatMap(({ fields = {} }) => Object.keys(fields)))];
  const rows = matches.map(({ address, fields = {} }) => [
    button(address, () => open(address)),
    ...names.map((name) => String(fields[name] ?? "–")),
  ]);
  return [
    hasMore ? note("caption", `Only the first ${LISTED} are listed.`) : undefined,
    table(["agent", ...names], rows),
  ];
}
