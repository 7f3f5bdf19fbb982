import { assert, describe, test } from "vitest";
import type { KeyOrder } from "../../api/services/trust-types.ts";
import { hasKeyOrders, joinKeyOrders, nextOrderMs, trustedFromMs } from "./key-orders.ts";

/** Two sectors of four rows. */
const SECTOR = 4;
const ALL: KeyOrder = [0, 8, 0, 0];

/** The rows that are revoked after applying these orders in sequence. */
function revokedBy(...given: readonly [from: number, to: number, what: "revoke" | "renew"][]) {
  const orders = given.reduce<readonly KeyOrder[]>((before, [from, to, what]) => {
    const atMs = nextOrderMs(before, 100);
    return joinKeyOrders(before, [
      [from, to, what === "revoke" ? atMs : 0, what === "renew" ? atMs : 0],
    ]);
  }, []);
  const believed = [...trustedFromMs(orders, ALL[1], SECTOR).entries()];
  return believed.filter(([, fromMs]) => fromMs === Number.POSITIVE_INFINITY).map(([row]) => row);
}

describe("key orders", () => {
  test("the later of a revocation and a renewal wins", () => {
    assert.deepEqual(revokedBy([1, 2, "revoke"]), [1]);
    assert.deepEqual(revokedBy([1, 2, "revoke"], [1, 2, "renew"]), []);
    assert.deepEqual(revokedBy([1, 2, "renew"], [1, 2, "revoke"]), [1]);
    assert.deepEqual(revokedBy([1, 2, "revoke"], [1, 2, "renew"], [1, 2, "revoke"]), [1]);
  });

  test("renewing a wider scope does not restore an agent, nor does renewing it inside a revoked sector", () => {
    assert.deepEqual(revokedBy([1, 2, "revoke"], [0, 4, "renew"], [0, 8, "renew"]), [1]);
    assert.deepEqual(revokedBy([0, 2, "revoke"], [1, 2, "renew"]), [0]);
    assert.deepEqual(revokedBy([0, 4, "revoke"], [1, 2, "renew"]), [0, 1, 2, 3]);
    assert.deepEqual(revokedBy([0, 8, "revoke"], [0, 4, "renew"]), [4, 5, 6, 7]);
  });

  test("give the same result in any order, and when applied twice", () => {
    const [one, other]: KeyOrder[][] = [
      [
        [1, 2, 5, 9],
        [0, 8, 3, 0],
      ],
      [
        [1, 2, 11, 0],
        [0, 4, 0, 7],
      ],
    ];
    const joined = joinKeyOrders(one, other);
    assert.deepEqual(joined, [
      [1, 2, 11, 9],
      [0, 4, 0, 7],
      [0, 8, 3, 0],
    ]);
    assert.deepEqual(joinKeyOrders(other, one), joined);
    assert.deepEqual(joinKeyOrders(joined, one), joined);
    assert.isTrue(hasKeyOrders(joined, other));
    assert.isFalse(hasKeyOrders(joinKeyOrders(one, []), other));
  });

  test("grants made before an agent was revoked stay invalid after it is renewed", () => {
    const orders = joinKeyOrders([[1, 2, 50, 60]], []);
    assert.deepEqual([...trustedFromMs(orders, 3, SECTOR)], [0, 51, 0]);
  });
});
