import type { Behavior } from "../../base/api/actor/behavior.ts";
import type { Scheduler } from "../../base/platform/scheduler.ts";
import { controlOf } from "../../mailbox/lanes.ts";
import { CONTROL_EPOCH } from "../../mailbox/layout.ts";
import type { MainServicesPorts } from "../../runtime/main/main-ports.ts";
import { MainServices } from "../../runtime/main/main-services.ts";
import type { SimulatedJournal } from "./simulated-journal.ts";
import { Threads, type ThreadsPorts } from "./threads.ts";

/** The dependencies of the threads and of main's services, without those that they give each other. */
export interface SimulatedHostPorts
  extends Omit<ThreadsPorts, "listener">,
    Omit<
      MainServicesPorts,
      "plan" | "log" | "clock" | "later" | "workers" | "behaviors" | "journal"
    > {
  readonly journal?: SimulatedJournal | undefined;
  /** Behaviors by module, for main to read their settings. */
  readonly mainBehaviors?: readonly Behavior[];
  /** The epoch that earlier runs have left, unless the mesh starts from a cut. Default: 0. */
  readonly epoch?: number;
}

/** One process of a mesh in virtual time: main's services, the workers and the journal's writer. */
export class SimulatedHost {
  readonly threads: Threads;
  readonly mainServices: MainServices;
  readonly journal: SimulatedJournal | undefined;
  /** False once the process has died; its pending events are then dropped. */
  isAlive = true;
  /** Main's timers. */
  readonly later: Scheduler;

  constructor(ports: SimulatedHostPorts) {
    const { time: clock, mainBehaviors: behaviors = [], plan, epoch = 0 } = ports;
    for (let thread = 0; thread < plan.threads; thread++)
      controlOf(plan.memory.control, thread)[CONTROL_EPOCH] = epoch;
    const workers = new Threads({ ...ports, listener: () => this.mainServices.workerSupervisor });
    const later: Scheduler = (delayMs, act) => clock.later(delayMs, () => this.inside(act));
    this.threads = workers;
    this.later = later;
    this.journal = ports.journal;
    this.mainServices = new MainServices({ ...ports, behaviors, clock, later, workers });
  }

  /** Runs `act` in main's event loop, as soon as main is not stalled. */
  inside(act: () => void): void {
    // Check again: the process may die during a stall.
    if (this.isAlive) this.threads.inside(0, () => this.isAlive && act());
  }

  /** Resolves when the journal and the conflict log are open, and all agents are up. */
  async boot(): Promise<void> {
    const { dispatcher, conflicts } = this.mainServices;
    this.journal?.begin(dispatcher, (act) => this.inside(act));
    await this.threads.start(dispatcher);
    await conflicts.open();
  }
}
