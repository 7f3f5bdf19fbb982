/** The line `failed runs` of `health`. */
import type { DeadLetter } from "../../base/api/mesh/dead-letter-api.ts";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { RunSummary, Runs } from "../../base/api/named/runs.ts";
import { type CheckLine, checkLine } from "../terminal/check-line.ts";
import { shownAddress } from "../terminal/names.ts";

/**
 * Maximum agents whose runs `health` reads. With more dead letters of runs, it asks for attention; older dead letters
 * of signals are left out.
 */
const MAX_READ = 100;
const ALL = Number.MAX_SAFE_INTEGER;

type Lines = readonly CheckLine<"attention">[];

/**
 * Empty unless a run waits for an operator: it has failed, and no caller has got the error, or it was replayed and waits
 * for a signal that its failure made a dead letter. Each such run has a dead letter, so the runs that only sleep, which
 * may be millions, are not read. Rejects as `runs.list` does.
 */
export async function failedRunLines({ named, deadLetters }: Mesh): Promise<Lines> {
  if (named === undefined) return [];
  const letters = deadLetters.list({ limit: ALL }).filter((letter) => {
    // A deploy may have removed a letter's kind.
    const kind = named.kinds.find(({ name }) => letter.target.startsWith(`${name}:`));
    if (kind === undefined) return false;
    return (letter.run ?? letter.signalRun) !== undefined || kind.actions[signalOf(letter)]?.signal;
  });
  const failed = await failureLines(named.runs, letters);
  return failed.length > 0 ? failed : missedSignalLines(named.runs, letters);
}

async function failureLines(runs: Runs, letters: readonly DeadLetter[]): Promise<Lines> {
  const agents = agentsOf(letters.filter(({ run }) => run !== undefined));
  for (const agent of agents.slice(0, MAX_READ)) {
    const failed = await runs.list({ agent, status: "failed", limit: ALL });
    const run = failed.find(({ expiresMs }) => expiresMs === undefined);
    // A repeat of its call may have finished the run since.
    if (run === undefined) continue;
    const error = (run.error ?? "").split("\n")[0].slice(0, 100);
    const found = `at least one, such as ${run.action} of ${shownAddress(agent)}: ${error}`;
    return [checkLine("failed runs", "attention", found, "runs --status failed")];
  }
  if (agents.length <= MAX_READ) return [];
  const found = `unknown, because the runs of the latest ${MAX_READ} agents with such dead letters have ended`;
  return [checkLine("failed runs", "attention", found, "dead-letters")];
}

/** Many such letters are no fault in themselves, because a signal that comes twice leaves one. */
async function missedSignalLines(runs: Runs, letters: readonly DeadLetter[]): Promise<Lines> {
  const signals = letters.filter(({ run }) => run === undefined);
  for (const agent of agentsOf(signals).slice(0, MAX_READ)) {
    const [run] = await runs.list({ agent, status: "open" });
    const own = signals.filter((letter) => run !== undefined && isMeantFor(run, letter));
    if (own.length === 0) continue;
    const awaited = await awaitedSignalsOf(runs, agent, run.id);
    // The oldest, because a run gets its signals in order.
    const letter = own.findLast((each) => awaited.includes(signalOf(each)));
    if (letter === undefined) continue;
    const found = `${run.action} of ${shownAddress(agent)} was replayed, and waits for the signal ${signalOf(letter)}, which its failure made a dead letter`;
    const node = letter.node === undefined ? "" : ` --node ${letter.node}`;
    return [
      checkLine("failed runs", "attention", found, `dead-letters replay ${letter.id}${node}`),
    ];
  }
  return [];
}

/** A signal that was sent while its run had failed is bound to no run. */
function isMeantFor(run: RunSummary, { signalRun, target, atMs }: DeadLetter): boolean {
  if (signalRun !== undefined) return signalRun === run.id;
  return target === run.agent && run.failures > 0 && atMs >= run.startedMs;
}

async function awaitedSignalsOf(runs: Runs, agent: string, id: string): Promise<readonly string[]> {
  try {
    return (await runs.show(agent, id)).awaitedSignals ?? [];
  } catch (error) {
    // The run has ended since it was listed.
    if (Object(error).code === "MESH_RUN_NOT_FOUND") return [];
    throw error;
  }
}

function agentsOf(letters: readonly DeadLetter[]): string[] {
  return [...new Set(letters.map(({ target }) => target))];
}

function signalOf({ message }: DeadLetter): string {
  return String(Object(message)[1]);
}
