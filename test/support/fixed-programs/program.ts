// Draws a random program for fixed agents: trees of messages, each of which says what its receiver does.
import { SeededRandom } from "../../../testing/simulator/random.ts";

/** The roles whose agents interpret messages. `test/agents/program-agents.ts` has their code. */
export const STORED_ROLES = ["stored", "durable", "parent", "storedCashier"];
export const PLAIN_ROLES = ["plain", "plainCashier"];
export const POLLER_ROLES = ["storedPoller", "plainPoller"];
/** The target of a message for the child that its step spawns. */
export const CHILD = "child";
/** A turn that sleeps this long keeps its mailbox full for longer than a sender may be slowed, ms. */
const HANG_MS = 2500;
const MAX_DEPTH = 3;
const ROUNDS = 4;

export type Step =
  | { do: "change" | "emit" | "stash" | "stop" }
  | { do: "sleep"; ms: number }
  /** An ask is always awaited. */
  | { do: "send"; message: Message; awaitsReceipt?: boolean }
  /** Spawns a child, watches it and tells it `message`. The receiver of `notice` watches the child too. */
  | { do: "spawn"; message: Message; notice?: Message };

export interface Message {
  id: number;
  to: string;
  via: "tell" | "ask" | "timer";
  priority: number;
  durable?: boolean;
  /** The `ttlMs` of a tell, the `timeoutMs` of an ask, or the delay of a timer. */
  limitMs?: number;
  /** A stored state or the journal records it as sent, so it is durable or marked. */
  isKept: boolean;
  /** The steps of a turn that then stashes the message. The other steps follow when it has been unstashed. */
  beforeStash?: Step[];
  /** The steps of a turn that then returns `later`. The other steps are its continuation. */
  beforeLater?: Step[];
  /** The steps up to and including the last `await`. */
  early: Step[];
  /** The steps after the last `await`. */
  last: Step[];
  ends: "return" | "throw" | "refuse";
}

/** What the app does next. A fault comes after `afterEntries` further entries of the history. */
export type Action =
  | { do: "send"; message: Message }
  | { do: "pass"; ms: number }
  | { do: "fault"; kind: string; agent: string; afterEntries: number }
  | { do: "rest" };

export interface Program {
  seed: number;
  clusters: number;
  workers: number;
  checkpointMs: number;
  hasSlowDisk: boolean;
  hasSmallMailboxes: boolean;
  hasNodes: boolean;
  /** The agents that get messages, and those that run a loop of tells. */
  cast: string[];
  pollers: string[];
  actions: Action[];
  messages: Map<number, Message>;
}

export const roleOf = (agent: string): string => agent.split("/")[1];
export const isStored = (agent: string): boolean => STORED_ROLES.includes(roleOf(agent));
export const changes = (steps: Step[]): boolean => steps.some((step) => step.do === "change");

/** `faults` are the kinds of fault that the mesh supports. */
export function drawProgram(seed: number, faults: readonly string[], hasNodes: boolean): Program {
  const chance = new SeededRandom(seed, "program");
  const clusters = hasNodes ? 3 : 2;
  const anyOf = (roles) => `site-${1 + chance.below(clusters)}/${chance.pick(roles)}`;
  const times = (count, make) => Array.from({ length: count }, make);
  const roles = [...STORED_ROLES, ...PLAIN_ROLES];
  const others = times(1 + chance.below(4), () => anyOf(roles));
  const program: Program = {
    seed,
    clusters,
    workers: 1 + chance.below(2),
    checkpointMs: chance.pick([10, 100, 1000, 1000]),
    hasSlowDisk: hasNodes || chance.happens(0.5),
    hasSmallMailboxes: chance.happens(0.2),
    hasNodes,
    cast: [...new Set([anyOf(["stored"]), anyOf(PLAIN_ROLES), ...others])],
    pollers: chance.happens(0.3) ? [anyOf(POLLER_ROLES)] : [],
    actions: [],
    messages: new Map(),
  };
  const { actions, cast } = program;
  const messages = new MessageDraw(program, chance);
  for (let round = 0; round < ROUNDS; round++) {
    // Few kinds in a round, because a crash excuses losses that a worker's death or a stop does not.
    const kinds = times(chance.pick([0, 1, 1, 1, 2]), () => chance.pick(faults));
    if (program.hasSmallMailboxes && chance.happens(0.5)) actions.push(...messages.flood());
    for (let burst = 2 + chance.below(3); burst > 0; burst--) {
      for (let i = chance.below(5); i >= 0; i--)
        actions.push({ do: "send", message: messages.fromApp() });
      actions.push({ do: "pass", ms: chance.pick([0, 0, 2, 20, 80]) });
      if (kinds.length === 0 || chance.happens(0.5)) continue;
      const agent = chance.pick([...cast, ...program.pollers]);
      const afterEntries = chance.pick([0, 1 + chance.below(20)]);
      actions.push({ do: "fault", kind: chance.pick(kinds), agent, afterEntries });
    }
    actions.push({ do: "rest" });
  }
  return program;
}

type Given = Partial<Message> & Pick<Message, "via">;

class MessageDraw {
  readonly #program: Program;
  readonly #chance: SeededRandom;

  constructor(program: Program, chance: SeededRandom) {
    this.#program = program;
    this.#chance = chance;
  }

  fromApp(): Message {
    const via = this.#chance.pick(["tell", "tell", "ask"]);
    const durable = via === "tell" && this.#chance.happens(0.5);
    return this.#message(0, { via, durable, ...(this.#chance.happens(0.05) && { priority: 3 }) });
  }

  /** One agent hangs, another tells it more than its mailbox holds, and then gets a message itself. */
  flood(): Action[] {
    const [slow, sender] = [this.#anyAgent(), this.#anyAgent()];
    const last = Array.from({ length: 10 }, () => this.#send(MAX_DEPTH, { via: "tell", to: slow }));
    const send = (given) => ({ do: "send", message: this.#bare({ via: "tell", ...given }) });
    const hang = send({ to: slow, early: [{ do: "sleep", ms: HANG_MS }] });
    const pass = { do: "pass", ms: 10 };
    return [hang, pass, send({ to: sender, last }), pass, send({ to: sender })];
  }

  #anyAgent(): string {
    return this.#chance.pick(this.#program.cast);
  }

  #bare(given: Given): Message {
    const { messages } = this.#program;
    const message: Message = {
      ...{ id: messages.size + 1, to: this.#anyAgent(), priority: 1 },
      ...{ early: [], last: [], ends: "return", ...given },
      isKept: given.via === "tell" && (given.durable === true || given.isKept === true),
    };
    messages.set(message.id, message);
    return message;
  }

  #message(depth: number, given: Given): Message {
    const chance = this.#chance;
    const priority = given.via === "timer" ? 1 : chance.pick([1, 1, 1, 1, 1, 1, 0, 2]);
    const message = this.#bare({ priority, ...given });
    if (given.via === "timer") message.limitMs = chance.below(60);
    else if (chance.happens(0.1)) message.limitMs = 5 + chance.below(40);
    // Asks in a cycle across nodes end only by their timeout.
    else if (given.via === "ask" && depth > 0) message.limitMs = 500;
    const shape = chance.pick(["plain", "plain", "plain", "awaits", "awaits", "stash", "later"]);
    if (shape === "stash") message.beforeStash = [...this.#lastSteps(depth, message), { do: "stash" }];
    if (shape === "later") message.beforeLater = [];
    if (shape === "later" || shape === "awaits") message.early = this.#earlySteps(depth);
    message.last = this.#lastSteps(depth, message, shape === "later");
    if (shape !== "later" && chance.happens(0.12)) message.ends = chance.pick(["throw", "refuse"]);
    return message;
  }

  #send(depth: number, given: Given): Step {
    return { do: "send", message: this.#message(depth + 1, given) };
  }

  #earlySteps(depth: number): Step[] {
    const chance = this.#chance;
    const sleep: Step = { do: "sleep", ms: chance.pick([1, 10, 40]) };
    if (depth >= MAX_DEPTH) return [sleep];
    const tell = (given = {}) => ({
      ...this.#send(depth, { via: "tell", ...given }),
      awaitsReceipt: chance.happens(0.5),
    });
    const shape = chance.pick(["sleep", "tell", "ask", "triangle"]);
    if (shape === "sleep") return [sleep];
    if (shape === "tell") return [tell(), sleep];
    if (shape === "ask") return [this.#send(depth, { via: "ask" })];
    // Tells one agent, and asks another, which then sends to the first.
    const to = this.#anyAgent();
    const via = chance.pick(["ask", "tell"]);
    const steps = [this.#send(MAX_DEPTH, { via, to, priority: 1 })];
    const ask = this.#bare({ via: "ask", limitMs: 500, [via === "ask" ? "early" : "last"]: steps });
    return [tell({ to, priority: 1 }), { do: "send", message: ask }];
  }

  #lastSteps(depth: number, message: Message, isContinuation = false): Step[] {
    const chance = this.#chance;
    const steps: Step[] = [];
    if (isStored(message.to) && chance.happens(0.7)) steps.push({ do: "change" });
    const isKept = !isContinuation && (message.isKept || changes(steps));
    if (chance.happens(0.4)) steps.push({ do: "emit" });
    if (depth >= MAX_DEPTH) return steps;
    for (let i = chance.pick([0, 0, 1, 1, 2]); i > 0; i--)
      steps.push(this.#send(depth, { via: "tell", durable: chance.happens(0.15), isKept }));
    if (chance.happens(0.12)) steps.push(this.#send(depth, { via: "timer", to: message.to }));
    if (chance.happens(0.08)) steps.push(this.#spawn(message.to));
    return steps;
  }

  /** The child tells its watchers something, and stops. A child's ref is valid only on its node. */
  #spawn(parent: string): Step {
    const chance = this.#chance;
    const other = this.#anyAgent();
    const isShared = !this.#program.hasNodes && other !== parent;
    const notice = isShared ? this.#bare({ via: "tell", to: other }) : undefined;
    const watchers = isShared ? [parent, parent, other, other] : [parent, parent];
    const farewells = watchers.map((to) => this.#send(MAX_DEPTH, { via: "tell", to }));
    const early = chance.happens(0.5) ? [{ do: "sleep", ms: chance.below(30) }] : [];
    const last = [...farewells, { do: "stop" }];
    return { do: "spawn", notice, message: this.#bare({ via: "tell", to: CHILD, early, last }) };
  }
}
