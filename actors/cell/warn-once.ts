import type { AgentCell } from "./cell.ts";

/** By thread: the warnings that were logged. The texts are constants, so there are few. */
const logged = new WeakMap<object, Set<string>>();

/** Logs a mistake in an agent's code once for each worker, because thousands of agents may share that code. */
export function warnOncePerWorker(cell: AgentCell, text: string, fields: object = {}): void {
  const texts = logged.get(cell.host.thread) ?? new Set<string>();
  if (texts.has(text)) return;
  logged.set(cell.host.thread, texts.add(text));
  cell.log.warn(fields, text);
}
