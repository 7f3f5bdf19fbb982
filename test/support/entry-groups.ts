// Random groups of entries for a conflict log, and random queries.
import * as fc from "fast-check";
import type { Append, ConflictLog } from "../../base/api/services/conflict-log.ts";
import { conflict, resolved } from "./conflict-log-contract.ts";

/** Entries to be appended at once. */
export type Group = (newId: () => string, known: number, run: number) => readonly Append[];

/** Groups of entries: conflicts among a few agents and times, their resolutions, and questions, with arbitrary text. */
export function groups(): fc.Arbitrary<Group> {
  const text = fc.oneof(
    fc.string({ unit: "binary" }),
    fc.constant("\0"),
    fc.constant("\ud800"),
    fc.string(),
  );
  const about = fc.record({
    atMs: fc.oneof(fc.integer({ min: 0, max: 9 }), fc.double({ min: 0, max: 1e13, noNaN: true })),
    agent: fc.constantFrom("a", "B", "sector-1/cluster-1/agent-1"),
    type: fc.constantFrom("DATA_CONTRADICTION" as const, "HASH_MISMATCH" as const),
    priority: fc.constantFrom(0 as const, 2 as const, 4 as const),
    expected: fc.oneof(text, fc.double(), fc.bigInt(), fc.constant(undefined)),
  });
  const one = fc.oneof(
    fc.tuple(fc.constant("conflict" as const), about, fc.option(text)),
    fc.tuple(
      fc.constant("resolution" as const),
      fc.nat(),
      fc.constantFrom("open", "review", "resolved"),
    ),
    fc.tuple(
      fc.constant("inbox" as const),
      fc.nat({ max: 3 }),
      fc.constantFrom("opened", "approved", "commented"),
    ),
    fc.tuple(fc.constant("again" as const), fc.nat(), text),
  );
  return fc.array(one, { minLength: 1, maxLength: 5 }).map((members) => (newId, known, run) => {
    let last = known;
    return members.map(([kind, what, more]): Append => {
      if (kind === "conflict" || kind === "again") {
        // "again": data under an id that may already exist, in which case the whole group is rejected.
        const conflictId =
          kind === "conflict" ? newId() : `${run}-${1 + ((what as number) % (known + 1))}`;
        if (kind === "conflict") last++;
        const facts = kind === "conflict" ? (what as object) : {};
        const data = more === null ? undefined : JSON.stringify(more);
        return conflict(1, { ...facts, conflictId }, data);
      }
      if (kind === "resolution") {
        const word = resolved(1, more as "open").entry as { resolution: object };
        const conflictId = `${run}-${1 + ((what as number) % (last + 1))}`;
        return { entry: { kind, resolution: { ...word.resolution, conflictId } } } as Append;
      }
      const note = { itemId: `item-${run}-${what}`, act: more, atMs: 1, by: "x", text: "y\0" };
      return { entry: { kind, note } } as Append;
    });
  });
}

/** Filters that match some of the entries. */
export function filters(): fc.Arbitrary<Parameters<ConflictLog["list"]>[0]> {
  return fc.record(
    {
      agent: fc.constantFrom(
        "a",
        "B",
        "b",
        "\0",
        "'; DROP TABLE log; --",
        "sector-1/cluster-1/agent-1",
      ),
      type: fc.constantFrom("DATA_CONTRADICTION" as const, "HASH_MISMATCH" as const),
      priority: fc.constantFrom(0 as const, 2 as const, 4 as const),
      state: fc.constantFrom("open" as const, "review" as const, "resolved" as const),
      sinceMs: fc.double({ min: 0, max: 20, noNaN: true }),
      untilMs: fc.double({ min: 0, max: 1e13, noNaN: true }),
      limit: fc.nat({ max: 8 }),
    },
    { requiredKeys: [] },
  );
}
