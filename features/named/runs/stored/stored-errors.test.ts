import { expect, test } from "vitest";
import { StateCodec } from "../../state/state-codec.ts";
import { StoredErrors } from "./stored-errors.ts";

const codec = new StateCodec();
const hasHook = (): boolean => Object.hasOwn(Error, Symbol.hasInstance);

test("an error of format 2 is restored with its class, cause and fields", () => {
  class OutOfStock extends Error {}
  const cause = { "\0class": "TypeError", hidden: { message: "inner" }, own: {} };
  const hidden = { name: "Error", message: "outer", cause };
  const bytes = codec.copyOf({ "\0class": "kinds.OutOfStock", hidden, own: { sku: 7 } }, "error");
  const error = new StoredErrors(codec, { OutOfStock }, () => {}).decode(bytes);
  expect(error).toBeInstanceOf(OutOfStock);
  expect(error).toMatchObject({ message: "outer", sku: 7, cause: expect.any(TypeError) });
});

test("only a replay of a library's error installs the hook on Error", () => {
  class CardError extends Error {}
  const errors = new StoredErrors(codec, {}, () => {});
  const bytes = errors.encode(new CardError("no"));
  expect(errors.decode(bytes, true)).toBeInstanceOf(CardError);
  errors.decode(errors.encode(new RangeError("no")));
  new StoredErrors(codec, undefined, () => {}).decode(bytes);
  expect(hasHook()).toBe(false);
  expect(new StoredErrors(codec, {}, () => {}).decode(bytes)).toBeInstanceOf(CardError);
  expect(hasHook()).toBe(true);
  for (const other of [new Error("no"), {}, null, 1])
    expect(other instanceof CardError).toBe(false);
});

test("a class that the hook cannot reach causes one warning", () => {
  function FetchError(): void {}
  FetchError.prototype = Object.create(Error.prototype, { constructor: { value: FetchError } });
  const warnings: string[] = [];
  const errors = new StoredErrors(codec, {}, (name) => warnings.push(name));
  for (let i = 0; i < 2; i++) errors.encode(Object.create(FetchError.prototype));
  expect(warnings).toEqual(["FetchError"]);
});

test("a thrown value that cannot be read is stored as an error", () => {
  const { proxy, revoke } = Proxy.revocable({}, {});
  revoke();
  const errors = new StoredErrors(codec, {}, () => {});
  expect(errors.decode(errors.encode(proxy))).toBeInstanceOf(Error);
  const outer = Object.assign(new Error("outer"), { proxy });
  expect((errors.decode(errors.encode(outer)) as Error).message).toBe("outer");
});
