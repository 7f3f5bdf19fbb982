// A loader hook that delays each ES module, as a slow disk would. The module itself waits, because a wait in the hook
// would block the importing thread.
let delayMs = 0;

export function initialize(data) {
  delayMs = data.delayMs;
}

export async function load(url, context, next) {
  const loaded = await next(url, context);
  if (loaded.format !== "module") return loaded;
  const wait = `await (await import("node:timers/promises")).setTimeout(${delayMs});`;
  return { ...loaded, source: `${loaded.source}\n${wait}` };
}
