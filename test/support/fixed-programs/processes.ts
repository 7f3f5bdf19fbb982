// The processes of a test mesh, which run one after another, and their faults.
import type { TestSettings } from "../../../testing/options.ts";
import { SeededRandom } from "../../../testing/simulator/random.ts";
import { TestRun } from "../../../testing/test-run.ts";
import type { EntryLog } from "./entry-log.ts";
import type { Program } from "./program.ts";
import { killWorker, moduleBehavior, reload } from "./stage.ts";

export const FAULTS_OF_ONE_NODE = ["crash", "crash", "worker", "stop", "restart", "reload"];

/** `hostOf` names the current process. `onRestart` is called when a later process has started. */
export function processesOf(
  history: EntryLog<never> & { program: Pick<Program, "seed" | "workers" | "hasSlowDisk"> },
  makeSettings: (hostOf: () => string) => TestSettings,
  onRestart = (): void => {},
) {
  const { program } = history;
  const chance = new SeededRandom(program.seed, "stage");
  let processes = 1;
  const hostOf = () => `process-${processes}`;
  const settings = makeSettings(hostOf);
  const run = new TestRun(settings);
  const { mesh, machine } = run;
  machine.slowDisk = program.hasSlowDisk;
  history.nowMs = () => mesh.nowMs;

  const faults = {
    worker: (agent) => killWorker(mesh.threads, mesh.workerOf(agent), chance),
    restart: (agent) => void mesh.restart(agent).catch(() => {}),
    reload: () => reload(mesh.threads, program.workers, moduleBehavior(settings)),
    async crash() {
      processes++;
      await mesh.crash({ downMs: chance.pick([1, 100]) });
      onRestart();
    },
    async stop() {
      await run.stop(chance.pick([0, 1, 30, 1000]));
      processes++;
      await run.start();
      onRestart();
    },
  };

  return {
    run,
    hostOf,
    pass: (ms: number, isDone?: () => boolean): Promise<void> =>
      new Promise((resolve, reject) => {
        // This resolves between two cycles, so a crash can come at a moment when no time passes.
        history.onEntry = () => isDone?.() && resolve();
        mesh.advance(ms).then(resolve, reject);
      }),
    async inject(kind: string, agent: string): Promise<void> {
      history.note("fault", { kind, agent, host: hostOf() });
      await faults[kind](agent);
    },
    isWhole: (): boolean => mesh.threads.areUp,
  };
}
