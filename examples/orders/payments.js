// Stands in for a payment provider. Like a real one, it carries out each idempotency key once.
export const payments = {
  /** Cents by idempotency key; negative for a refund. */
  ledger: new Map(),
  async transfer({ idempotencyKey, cents }) {
    if (cents > 1_000_000)
      throw Object.assign(new Error("the card was declined"), { code: "DECLINED" });
    this.ledger.set(idempotencyKey, cents);
    return { receipt: idempotencyKey };
  },
};
