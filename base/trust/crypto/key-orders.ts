import type { KeyOrder } from "../../api/services/trust-types.ts";

/** Merges two lists into one entry per range, narrowest first. */
export function joinKeyOrders(
  one: readonly KeyOrder[],
  other: readonly KeyOrder[],
): readonly KeyOrder[] {
  const joined = new Map<string, KeyOrder>();
  for (const [from, to, revokedMs, renewedMs] of [...one, ...other]) {
    const scope = `${from} ${to}`;
    const [, , revoked, renewed] = joined.get(scope) ?? [from, to, 0, 0];
    joined.set(scope, [from, to, Math.max(revoked, revokedMs), Math.max(renewed, renewedMs)]);
  }
  return [...joined.values()].sort((a, b) => a[1] - a[0] - (b[1] - b[0]) || a[0] - b[0]);
}

/** Whether `list` includes everything in `other`. Both must be in the form that {@link joinKeyOrders} returns. */
export function hasKeyOrders(list: readonly KeyOrder[], other: readonly KeyOrder[]): boolean {
  return String(joinKeyOrders(list, other)) === String(list);
}

/** Timestamp for the next key command: later than all earlier ones, even if another node's clock is ahead. */
export function nextOrderMs(orders: readonly KeyOrder[], nowMs: number): number {
  return orders.reduce(
    (ms, [, , revokedMs, renewedMs]) => Math.max(ms, revokedMs + 1, renewedMs + 1),
    Math.floor(nowMs),
  );
}

/**
 * For each row, the time from which it is trusted, in ms since 1970: Infinity if it is revoked, 0 if it never was,
 * otherwise 1 ms after its last revocation. A revocation is lifted for the rows renewed in the same range or a narrower
 * one. Revoking a sector or more is lifted only by renewing whole sectors.
 */
export function trustedFromMs(
  orders: readonly KeyOrder[],
  rows: number,
  rowsPerSector: number,
): Float64Array {
  const trustedMs = new Float64Array(rows);
  const renewed = new Float64Array(rows);
  let isWhole = false;
  for (const [from, to, revokedMs, renewedMs] of orders) {
    if (!isWhole && to - from >= rowsPerSector) {
      isWhole = true;
      renewed.fill(0);
    }
    for (let row = from; row < to && row < rows; row++) {
      renewed[row] = Math.max(renewed[row], renewedMs);
      if (revokedMs === 0) continue;
      const isRevoked = revokedMs >= renewed[row];
      trustedMs[row] = Math.max(
        trustedMs[row],
        isRevoked ? Number.POSITIVE_INFINITY : revokedMs + 1,
      );
    }
  }
  return trustedMs;
}
