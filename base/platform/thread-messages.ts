import type { MessagePort, Worker } from "node:worker_threads";

/**
 * Calls `listener` with each message that a thread's own code posts. Under `node --watch`, Node also posts one for each
 * module that the thread loads; those are left out.
 */
export function onThreadMessage<Message>(
  thread: Worker | MessagePort,
  listener: (message: Message) => void,
): void {
  thread.on("message", (message) => {
    if (!isWatchReport(message)) listener(message);
  });
}

function isWatchReport(message: unknown): boolean {
  if (typeof message !== "object" || message === null) return false;
  return "watch:import" in message || "watch:require" in message;
}
