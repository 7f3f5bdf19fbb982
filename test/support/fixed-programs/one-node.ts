// Runs a program on a test mesh.
import { SeededRandom } from "../../../testing/simulator/random.ts";
import { TestRun } from "../../../testing/test-run.ts";
import { type Observations, programAgents } from "../../agents/program-agents.ts";
import type { History } from "./history.ts";
import { killWorker, listen, moduleBehavior, reload, type Stage, settingsOf } from "./stage.ts";
import { OUTAGE, TroubledListeners } from "./troubled-listeners.ts";

export const FAULTS_OF_ONE_NODE = ["crash", "crash", "worker", "stop", "restart", "reload"];

export function oneNode(history: History, seen: Observations): Stage {
  const { program } = history;
  const chance = new SeededRandom(program.seed, "stage");
  let processes = 1;
  const hostOf = () => `process-${processes}`;
  const settings = settingsOf(program, programAgents(history, seen, hostOf));
  const run = new TestRun(settings);
  const { mesh, machine } = run;
  machine.slowDisk = program.hasSlowDisk;
  history.nowMs = () => mesh.nowMs;

  const troubled = new TroubledListeners(history, (ms, act) => machine.time.later(ms, act));

  function addLateListener(): void {
    if (!program.hasTroubledListeners) return;
    const { listeners } = mesh.main;
    const host = hostOf();
    const late = troubled.listener("late", () => (hostOf() === host ? host : undefined));
    troubled.addLate(() => listeners.on("emit", late));
  }

  const faults = {
    worker: (agent) => killWorker(mesh.threads, mesh.workerOf(agent), chance),
    restart: (agent) => void mesh.restart(agent).catch(() => {}),
    reload: () => reload(mesh.threads, program.workers, moduleBehavior(settings)),
    async crash() {
      processes++;
      await mesh.crash({ downMs: chance.pick([1, 100]) });
      addLateListener();
    },
    async stop() {
      await run.stop(chance.pick([0, 1, 30, 1000]));
      processes++;
      await run.start();
      addLateListener();
    },
  };

  return {
    async start() {
      await run.start();
      listen(mesh, history);
      if (program.hasTroubledListeners) mesh.on("emit", troubled.listener("webhook", hostOf));
      addLateListener();
    },
    app: () => ({ host: hostOf(), tell: mesh.tell, ask: mesh.ask }),
    pass: (ms, isDone) =>
      new Promise((resolve, reject) => {
        // This resolves between two cycles, so a crash can come at a moment when no time passes.
        history.onEntry = () => isDone?.() && resolve();
        mesh.advance(ms).then(resolve, reject);
      }),
    async inject(kind, agent) {
      history.note("fault", { kind, agent, host: hostOf() });
      await faults[kind](agent);
    },
    isWhole: () => mesh.threads.areUp,
    hasWaitingEvents: () => mesh.main.events.outbox.status() !== undefined,
    deadLetters: () => mesh.deadLetters.list({ limit: 10_000 }),
    // A test mesh reports a listener's error whose event a crash has taken.
    close: () =>
      mesh.stop({ deadlineMs: 0 }).catch((error) => {
        if (error !== OUTAGE) throw error;
      }),
  };
}
