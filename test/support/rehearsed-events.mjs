// Proves that a thread rehearses. The built threads are bundled, so a test cannot spy on their classes.

/** Has `onEvent` called whenever an understudy on this thread emits. `ctx` is any agent's. Returns the function that ends that. */
export function watchRehearsedEvents(ctx, onEvent) {
  let owner = ctx;
  while (!Object.hasOwn(owner, "emit")) owner = Object.getPrototypeOf(owner);
  const { emit } = owner;
  owner.emit = function (name, ...rest) {
    if (name === "rehearsal") onEvent();
    return emit.call(this, name, ...rest);
  };
  return () => {
    owner.emit = emit;
  };
}
