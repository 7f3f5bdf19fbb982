import * as fc from "fast-check";
import { assert, describe, test } from "vitest";
import {
  CHAIN_START,
  ChainCheck,
  type ChainHead,
  chainHash,
  EMPTY_CHAIN,
  extendChain,
} from "./log-chain.ts";

interface Row {
  number: number;
  text: string;
  hash: string;
}

function chainOf(texts: readonly string[]): { rows: Row[]; head: ChainHead } {
  let head = EMPTY_CHAIN;
  const rows = texts.map((text) => {
    head = extendChain(head, text);
    return { number: head.count, text, hash: head.hash };
  });
  return { rows, head };
}

function faultOf(rows: readonly Row[], anchor: ChainHead): string | undefined {
  const check = new ChainCheck(anchor);
  for (const { number, text, hash } of rows) check.add(number, text, hash);
  return check.end();
}

const texts = fc.array(fc.string({ minLength: 1 }), { minLength: 2, maxLength: 30 });
const place = fc.nat({ max: 1000 });

describe("a chain", () => {
  test("verifies when untouched, and when it has grown since its anchor", async () => {
    await fc.assert(
      fc.property(texts, place, (all, at) => {
        const { rows, head } = chainOf(all);
        assert.isUndefined(faultOf(rows, head));
        const anchored = rows[at % rows.length];
        assert.isUndefined(faultOf(rows, { count: anchored.number, hash: anchored.hash }));
      }),
    );
  });

  test("detects any bit that was flipped in a text or a hash", async () => {
    await fc.assert(
      fc.property(texts, place, place, fc.boolean(), (all, at, letter, inHash) => {
        const { rows, head } = chainOf(all);
        const row = rows[at % rows.length];
        const field = inHash ? "hash" : "text";
        const from = row[field];
        const where = letter % from.length;
        const flipped = String.fromCharCode(from.charCodeAt(where) ^ 1);
        row[field] = from.slice(0, where) + flipped + from.slice(where + 1);
        assert.isString(faultOf(rows, head));
      }),
    );
  });

  test("detects any removed entry, at the end too", async () => {
    await fc.assert(
      fc.property(texts, place, (all, at) => {
        const { rows, head } = chainOf(all);
        rows.splice(at % rows.length, 1);
        assert.isString(faultOf(rows, head));
      }),
    );
  });

  test("detects truncation of any length", async () => {
    await fc.assert(
      fc.property(texts, place, (all, at) => {
        const { rows, head } = chainOf(all);
        assert.match(faultOf(rows.slice(0, at % rows.length), head) ?? "", /truncated/);
      }),
    );
  });

  test("detects entries that were swapped, renumbered or not", async () => {
    await fc.assert(
      fc.property(texts, place, place, fc.boolean(), (all, one, other, renumber) => {
        const { rows, head } = chainOf(all);
        const a = one % rows.length;
        const b = other % rows.length;
        fc.pre(a !== b);
        [rows[a], rows[b]] = [rows[b], rows[a]];
        if (renumber)
          rows.forEach((row, i) => {
            row.number = i + 1;
          });
        assert.isString(faultOf(rows, head));
      }),
    );
  });

  test("detects an entry that was forged together with its own hash", async () => {
    await fc.assert(
      fc.property(texts, place, (all, at) => {
        const { rows, head } = chainOf(all);
        const forged = at % (rows.length - 1);
        const before = forged === 0 ? CHAIN_START : rows[forged - 1].hash;
        const text = `${rows[forged].text}!`;
        rows[forged] = { number: forged + 1, text, hash: chainHash(before, forged + 1, text) };
        assert.match(faultOf(rows, head) ?? "", new RegExp(`entry ${forged + 2}:`));
      }),
    );
  });

  test("detects an inserted entry, and a fully rewritten log", () => {
    const { rows, head } = chainOf(["a", "b", "c"]);
    const forged = chainOf(["a", "b", "x"]);
    assert.match(faultOf(forged.rows, head) ?? "", /anchor/);
    const more = [...rows.slice(0, 1), { ...rows[1], text: "new" }, ...rows.slice(1)];
    assert.isString(faultOf(more, head));
  });
});
