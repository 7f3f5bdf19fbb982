import { createClient } from "rivetkit/client";

/** Keeps a WebSocket to each actor that is called repeatedly, and uses HTTP for a single call. */
export function connect(endpoint) {
  const client = createClient(endpoint);
  const connections = new Map();
  return {
    step(kind, key) {
      const name = `${kind}:${key}`;
      if (!connections.has(name)) connections.set(name, client[kind].getOrCreate([key]).connect());
      return connections.get(name).step();
    },
    stepOnce: (key) => client.counter.getOrCreate([key]).step(),
    [Symbol.asyncDispose]: () => client.dispose(),
  };
}
