/** Names the actions that keep their worker's other agents waiting. */
import type { Activation } from "../activation.ts";

/** A worker's report that an action has blocked it. */
export interface BlockingReport {
  readonly type: "blocking action";
  readonly kind: string;
  readonly action: string;
  readonly agent: string;
  readonly ms: number;
}

/** A single long turn may be due to a garbage collection or a busy machine, so an action is named at this one. */
const NAMED_AT = 2;

/** The report of a long turn that lasted `ms`; undefined unless it was that of one of the kind's own actions. */
export function blockingReport(
  { kind, name, latestAction: action }: Activation,
  ms: number,
): BlockingReport | undefined {
  if (action === undefined || kind?.actions.has(action) !== true) return undefined;
  return { type: "blocking action", kind: kind.name, action, agent: name, ms: Math.round(ms) };
}

/** Makes main's handler for {@link BlockingReport}s. It warns once of each action. */
export function blockingLogger(
  warn: (fields: object, text: string) => void,
): (report: BlockingReport) => void {
  const reports = new Map<string, number>();
  return ({ kind, action, agent, ms }) => {
    const key = `${kind}.${action}`;
    const count = (reports.get(key) ?? 0) + 1;
    reports.set(key, count);
    if (count !== NAMED_AT) return;
    const text = `${key} keeps blocking its worker, whose other agents wait meanwhile; move long computing to a thread pool (docs/named-reference.md#load)`;
    warn({ actor: agent, action, ms }, text);
  };
}
