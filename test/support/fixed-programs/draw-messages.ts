// Draws the messages of a random program: trees of any shape, and the patterns that those would rarely produce.
import type { SeededRandom } from "../../../testing/simulator/random.ts";
import {
  type Action,
  CHILD,
  changes,
  isStored,
  type Message,
  type Program,
  type Step,
} from "./program.ts";

/** A turn that sleeps this long keeps its mailbox full for longer than a sender may be slowed, ms. */
const HANG_MS = 2500;
/** The timeout of an agent's ask, ms. Asks in a cycle across nodes end only by that. */
const ASK_MS = 500;
const MAX_DEPTH = 3;

type Given = Partial<Message> & Pick<Message, "via">;

export class MessageDraw {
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

  /**
   * A stored agent changes, and its state then travels to the app through turns that only read. Other work would have the
   * disk written anyway, so this belongs in a quiet round.
   */
  relay(): Action[] {
    const chance = this.#chance;
    const source = chance.pick(this.#program.cast.filter(isStored));
    const via = chance.pick(["tell", "tell", "ask"]);
    const isOneTurn = chance.happens(0.4);
    const durable = via === "tell" && isOneTurn && chance.happens(0.5);
    const report = this.#bare({ via, to: source, durable });
    if (isOneTurn) report.last.push({ do: "change" });
    let message = report;
    for (let hops = 1 + chance.below(2); hops > 0; hops--) {
      const via = chance.pick(["tell", "tell", "tell", "ask", "timer"]);
      const isKept = message.isKept || changes(message.last);
      const ways = { ask: { limitMs: ASK_MS }, timer: { limitMs: 5, to: message.to } };
      const next = this.#bare({ via, isKept, ...ways[via] });
      (via === "ask" ? message.early : message.last).push({ do: "send", message: next });
      message = next;
    }
    if (chance.happens(0.7)) message.last.push({ do: "emit" });
    const change = this.#bare({ via: "tell", to: source, last: [{ do: "change" }] });
    return (isOneTurn ? [report] : [change, report]).map((message) => ({ do: "send", message }));
  }

  /** Two agents watch a fixed agent, which tells them something and stops. */
  lastWords(mortal: string): Action[] {
    const watchers = [...new Set([this.#anyAgent(), this.#anyAgent()])];
    const send = (to, last) => ({ do: "send", message: this.#bare({ via: "tell", to, last }) });
    return [
      ...watchers.map((to) => send(to, [{ do: "watch", agent: mortal }])),
      { do: "pass", ms: this.#chance.pick([0, 20]) },
      send(mortal, this.#stepsBeforeStop(watchers)),
    ];
  }

  #stepsBeforeStop(watchers: string[]): Step[] {
    const tell = (to) => this.#send(MAX_DEPTH, { via: "tell", to });
    return [...watchers.flatMap((to) => [tell(to), tell(to)]), { do: "stop" }];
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
    else if (given.via === "ask" && depth > 0) message.limitMs = ASK_MS;
    const shape = chance.pick(["plain", "plain", "plain", "awaits", "awaits", "stash", "later"]);
    if (shape === "stash")
      message.beforeStash = [...this.#lastSteps(depth, message), { do: "stash" }];
    if (shape === "later")
      message.beforeLater = chance.happens(0.3) ? this.#lastSteps(depth, message) : [];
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
    const ask = this.#bare({
      via: "ask",
      limitMs: ASK_MS,
      [via === "ask" ? "early" : "last"]: steps,
    });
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
    const early = chance.happens(0.5) ? [{ do: "sleep", ms: chance.below(30) }] : [];
    const last = this.#stepsBeforeStop(isShared ? [parent, other] : [parent]);
    return { do: "spawn", notice, message: this.#bare({ via: "tell", to: CHILD, early, last }) };
  }
}
