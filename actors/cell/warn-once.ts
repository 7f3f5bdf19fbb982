import type { AgentCell } from "./cell.ts";

/** By thread and text: the subjects for which a warning was logged. The texts are constants, so there are few. */
const logged = new WeakMap<object, Map<string, WeakSet<object>>>();

/** Logs a mistake in an agent's code once for each worker, because thousands of agents may share that code. */
export function warnOncePerWorker(cell: AgentCell, text: string, fields: object = {}): void {
  if (isFirst(cell, text, cell.host.thread)) cell.log.warn(fields, text);
}

/** The same for each behavior, where harmless code gets the warning too and must not hide that of other code. */
export function warnOncePerBehavior(cell: AgentCell, text: string): void {
  if (isFirst(cell, text, cell.origin)) cell.log.warn({}, text);
}

function isFirst({ host }: AgentCell, text: string, subject: object): boolean {
  const texts = logged.get(host.thread) ?? new Map<string, WeakSet<object>>();
  const subjects = texts.get(text) ?? new WeakSet();
  if (subjects.has(subject)) return false;
  logged.set(host.thread, texts.set(text, subjects.add(subject)));
  return true;
}
