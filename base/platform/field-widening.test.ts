import { execFileSync } from "node:child_process";
import { expect, test } from "vitest";
import { widenIntegerFields } from "./field-widening.ts";

test("a value is unchanged, and none of its code runs", () => {
  const fail = () => expect.unreachable("code of the value ran");
  const value = {
    count: 3,
    zero: -0,
    inner: { count: 1 },
    frozen: Object.freeze({ count: 2 }),
    proxy: new Proxy({ count: 1 }, { ownKeys: fail, get: fail, set: fail }),
    self: undefined,
  };
  value.self = value;
  Object.defineProperty(value, "computed", { enumerable: true, get: fail, set: fail });
  widenIntegerFields(value);
  expect([value.count, value.zero, value.inner, value.frozen]).toEqual([
    3,
    -0,
    { count: 1 },
    { count: 2 },
  ]);
});

test.each([
  { widens: true, sharesLayout: "true" },
  { widens: false, sharesLayout: "false" },
])("widened: $widens; a first fraction keeps the layout: $sharesLayout", (row) => {
  const script = `
    const { widenIntegerFields } = await import(${JSON.stringify(import.meta.url.replace(".test", ""))});
    const [first, second, third] = [0, 1, 2].map(() => ({ place: { lateMs: 0 } }));
    if (${row.widens}) widenIntegerFields(first);
    const [changed, other] = [second.place, third.place];
    changed.lateMs = 0.5;
    console.log(%HaveSameMap(changed, other));`;
  const flags = ["--allow-natives-syntax", "--import", "tsx", "--input-type=module", "-e"];
  const output = execFileSync(process.execPath, [...flags, script], { encoding: "utf8" });
  expect(output.trim()).toBe(row.sharesLayout);
});
