import type { AgentCell } from "./cell.ts";

/** By thread: the warnings that it has logged. Their texts are constants, so there are few. */
const logged = new WeakMap<object, Set<string>>();

/** Logs a mistake in an agent's code once for each worker, because thousands of agents may share that code. */
export function warnOncePerWorker(cell: AgentCell, text: string, fields: object = {}): void {
  const { thread } = cell.host;
  const texts = logged.get(thread) ?? new Set();
  if (texts.has(text)) return;
  logged.set(thread, texts.add(text));
  cell.log.warn(fields, text);
}
