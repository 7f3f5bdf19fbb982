import { type Behavior, defineAgent } from "../../base/api/actor/behavior.ts";
import type { ActorContext, OperationEnvelope } from "../../base/api/actor/context.ts";
import type { ActorRef } from "../../base/api/actor/ref.ts";
import { type Ready, ready } from "../../base/api/actor/result.ts";
import type { AgentFaults } from "./agent-faults.ts";
import type { Oracle } from "./oracle.ts";
import { handleRelay, isRelay, type RelayCount } from "./relays.ts";
import { handleJob, isJobMessage, type Jobs, noteTerminated } from "./watched-jobs.ts";

/** A numbered message in a stream. A stream has one sender, one target and one priority. */
export interface Entry {
  readonly stream: string;
  readonly n: number;
  /** Bookkeepers to forward it through, each hop in its own stream. Not used together with `takesMs`. */
  readonly pass?: readonly number[];
  /** How long the turn takes, ms. */
  readonly takesMs?: number;
}

/** A bookkeeper's state: what it has handled and sent. */
export interface Books extends Jobs, RelayCount {
  /** By stream: the last number and the message count. */
  readonly handled: Map<string, { last: number; count: number }>;
  /** By target: the number of messages sent. */
  readonly sent: Map<number, number>;
  /** The most recent operations that it prepared for, and that it acted on. */
  readonly prepared: string[];
  readonly acted: string[];
}

/** Operations remembered; more than can be in flight at once. */
const REMEMBERED = 16;

/** Arrays only: objects with per-agent keys would create a message shape for each agent. */
type Snapshot = readonly [
  handled: readonly (string | number)[],
  sent: readonly number[],
  prepared: readonly string[],
  acted: readonly string[],
  watched: readonly ActorRef[],
  ended: readonly ActorRef[],
  relays: number,
];

function snapshot({ handled, sent, prepared, acted, watched, ended, relays }: Books): Snapshot {
  const lines: (string | number)[] = [];
  for (const [stream, { last, count }] of handled) lines.push(stream, last, count);
  const targets: number[] = [];
  for (const [to, count] of sent) targets.push(to, count);
  return [lines, targets, prepared, acted, watched, ended, relays];
}

/** The books that a bookkeeper's decoded snapshot stands for. */
export function restoreBooks(saved: unknown): Books {
  const [lines, targets, prepared, acted, watched, ended, relays] = saved as Snapshot;
  const handled: Books["handled"] = new Map();
  const sent: Books["sent"] = new Map();
  for (let i = 0; i < lines.length; i += 3) {
    const [stream, last, count] = lines.slice(i, i + 3) as [string, number, number];
    handled.set(stream, { last, count });
  }
  for (let i = 0; i < targets.length; i += 2) sent.set(targets[i], targets[i + 1]);
  return {
    handled,
    sent,
    prepared: [...prepared],
    acted: [...acted],
    watched: [...watched],
    ended: [...ended],
    relays,
  };
}

/** The name of the stream from one bookkeeper to another. */
export function streamOf(from: number, to: number): string {
  return `${from}>${to}`;
}

/**
 * An in-process agent that records everything it handles, acts on and sends. Its state has a snapshot, so each message
 * must affect the books exactly once, whatever crashes. Any contradiction is reported as a violation.
 */
export function bookkeeper(oracle: Oracle, agentFaults: AgentFaults): Behavior<Books> {
  return defineAgent<Books, unknown, unknown>({
    capabilities: ["books"],

    init: (): Books => restoreBooks([[], [], [], [], [], [], 0]),
    snapshot,
    restore(saved, ctx) {
      const books = restoreBooks(saved);
      for (const reporter of books.watched) ctx.watch(reporter);
      return books;
    },
    // The default of a mesh with a data directory, which a simulated one does not have.
    onFailure: "restore",

    // Not async: only then do a turn's sends commit atomically with its completion, so a crash cannot repeat them.
    receive(books, message, ctx) {
      const { self, envelope } = ctx;
      oracle.turn(self, envelope.sequence, envelope.deadlineMs);
      if (envelope.operation !== undefined)
        return prepare(books, envelope.operation, ctx, oracle, agentFaults);
      if (isJobMessage(message)) return handleJob(books, message, ctx, oracle);
      if (isRelay(message)) return handleRelay(books, message, ctx);
      if (!isEntry(message)) return ready(books.acted.length);
      const { takesMs, n } = message;
      const booked = (): Ready<number> => {
        book(books, message, self, oracle);
        passOn(books, message, ctx);
        return ready(n);
      };
      return takesMs === undefined ? booked() : ctx.timers.sleep(takesMs).then(booked);
    },

    signal(books, signal, { self }) {
      if (signal.type === "terminated") noteTerminated(books, signal.actor, self, oracle);
    },

    act(books, _message, ctx) {
      const { self, envelope } = ctx;
      const { operation } = envelope;
      if (operation === undefined || operation.verb === "observe") return;
      if (books.acted.includes(operation.id))
        oracle.accuse("once", `agent ${self} acts on ${operation.id} twice`);
      remember(books.acted, operation.id);
      oracle.acted(self);
      // A tell that a batch of acts stages, in the same stream as the agent's others.
      const [partner = self] = books.sent.keys();
      passOn(books, { pass: [partner] }, ctx);
    },
  });
}

/** Answers READY after a random delay. */
async function prepare(
  books: Books,
  { id, verb }: OperationEnvelope,
  ctx: ActorContext,
  oracle: Oracle,
  agentFaults: AgentFaults,
): Promise<Ready<undefined>> {
  // A read-only operation may run twice, also on another agent's behalf, and is not saved.
  const counts = verb !== "observe";
  if (counts && books.prepared.includes(id))
    oracle.accuse("once", `agent ${ctx.self} was READY for ${id} and is asked again`);
  await ctx.timers.sleep(2 + ctx.random.next() * 20);
  if (counts) remember(books.prepared, id);
  // After the change, which the restart must drop.
  agentFaults.crash(ctx.self);
  oracle.answered(ctx.self, id, 1);
  return ready();
}

function passOn(books: Books, { pass = [] }: Pick<Entry, "pass">, ctx: ActorContext): void {
  const [next, ...rest] = pass;
  if (next === undefined) return;
  const n = (books.sent.get(next) ?? 0) + 1;
  books.sent.set(next, n);
  ctx.tell(next as ActorRef, { stream: streamOf(ctx.self, next), n, pass: rest });
}

function book(books: Books, { stream, n }: Entry, self: number, oracle: Oracle): void {
  const before = books.handled.get(stream);
  if (before === undefined) {
    books.handled.set(stream, { last: n, count: 1 });
    return;
  }
  if (n === before.last) oracle.accuse("once", `agent ${self} handles ${stream} ${n} twice`);
  else if (n < before.last)
    oracle.accuse("order", `agent ${self} handles ${stream} ${n} after ${before.last}`);
  before.last = n;
  before.count++;
}

function remember(list: string[], id: string): void {
  list.push(id);
  if (list.length > REMEMBERED) list.shift();
}

/** Whether a message belongs to a stream. */
export function isEntry(message: unknown): message is Entry {
  return typeof message === "object" && message !== null && "stream" in message;
}
