// Runs a program on a test mesh.
import { type Observations, programAgents } from "../../agents/program-agents.ts";
import type { History } from "./history.ts";
import { processesOf } from "./processes.ts";
import { listen, type Stage, settingsOf } from "./stage.ts";
import { OUTAGE, TroubledListeners } from "./troubled-listeners.ts";

export function oneNode(history: History, seen: Observations): Stage {
  const { program } = history;
  const { run, hostOf, ...processes } = processesOf(
    history,
    (hostOf) => settingsOf(program, programAgents(history, seen, hostOf)),
    addLateListener,
  );
  const { mesh, machine } = run;
  const troubled = new TroubledListeners(history, (ms, act) => machine.time.later(ms, act));

  function addLateListener(): void {
    if (!program.hasTroubledListeners) return;
    const { listeners } = mesh.main;
    const host = hostOf();
    const late = troubled.listener("late", () => (hostOf() === host ? host : undefined));
    troubled.addLate(() => listeners.on("emit", late));
  }

  return {
    ...processes,
    async start() {
      await run.start();
      listen(mesh, history);
      if (program.hasTroubledListeners) mesh.on("emit", troubled.listener("webhook", hostOf));
      addLateListener();
    },
    app: () => ({ host: hostOf(), tell: mesh.tell, ask: mesh.ask }),
    hasWaitingEvents: () => mesh.main.events.outbox.status() !== undefined,
    deadLetters: () => mesh.deadLetters.list({ limit: 10_000 }),
    // A test mesh reports a listener's error whose event a crash has taken.
    close: () =>
      mesh.stop({ deadlineMs: 0 }).catch((error) => {
        if (error !== OUTAGE) throw error;
      }),
  };
}
