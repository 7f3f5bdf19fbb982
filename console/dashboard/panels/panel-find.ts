/** The form that finds named agents by their index fields. */
import { button, byId, type Content, element, errorNote, fill, note, reveal } from "../dom.ts";
import type { DashboardSession } from "../session.ts";
import { table } from "../tables.ts";
import type { FeedHello } from "../wire.ts";

const LISTED = 50;

/** The result of the `find` command. */
interface Found {
  readonly matches: readonly {
    readonly address: string;
    readonly key?: string;
    readonly fields?: Readonly<Record<string, unknown>>;
  }[];
  readonly hasMore: boolean;
  /** The next page can be asked for. */
  readonly isPaged: boolean;
}

type Match = Found["matches"][number];

/** Reads the page of matches that follows `after`. */
type ReadPage = (after: Match | undefined) => Promise<Found>;

/** Sets the form up. `open` shows the panel of an agent. */
export function openFind(
  kinds: NonNullable<FeedHello["kinds"]>,
  session: DashboardSession,
  open: (address: string) => void,
): void {
  const select = byId<HTMLSelectElement>("find-kind");
  const input = byId<HTMLInputElement>("find-where");
  const order = byId<HTMLSelectElement>("find-order");
  const target = byId("found");
  // Numbers the queries, so that a late answer to an older one is dropped.
  let latest = 0;
  const reset = (): void => {
    const { fields } = kinds[select.selectedIndex];
    latest++;
    input.value = "";
    input.disabled = fields === undefined;
    input.placeholder = fields === undefined ? "" : `${fields[0] ?? "field"}=value`;
    order.hidden = !fields?.length;
    order.replaceChildren(
      ...(fields ?? []).flatMap((value) =>
        ["ascending", "descending"].map((way) =>
          element("option", { value }, `by ${value}, ${way}`),
        ),
      ),
    );
    fill(target, note("empty", hint(fields)));
  };
  /** Returns a function that reads the page after a match, as the form is now. */
  const pages = (): ReadPage => {
    const kind = select.value;
    if (input.disabled) return (after) => unindexed(session, kind, after);
    const sorted = order.value !== "" && {
      orderBy: order.value,
      reverse: order.selectedIndex % 2 === 1,
    };
    const args = { kind, where: input.value, limit: LISTED, ...sorted };
    return async (after) => {
      const found = await session.run<Found>("find", { ...args, after });
      return { ...found, isPaged: sorted !== false };
    };
  };
  /** `starts` has the match before each page, up to the one to show. */
  const show = async (read: ReadPage, starts: readonly (Match | undefined)[]): Promise<void> => {
    const mine = ++latest;
    const turn = (label: string, to: typeof starts, isPossible: boolean): HTMLElement =>
      button(label, () => show(read, to), isPossible ? {} : { disabled: "" });
    const pager = ({ matches, hasMore, isPaged }: Found): Content => {
      if (!hasMore && starts.length === 1) return undefined;
      if (!isPaged) return note("caption", `Only the first ${LISTED} are listed.`);
      const [back, on] = [starts.slice(0, -1), [...starts, matches.at(-1)]];
      return note(
        "pager",
        turn("Previous", back, starts.length > 1),
        `page ${starts.length}`,
        turn("Next", on, hasMore),
      );
    };
    // A page that is being turned stays, and so does the focus on its button.
    if (!target.contains(document.activeElement)) fill(target, note("empty", "Searching…"));
    const content = await read(starts.at(-1)).then(
      (found) => [pager(found), results(found, open)],
      (error: Error) => [errorNote(error.message)],
    );
    if (mine !== latest) return;
    fill(target, ...content);
    reveal(target);
  };
  select.replaceChildren(...kinds.map(({ name }) => element("option", {}, name)));
  select.value = (kinds.find(({ fields }) => fields !== undefined) ?? kinds[0]).name;
  select.onchange = reset;
  reset();
  byId("find").onsubmit = (event) => {
    event.preventDefault();
    void show(pages(), [undefined]);
  };
}

/** A kind without an index: its stored agents by name, and on the first page also its active ones. */
async function unindexed(
  session: DashboardSession,
  kind: string,
  after: Match | undefined,
): Promise<Found> {
  const within = `${kind}:*`;
  const [active, stored] = await Promise.all([
    after === undefined
      ? session.run<{ agentId: string }[]>("agents", { within, limit: LISTED })
      : [],
    session.run<{ names: string[]; more: boolean }>("agents", {
      within,
      stored: true,
      after: after?.address,
      limit: LISTED,
    }),
  ]);
  const unstored = active
    .map(({ agentId }) => agentId)
    .filter((name) => !stored.names.includes(name));
  const names = [...unstored, ...stored.names];
  return { matches: names.map((address) => ({ address })), hasMore: stored.more, isPaged: true };
}

function hint(fields: readonly string[] | undefined): string {
  if (fields === undefined) return "This kind has no index, so Find lists its agents by name.";
  const known = fields.length === 0 ? "" : `Fields: ${fields.join(", ")}. `;
  return `${known}Compare with =, <, <=, > or >=, and separate conditions with spaces.`;
}

function results({ matches }: Found, open: (address: string) => void): Content {
  if (matches.length === 0) return note("empty", "No agent matches.");
  const names = [...new Set(matches.flatMap(({ fields = {} }) => Object.keys(fields)))];
  const rows = matches.map(({ address, fields = {} }) => [
    button(address, () => open(address)),
    ...names.map((name) => String(fields[name] ?? "–")),
  ]);
  return table(["agent", ...names], rows);
}
