/** The line `failed runs` of `health`. */
import type { Mesh } from "../../api/mesh/mesh-api.ts";
import { type CheckLine, checkLine } from "../terminal/check-line.ts";
import { shownAddress } from "../terminal/names.ts";

/** Maximum agents whose runs are read. */
const MAX_READ = 100;
const ALL = Number.MAX_SAFE_INTEGER;

/**
 * Empty unless a failed run waits for an operator, unlike one whose caller has got the error. Each such run has a dead
 * letter, so the runs that only sleep, which may be millions, are not read. Rejects as `runs.list` does.
 */
export async function failedRunLines({
  named,
  deadLetters,
}: Mesh): Promise<readonly CheckLine<"attention">[]> {
  if (named === undefined) return [];
  const letters = deadLetters.list({ limit: ALL }).filter(({ run }) => run !== undefined);
  const agents = [...new Set(letters.map(({ target }) => target))];
  for (const agent of agents.slice(0, MAX_READ)) {
    // A repeat of its call may have finished the run since, or a deploy may have removed its kind.
    if (!named.kinds.some(({ name }) => agent.startsWith(`${name}:`))) continue;
    const runs = await named.runs.list({ agent, status: "failed", limit: ALL });
    const run = runs.find(({ expiresMs }) => expiresMs === undefined);
    if (run === undefined) continue;
    const error = (run.error ?? "").split("\n")[0].slice(0, 100);
    const found = `at least one, such as ${run.action} of ${shownAddress(agent)}: ${error}`;
    return [checkLine("failed runs", "attention", found, "runs --status failed")];
  }
  if (agents.length <= MAX_READ) return [];
  const found = `unknown, because the runs of the latest ${MAX_READ} agents with such dead letters have ended`;
  return [checkLine("failed runs", "attention", found, "dead-letters")];
}
