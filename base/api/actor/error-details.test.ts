import { expect, test } from "vitest";
import { describeError, formatError, reviveError, withoutInternals } from "./error-details.ts";
import { InvalidOptionError } from "./errors.ts";

test("an error is the same after JSON, with its properties, causes and aggregated errors", () => {
  const inner = Object.assign(new RangeError("too far"), { code: 7, socket: {}, isFatal: true });
  const error = new Error("outer", { cause: new AggregateError([inner, "text"], "all failed") });
  const details = describeError(error);
  const revived = reviveError(JSON.parse(JSON.stringify(details)));
  expect(revived.stack).toBe(error.stack);
  expect(describeError(revived)).toEqual(details);
  expect(details.cause?.errors).toMatchObject([
    { name: "RangeError", code: 7, properties: { isFatal: true } },
    { name: "NonError", message: "text" },
  ]);
  expect(formatError(details)).toMatch(/Caused by: AggregateError.*Includes: RangeError.*code: 7/s);
  expect(JSON.stringify(describeError(reviveError(withoutInternals(details))))).not.toMatch(
    /stack|isFatal/,
  );
});

test("describes values that resist it", () => {
  const { proxy, revoke } = Proxy.revocable({}, {});
  revoke();
  const circular: Record<string, unknown> = {};
  circular.cause = circular;
  const values = [undefined, null, 1n, Symbol("s"), Object.create(null), proxy, circular, { a: 1 }];
  expect(values.map((value) => describeError(value).message)).toEqual([
    ...["undefined", "null", "1", "Symbol(s)", "{}"],
    ...["[object Object]", "[object Object]", '{"a":1}'],
  ]);
});

test.each([400, 1000, 4096, 8192])("fits an endless chain of huge errors into %i bytes", (max) => {
  let error = new Error("first");
  for (let i = 0; i < 100; i++) error = new Error("😀".repeat(5000), { cause: error });
  const details = describeError(error, max);
  expect(Buffer.byteLength(JSON.stringify(details))).toBeLessThanOrEqual(max);
  expect(details.message).not.toMatch(/\p{Surrogate}/u);
  if (max >= 1000) expect(details.stack).toContain("error-details.test.ts");
});

test("an invalid option shows a value that has no text", () => {
  const messages = [[], [""], ""].map(
    (value) => new InvalidOptionError("select", value, "a name").message,
  );
  expect(messages.map((message) => message.split("got ")[1])).toEqual(["[]", '[""]', '""']);
});
