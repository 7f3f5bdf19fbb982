import { assert, describe, test } from "vitest";
import { renderAnswer } from "./command/message.ts";
import { box } from "./terminal/box.ts";
import { outline } from "./terminal/outline.ts";
import { toPlain } from "./terminal/plain.ts";
import { Ticker } from "./terminal/progress.ts";
import type { Output } from "./terminal/streams.ts";
import { createStyle } from "./terminal/style.ts";
import { facts, table } from "./terminal/table.ts";
import {
  escapeControls,
  escapeLines,
  escapePage,
  truncateTo,
  visibleLength,
} from "./terminal/text-width.ts";

const PLAIN = createStyle(false);
const COLOUR = createStyle(true);

test("a box is as wide as its widest line, colours not counted", () => {
  const lines = box("T", [COLOUR.red("x".repeat(60)), "y"], COLOUR).split("\n");
  assert.equal(new Set(lines.map(visibleLength)).size, 1);
  assert.equal(visibleLength(lines[0]), 64);
});

describe("tables", () => {
  const columns = [{ heading: "NAME" }, { heading: "COUNT", align: "right" as const }];

  test("align columns, with numbers on the right and no trailing spaces", () => {
    const rows = [
      ["a", "1,000"],
      ["long name", "2"],
    ];
    assert.equal(
      table(columns, rows, "none", PLAIN),
      ["NAME       COUNT", "a          1,000", "long name      2"].join("\n"),
    );
  });

  test("say so when they are empty", () => {
    assert.equal(table(columns, [], "nothing fits", PLAIN), "nothing fits");
  });

  test("are truncated only when they exceed the available width", () => {
    const rows = [["a".repeat(30), "1"]];
    for (const line of table(columns, rows, "", createStyle(false, 20)).split("\n")) {
      assert.isAtMost(visibleLength(line), 20);
    }
    assert.include(table(columns, rows, "", PLAIN), "a".repeat(30));
  });

  test("of key-value pairs align multi-line values", () => {
    const pairs = [["a", "1\n2"] as const, ["long", "3"] as const];
    assert.equal(facts(pairs, PLAIN), "a     1\n      2\nlong  3");
  });
});

test("an outline draws its branches as the tree command draws directories", () => {
  const leaf = (text: string) => ({ text, below: [] });
  const root = { text: "r", below: [{ text: "a", below: [leaf("b"), leaf("c")] }, leaf("d")] };
  assert.equal(outline(root), "r\n├─ a\n│  ├─ b\n│  └─ c\n└─ d");
});

describe("untrusted text", () => {
  test("has its control characters escaped, except tabs", () => {
    assert.equal(escapeControls("a\x1b[2Jb\x07\x9bc\r\n\td"), "a\\x1b[2Jb\\x07\\x9bc\\x0d\\n\td");
  });
  test("cannot forge an output line: all lines after the first are indented", () => {
    assert.equal(escapeLines("a\nerror: b\n\n  c"), "a\n  error: b\n  \n  c");
    const value = "done (3ms)\nmesh> status\nAgents: 0";
    const page = renderAnswer({ state: 1, value }, 12, PLAIN);
    assert.equal(page, "READY done (3ms)\n  mesh> status\n  Agents: 0 (12ms)");
  });
  test("that reaches a page unescaped can add nothing but colours", () => {
    const page = `${COLOUR.red("a")}\n\x1b[2J\x9b1mb`;
    assert.equal(escapePage(page), `${COLOUR.red("a")}\n\\x1b[2J\\x9b1mb`);
  });
  test("cannot reverse the text direction", () => {
    assert.equal(escapeControls("a\u202eb\u2066c\u2028d"), "a\\u202eb\\u2066c\\u2028d");
  });
  test("is truncated by visible width", () => {
    assert.equal(truncateTo(COLOUR.red("abcdef"), 6), COLOUR.red("abcdef"));
    assert.equal(truncateTo(COLOUR.red("abcdef"), 4), "abc…");
  });
});

describe("values that JSON cannot represent", () => {
  const cycle: Record<string, unknown> = { name: "a" };
  cycle.self = cycle;
  const cases: [string, unknown, unknown][] = [
    ["NaN, Infinity and negative zero", [Number.NaN, Infinity, -0], [null, null, 0]],
    ["big integers", { n: 10n }, { n: "10n" }],
    ["bytes", new Uint8Array([1, 255]), "01ff"],
    ["maps and sets", [new Map([["a", 1]]), new Set([2])], [[["a", 1]], [2]]],
    ["errors", new TypeError("no"), "TypeError: no"],
    ["dates", [new Date(0), new Date(Number.NaN)], ["1970-01-01T00:00:00.000Z", null]],
    ["undefined and functions", { a: undefined, b: [undefined], c: () => 1 }, { b: [null] }],
    ["cycles", cycle, { name: "a", self: "[cycle]" }],
    ["the same thing twice", [[1], [1]], [[1], [1]]],
  ];
  for (const [name, value, plain] of cases) {
    test(name, () => {
      assert.deepEqual(JSON.parse(JSON.stringify(toPlain(value))), plain);
    });
  }
  test("a key called __proto__ stays a key", () => {
    const copy = toPlain(JSON.parse('{"__proto__": {"polluted": 1}}')) as object;
    assert.equal(JSON.stringify(copy), '{"__proto__":{"polluted":1}}');
    assert.isUndefined((copy as { polluted?: number }).polluted);
  });
  test("a deep value is whole, or refused", () => {
    let deep: unknown = "core";
    for (let level = 0; level < 1000; level++) deep = new Map([["key", deep]]);
    assert.include(JSON.stringify(toPlain(deep)), '"core"');
    for (let level = 0; level < 10_000; level++) deep = [deep];
    assert.throws(() => toPlain(deep), /nested more than 1000 levels/);
  });
});

test("a ticker shows the last line only, cut to the terminal, and leaves nothing behind", () => {
  const written: string[] = [];
  const out = { columns: 10, write: (text: string) => written.push(text) };
  const ticker = new Ticker(out as unknown as Output);
  ticker.show("short");
  ticker.show("short");
  ticker.show("longer than that");
  ticker.done();
  ticker.done();
  out.columns = 0;
  ticker.show("of unknown size");
  ticker.done();
  const unknown = ["\rof unknown size\x1b[K", "\r\x1b[K"];
  assert.deepEqual(written.splice(3), unknown);
  assert.deepEqual(written, ["\rshort\x1b[K", "\rlonger th…\x1b[K", "\r\x1b[K"]);
});
