/** The line `failed runs` of `health`. */
import type { Mesh } from "../../api/mesh/mesh-api.ts";
import type { NamedAgents } from "../../api/named/named-agents.ts";
import type { RunSummary } from "../../api/named/runs.ts";
import { type CheckLine, checkLine } from "../terminal/check-line.ts";
import { shownAddress } from "../terminal/names.ts";

/** The latest search of a mesh's runs. A search reads every run, so it is repeated only if it may find something new. */
interface Search {
  /** How many runs had failed on this node by then. */
  readonly failures: number;
  readonly found: RunSummary | undefined;
}

const searches = new WeakMap<NamedAgents, Search>();

/** Empty unless a run has failed, and has been neither replayed nor cancelled. Rejects as `runs.list` does. */
export async function failedRunLines(
  { named }: Mesh,
  mustSearch = false,
): Promise<readonly CheckLine<"attention">[]> {
  if (named === undefined || named.kinds.every(({ remote }) => remote)) return [];
  const run = await findFailedRun(named, mustSearch);
  if (run === undefined) return [];
  const error = (run.error ?? "").split("\n")[0].slice(0, 100);
  const found = `at least one, such as ${run.action} of ${shownAddress(run.agent)}: ${error}`;
  return [checkLine("failed runs", "attention", found, "runs --status failed")];
}

async function findFailedRun(
  named: NamedAgents,
  mustSearch: boolean,
): Promise<RunSummary | undefined> {
  const actions = (await named.activity()).flatMap((kind) => kind.actions);
  const failures = actions.reduce((sum, { failedRuns = 0 }) => sum + failedRuns, 0);
  const last = searches.get(named);
  if (!mustSearch && last?.failures === failures && last.found === undefined) return undefined;
  const first = async (agent?: string): Promise<RunSummary | undefined> =>
    (await named.runs.list({ agent, status: "failed", limit: 1 }))[0];
  const found = (last?.found && (await first(last.found.agent))) ?? (await first());
  searches.set(named, { failures, found });
  return found;
}
