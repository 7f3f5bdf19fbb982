// Two threads with a mesh's safeguards, on a test clock.

import { ControlSender } from "../../actors/messaging/control-sender.ts";
import type { MainSink } from "../../actors/thread/main-sink.ts";
import type { Behavior } from "../../base/api/actor/behavior.ts";
import { DEAD_LETTER_REASONS } from "../../base/api/mesh/dead-letter-reasons.ts";
import { MeshListeners } from "../../base/api/mesh/mesh-listeners.ts";
import { NO_PEERS } from "../../base/api/mesh/peers.ts";
import type { CircuitEvent } from "../../base/api/services/circuit-api.ts";
import type { Incident } from "../../base/api/services/incident-api.ts";
import type { ModeEvent, OperatorOptions } from "../../base/api/services/mode-api.ts";
import { RouteTable } from "../../base/coordination/routing/routes.ts";
import type { BreakerSettings } from "../../base/coordination/safeguards/breaker-tree.ts";
import { Safeguards } from "../../supervisors/safeguards/safeguards.ts";
import type { WorkerIncident } from "../../supervisors/supervision-tree.ts";
import { type TwoThreads, twoThreads } from "./two-threads.ts";

const silent = { debug() {}, info() {}, warn() {}, error() {} };

/** Four clusters, usually of two agents, in two sectors, with a record of main's events and decisions. */
export class Guarded {
  readonly incidents: Incident[] = [];
  readonly circuits: CircuitEvent[] = [];
  readonly modes: ModeEvent[] = [];
  /** Reasons of the dead letters, in order. */
  readonly letters: string[] = [];
  /** True once a safeguard has frozen the mesh. */
  isFrozen = false;
  readonly listeners: MeshListeners = new MeshListeners();
  threads!: TwoThreads;
  guards!: Safeguards;

  static async of(
    behavior: Partial<Behavior>,
    breakers: Partial<BreakerSettings> = {},
    operators: OperatorOptions = {},
    agentsPerCluster?: number,
  ): Promise<Guarded> {
    const it = new Guarded();
    const heard: Partial<MainSink> = {
      onIncidents: (list) => {
        for (const incident of list as readonly WorkerIncident[])
          it.incidents.push(it.guards.take(incident));
      },
      onSilence: (agent, waitedMs) => it.guards.failures.silent(agent, waitedMs),
      onDeadLetter: (_words, doubles, word) =>
        it.letters.push(DEAD_LETTER_REASONS[doubles[(word >>> 1) + 2] % 16]),
    };
    it.threads = await twoThreads(behavior, heard, 1, undefined, undefined, agentsPerCluster);
    const { main, worker } = it.threads;
    it.listeners.on("circuit", (event) => it.circuits.push(event));
    it.listeners.on("mode", (event) => it.modes.push(event));
    it.guards = new Safeguards({
      thread: main.thread,
      outbox: main.outbox,
      requests: new ControlSender(main.thread, main.outbox, main.asks, () => false),
      routes: new RouteTable(main.view.routes, main.view.topology),
      log: silent,
      peers: NO_PEERS,
      cancelScheduled() {},
      listeners: it.listeners,
      onIncident: (incident) => it.incidents.push(incident),
      breakers,
      operators,
      later: (_delayMs, act) => {
        const timer = setImmediate(act);
        return () => clearImmediate(timer);
      },
      freeze: async () => {
        it.isFrozen = true;
      },
      isPaused: () => it.isFrozen,
      isRunning: () => true,
      replace: () => {},
    });
    worker.heartbeats.start(0, main.view.topology.clusters);
    it.threads.settle();
    return it;
  }

  /** Advances the clock, then runs the safeguards' check and its effects. */
  async pass(ms: number): Promise<void> {
    const { clock, settle } = this.threads;
    clock.nowMs += ms;
    settle();
    this.guards.tick(8, 8);
    settle();
    await new Promise((resolve) => setImmediate(resolve));
    settle();
  }

  /** The status of the receipt of a message from outside. */
  tell(agent: number, message: unknown, priority: 0 | 1 | 2 | 3 = 1): string {
    const { main, settle } = this.threads;
    main.thread.refreshClock();
    const { orchestrator } = main.view.topology;
    const { status } = main.outbox.tell(orchestrator, agent, message, { priority }, undefined);
    settle();
    return status;
  }

  /** The result of an external ask: a value, `transit`, or its error message. */
  async ask(
    agent: number,
    message: unknown,
    options: { readonly timeoutMs?: number; readonly priority?: 1 | 3 } = {},
    waitMs = 0,
  ): Promise<unknown> {
    const { main, settle, clock } = this.threads;
    main.thread.refreshClock();
    const { orchestrator } = main.view.topology;
    const answer = main.askSender.open(orchestrator, agent, message, options, undefined).then(
      (outcome) => (outcome.state === 1 ? outcome.value : "transit"),
      (error: Error) => error.message,
    );
    settle();
    clock.nowMs += waitMs;
    settle();
    return answer;
  }

  /** The incidents of an agent or its ancestors, as `CLASS decision`, with an exclamation mark if escalated. */
  story(subject: string): string[] {
    return this.incidents
      .filter((incident) => incident.subject === subject)
      .map((each) => `${each.class} ${each.decision}${each.escalated === true ? "!" : ""}`);
  }
}
