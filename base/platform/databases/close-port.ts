import type { MessagePort } from "node:worker_threads";

/** Closes a port of a database's thread, which ends with its last one. */
export function closePort(port: MessagePort): void {
  // Deno's `parentPort` has no `close`.
  if (typeof port.close === "function") port.close();
  else port.unref();
}
