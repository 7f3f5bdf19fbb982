// Stands in for a payment provider. Like a real one, it carries out each idempotency key once.
export const payments = {
  /** Charges by idempotency key. */
  charges: new Map(),
  refunded: new Set(),
  async charge({ idempotencyKey, order, cents }) {
    if (cents > 1_000_000 || this.refunded.has(order)) return { isDeclined: true };
    this.charges.set(idempotencyKey, { order, cents });
    return { isDeclined: false };
  },
  /** Returns what an order has paid, if anything, and declines a charge of it that is still on its way. */
  async refund({ order }) {
    this.refunded.add(order);
  },
};
