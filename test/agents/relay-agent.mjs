// Counts each durable message, and sends it on along every branch of its `routes`.
export default {
  init: () => ({ count: 0 }),
  receive(state, { routes }, ctx) {
    if (routes === undefined) return { state: 1, value: { total: state.count } };
    state.count++;
    // The count differs when the turn is repeated elsewhere, so the sends cannot be matched by their content.
    for (const [to, rest] of routes)
      ctx.tell(to, { routes: rest, count: state.count }, { durable: true });
    return { state: 1 };
  },
  snapshot: (state) => state,
  restore: (state) => state,
};
