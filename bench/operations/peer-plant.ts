// The handlers of agent-plant.ts on one thread of a peer, with Node's timers.
import { setTimeout as sleep } from "node:timers/promises";
import type { Behavior } from "../../base/api/actor/behavior.ts";
import type { ActorContext } from "../../base/api/actor/context.ts";
import { systemClock } from "../../base/platform/clock.ts";
import {
  collectAsAfterPause,
  configure,
  gateway,
  type PlantMessage,
  VALVES,
  valve,
} from "../agents/agent-plant.ts";
import type { PeerRuntime, Population } from "../peers/peer-runtime.ts";
import type { PlantReports } from "./plant.ts";

/** The agents of a line: its gateway, and then its valves. */
export const LINE_SIZE: number = 1 + VALVES;

/** The message of a cascade. */
export type Open = Extract<PlantMessage, { type: "open" }>;

/** The plant's messages, and the one that a valve gets at T. */
export type PeerMessage =
  PlantMessage | { readonly type: "act"; readonly open: Open; readonly arrivalMs: number };

/** What the main thread can ask of a thread. */
export interface PlantCommands {
  collect(): Promise<void>;
  /** Sends `open` to each valve, and resolves with their number once all have handled it. */
  prepare(open: Open): Promise<number>;
  /** Waits for T, ms since the epoch, and then tells each valve to act. */
  actAt(open: Open, arrivalMs: number): Promise<void>;
  /** Stops the steady load. Returns the number of messages that this thread has sent, minus those that it has handled. */
  stopLoad(): number;
  reports(): PlantReports;
}

/** All that the agents of one thread share. */
interface Host {
  send(agent: number, message: PeerMessage): void;
  readonly timers: NodeJS.Timeout[];
}

const RANDOM = { next: Math.random };

/** An agent: its state, and as much of a context as the plant's handlers use. */
class PlantAgent {
  readonly self: number;
  readonly isValve: boolean;
  readonly clock = systemClock;
  readonly random = RANDOM;
  readonly timers = this;
  readonly envelope = { operation: { arrivalMs: Number.NaN } };
  readonly #host: Host;
  readonly #behavior: Behavior<unknown, PlantMessage, unknown>;
  readonly #state: { readonly lateMs: number[] };

  constructor(self: number, host: Host) {
    this.self = self;
    this.isValve = self % LINE_SIZE !== 0;
    this.#host = host;
    this.#behavior = (this.isValve ? valve : gateway) as Behavior<unknown, PlantMessage, unknown>;
    this.#state = this.#behavior.init(this.#context) as { lateMs: number[] };
  }

  get #context(): ActorContext<PlantMessage> {
    return this as unknown as ActorContext<PlantMessage>;
  }

  get lateMs(): number[] {
    return this.#state.lateMs;
  }

  get name(): string {
    const line = 1 + Math.floor(this.self / LINE_SIZE);
    return `line-${line}/${this.isValve ? `valve-${this.self % LINE_SIZE}` : "gateway"}`;
  }

  ref(name: string): number {
    const [line, valve = 0] = (name.match(/\d+/g) ?? []).map(Number);
    return (line - 1) * LINE_SIZE + valve;
  }

  /** The gateway of this line. */
  find(): number {
    return this.self - (this.self % LINE_SIZE);
  }

  tell(agent: number, message: PlantMessage): void {
    this.#host.send(agent, message);
  }

  once(delayMs: number, message: PlantMessage): void {
    this.#host.timers.push(setTimeout(() => this.tell(this.self, message), Math.floor(delayMs)));
  }

  every(periodMs: number, message: PlantMessage): void {
    this.#host.timers.push(setInterval(() => this.tell(this.self, message), periodMs));
  }

  receive(message: PeerMessage): void {
    if (message.type === "act") {
      this.envelope.operation.arrivalMs = message.arrivalMs;
      this.#behavior.act?.(this.#state, message.open, this.#context);
    } else this.#behavior.receive(this.#state, message, this.#context);
  }
}

/** Spawns the lines of one thread, which start their steady load. */
export function start(runtime: PeerRuntime<PeerMessage>, { groups }: Population): PlantCommands {
  configure(groups);
  let unhandled = 0;
  let onPrepared = (): void => {};
  const host: Host = {
    timers: [],
    send(agent, message) {
      unhandled++;
      runtime.send(agent, message);
    },
  };
  const agents = runtime.agents.map((self) => new PlantAgent(self, host));
  for (const agent of agents) {
    runtime.spawn(agent.self, (message) => {
      agent.receive(message);
      unhandled--;
      if (message.type === "open") onPrepared();
    });
  }
  const valves = agents.filter(({ isValve }) => isValve);
  const gateways = agents.filter(({ isValve }) => !isValve);
  const tellValves = (message: PeerMessage): void => {
    for (const { self } of valves) host.send(self, message);
  };
  return {
    collect: collectAsAfterPause,
    async prepare(open) {
      const { promise, resolve } = Promise.withResolvers<void>();
      let prepared = 0;
      onPrepared = () => {
        if (++prepared === valves.length) resolve();
      };
      tellValves(open);
      if (valves.length > 0) await promise;
      return prepared;
    },
    async actAt(open, arrivalMs) {
      // Node's timers count whole milliseconds, and can fire a fraction early.
      while (systemClock.nowMs() < arrivalMs) await sleep(arrivalMs - systemClock.nowMs());
      tellValves({ type: "act", open, arrivalMs });
    },
    stopLoad() {
      for (const timer of host.timers.splice(0)) clearTimeout(timer);
      return unhandled;
    },
    reports: () => ({
      acts: valves.map(({ lateMs }) => lateMs),
      effects: gateways.map(({ lateMs }) => lateMs),
    }),
  };
}
