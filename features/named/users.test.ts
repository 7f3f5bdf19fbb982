import { expect, test } from "vitest";
import { identityOf, keyOwnerOf } from "./users.ts";

class HiddenId {
  readonly #value = "a1";

  toString(): string {
    return this.#value;
  }
}

// Stored idempotency keys are digests of these texts, so they must never change.
test.each([
  ["ada", "ada"],
  [0, "0"],
  [7n, "7"],
  [{ id: 0, sub: "other" }, "0"],
  [{ id: 7 }, "7"],
  [{ id: "7" }, "7"],
  [{ id: null, sub: "ada" }, "ada"],
  [{ id: { tenant: "t", number: 1 } }, '{"tenant":"t","number":1}'],
  [{ id: Uint8Array.of(1, 2) }, '{"$":["Uint8Array","AQI="]}'],
])("the user %o has the identity %s", (user, identity) => {
  expect(identityOf(user)).toBe(identity);
});

test.each([
  [undefined],
  [null],
  [true],
  [""],
  [Number.NaN],
  [{ role: "admin" }],
  [{ id: "" }],
  [{ id: Number.NaN }],
  [{ id: true }],
  [{ id: new HiddenId() }],
  [{ id: { tenant: "t", user: new HiddenId() } }],
  [Object("ada")],
])("the user %o has no identity, and so no keys", (user) => {
  expect(identityOf(user)).toBeUndefined();
  expect(() => keyOwnerOf(user)).toThrow(/user.*id or sub/);
});

test("the refusal does not quote the user's fields", () => {
  expect(() => keyOwnerOf({ token: "secret" })).toThrow(/^(?!.*secret)/s);
});
