// An account for the tests of disks and dead letters: it adds, transfers, logs and fails when told to.
export default {
  init: () => ({ balance: 0 }),
  receive(state, message, ctx) {
    if (message.fail) throw new Error("told to fail");
    if (message.log) ctx.log.warn({}, message.log);
    if (message.to) ctx.tell(message.to, { add: -message.add }, { durable: true });
    state.balance += message.add ?? 0;
    return { state: 1, value: state.balance };
  },
  snapshot: (state) => state,
  restore: (state) => state,
};
