// Adapter for human agents. Each question opens an inbox item and its message is stashed, so that many questions can
// wait at once. After the decision the message is unstashed and answered. The item id derives from the message or is
// given by the caller, so asking again after a worker or process crash finds the same item.
import { randomUUID } from "node:crypto";
import { type Behavior, defineAgent } from "../../../../base/api/actor/behavior.ts";
import type { ActorContext } from "../../../../base/api/actor/context.ts";
import type { MeshError } from "../../../../base/api/actor/errors.ts";
import { refuse } from "../../../../base/api/actor/refusal.ts";
import { conflict, type Result, ready } from "../../../../base/api/actor/result.ts";
import type {
  AdapterService,
  AdapterServiceHost,
  AgentHost,
  HumanAgentOptions,
} from "../../../../base/api/mesh/agent-api.ts";
import type { DeadLetter } from "../../../../base/api/mesh/dead-letter-api.ts";
import type { Mesh } from "../../../../base/api/mesh/mesh-api.ts";
import type { InboxItem } from "../../../../base/api/services/conflict-api.ts";
import { evictOldest } from "../../../../base/coordination/primitives/bounded-map.ts";
import { indexOfAddress } from "../../../../base/coordination/topology/address.ts";
import { seededRandom, systemClock, systemSeed } from "../../../../base/platform/clock.ts";
import { KindOptions } from "../../../../base/platform/kind-options.ts";
import { untilAborted } from "../../../../base/platform/until-aborted.ts";
import { messageKey } from "../shared/message-key.ts";
import { readOrRefuse } from "../shared/read-message.ts";
import { readWebhookTarget, type WebhookTarget } from "../shared/request-signature.ts";
import { HeldQuestions, type QuestionSource } from "./held-questions.ts";
import { decisionOf, type NamedQuestion, readQuestion } from "./human-question.ts";
import { WebhookNotices } from "./webhook-notices.ts";

const MEMBERS: readonly (keyof HumanAgentOptions)[] = [
  "withinMs",
  "kind",
  "remindEveryMs",
  "notify",
  "capabilities",
];

/** Maximum pending questions per person; below the limit of an agent's stash. */
const MAX_WAITING = 512;
/** One year, because human decisions can take long. */
const LONGEST_MS = 366 * 86_400_000;
/** The message that an agent sends itself to unstash its questions. */
const WAKE = "mesh-30k: taken up again";
/** Interval between checks for due reminders, ms. */
const LOOK_MS = 1000;

/** The state of a human agent. Each entry lasts only until its question is answered. */
interface HumanState {
  /** Ids of the undecided items. */
  readonly waiting: Set<string>;
  /** Decided items, or the errors from opening them. Each is answered when its message is unstashed. */
  readonly settled: Map<string, InboxItem | MeshError>;
}

/** What an agent sends to the main-thread side. */
interface ItemRequest extends QuestionSource {
  readonly question: NamedQuestion;
}

interface HumanSettings {
  readonly withinMs: number | undefined;
  readonly kind: string;
  readonly remindEveryMs: number | undefined;
  readonly notify: WebhookTarget | undefined;
  readonly capabilities: readonly string[];
}

/** Creates the human behavior. Throws InvalidOptionError for a bad option. */
export function createAgent(options: HumanAgentOptions, host: AgentHost): Behavior {
  const { withinMs, kind, capabilities } = readSettings(options);
  return defineAgent<HumanState, unknown, unknown>({
    capabilities,
    init: () => ({ waiting: new Set(), settled: new Map() }),
    receive(state, message, ctx) {
      // The duration of a turn says nothing about the person's response time.
      ctx.measured(Number.NaN, Number.NaN);
      if (message === WAKE) {
        ctx.unstashAll();
        return ready();
      }
      const context = {
        agent: ctx.address,
        leftMs: ctx.envelope.deadlineMs - ctx.clock.nowMs(),
        defaultId: () => messageKey(ctx).replace("msg", "ask"),
      };
      const { question, replyTo } = readOrRefuse(() =>
        readQuestion(message, kind, withinMs, context),
      );
      // Validate now, before a person spends effort on the decision.
      if (replyTo !== undefined && indexOfAddress(host.topology, String(replyTo)) < 0)
        return refuse(
          "MESH_INVALID_INPUT",
          `replyTo: expected the address of an agent, got ${replyTo}`,
        );
      const settled = state.settled.get(question.itemId);
      if (settled !== undefined) {
        state.settled.delete(question.itemId);
        return answer(settled, replyTo, ctx);
      }
      // An operation's message cannot be stashed, so its turn waits for the decision, until the operation ends.
      if (ctx.envelope.operation !== undefined)
        return awaitDecision(question, host, ctx).then(
          (item) => answer(item, replyTo, ctx),
          throwFromInbox,
        );
      putAside(state, question, host, ctx);
      return undefined;
    },
  }) as Behavior;
}

async function awaitDecision(
  question: NamedQuestion,
  host: AgentHost,
  ctx: ActorContext,
): Promise<InboxItem> {
  ctx.signal.throwIfAborted();
  return untilAborted(requestDecision(question, host, ctx), [ctx.signal]);
}

function requestDecision(
  question: NamedQuestion,
  host: AgentHost,
  ctx: ActorContext,
): Promise<InboxItem> {
  const { operation, sequence } = ctx.envelope;
  const source = { agent: ctx.address, sequence: operation === undefined ? sequence : undefined };
  return host.call({ ...source, question } satisfies ItemRequest) as Promise<InboxItem>;
}

function putAside(
  state: HumanState,
  question: NamedQuestion,
  host: AgentHost,
  ctx: ActorContext,
): void {
  const { itemId } = question;
  if (!state.waiting.has(itemId)) {
    if (state.waiting.size >= MAX_WAITING)
      throw refuse(
        "MESH_INBOX_FULL",
        `${MAX_WAITING} questions are already waiting for this person`,
      );
    state.waiting.add(itemId);
    const settle = (outcome: InboxItem | MeshError): void => {
      state.waiting.delete(itemId);
      state.settled.set(itemId, outcome);
      // The caller may have given up. The decision remains in the inbox log.
      evictOldest(state.settled, MAX_WAITING);
      wake(ctx);
    };
    requestDecision(question, host, ctx).then(settle, settle);
  }
  const { deadlineMs } = ctx.envelope;
  ctx.stash();
  // Unstash at the deadline, so that the message is seen to have expired.
  if (Number.isFinite(deadlineMs))
    ctx.timers.once(Math.max(0, deadlineMs - ctx.clock.nowMs()) + 1, WAKE);
}

/** Does nothing if the incarnation has ended, because its successor asks again. */
function wake(ctx: ActorContext): void {
  try {
    ctx.tell(ctx.self, WAKE, { volatile: true });
  } catch (error) {
    if ((error as MeshError).code !== "MESH_INCARNATION_ENDED") throw error;
  }
}

/** Throws an error of the inbox. A full inbox is no fault of the agent, so that error becomes a refusal. */
function throwFromInbox(error: MeshError): never {
  throw error.code === "MESH_INBOX_FULL" ? refuse(error.code, error.message) : error;
}

function answer(
  outcome: InboxItem | MeshError,
  replyTo: string | undefined,
  ctx: ActorContext,
): Result {
  if (outcome instanceof Error) throwFromInbox(outcome);
  const decision = decisionOf(outcome);
  ctx.measured(0, Math.max(0, decision.decidedMs - outcome.openedMs));
  if (replyTo !== undefined) ctx.tell(replyTo, decision);
  // A rejection is a normal answer to an ask, but must not count as READY in an operation.
  if (decision.approved || ctx.envelope.operation === undefined) return ready(decision);
  return conflict({ type: "DATA_CONTRADICTION", expected: "approved", received: decision });
}

/** The main-thread side: opens inbox items and sends webhook notifications about them. */
export function attend(
  mesh: Mesh,
  options: HumanAgentOptions,
  { log }: AdapterServiceHost,
): AdapterService {
  const { kind, withinMs, notify, remindEveryMs } = readSettings(options);
  const { inbox } = mesh;
  const ports = { clock: systemClock, random: seededRandom(systemSeed()), log };
  const notices = notify && new WebhookNotices(notify, ports);
  const tell = (event: string, item: InboxItem, number = ""): void => {
    if (item.kind === kind) notices?.send(`${item.itemId}.${event}${number}`, { event, item });
  };
  const ends = (["opened", "reminder", "overdue", "decided"] as const).map((event) =>
    inbox.on(event, (item) => tell(event, item)),
  );
  const held = new HeldQuestions();
  // An operation's turn blocks the mailbox. The item of a question that expired there is late, but is not lost.
  const openIfUnread = async (letter: DeadLetter): Promise<void> => {
    if (!held.mayBeHeld(letter) || letter.message === WAKE) return;
    const agent = letter.target;
    const context = {
      agent,
      leftMs: Number.POSITIVE_INFINITY,
      defaultId: () => `ask_${randomUUID()}`,
    };
    try {
      const { question } = readQuestion(letter.message, kind, withinMs, context);
      if (!held.wasRead(letter, question.text)) await inbox.open(question);
    } catch (error) {
      log.warn({ agent, error: (error as Error).message }, "an expired question got no inbox item");
    }
  };
  ends.push(mesh.on("deadLetter", openIfUnread));
  let lookedMs = systemClock.dateMs();
  const remind = async (periodMs: number): Promise<void> => {
    const [sinceMs, untilMs] = [lookedMs, systemClock.dateMs()];
    lookedMs = untilMs;
    try {
      for (const item of await inbox.list({ here: true })) {
        const number = Math.floor((untilMs - item.openedMs) / periodMs);
        const before = Math.floor((sinceMs - item.openedMs) / periodMs);
        if (number > Math.max(0, before)) tell("reminder", item, `-${number}`);
      }
    } catch (error) {
      log.warn({ error: (error as Error).message }, "reminders");
    }
  };
  const timer =
    notices === undefined || remindEveryMs === undefined
      ? undefined
      : setInterval(remind, LOOK_MS, remindEveryMs).unref();
  return {
    async call(request) {
      let asked = (request as ItemRequest).question;
      held.noteRead(request as ItemRequest, asked.text);
      for (;;) {
        const item = await inbox.open(asked);
        if (item.state !== "open") return item;
        try {
          return await inbox.decision(item.itemId);
        } catch (error) {
          if ((error as MeshError).code !== "MESH_NO_ITEM") throw error;
        }
        // The node that held the item is gone. Reopen it here with the remaining time.
        const { deadlineMs } = item;
        if (deadlineMs !== undefined)
          asked = { ...asked, withinMs: Math.max(1, deadlineMs - systemClock.dateMs()) };
      }
    },
    async close() {
      clearInterval(timer);
      for (const end of ends) end();
      await notices?.close();
    },
  };
}

function readSettings(options: HumanAgentOptions): HumanSettings {
  const read = new KindOptions("agent.human", options, MEMBERS);
  const notify = read.within("notify", ["url", "secret", "headers"]);
  const has = (name: string): boolean => read.raw(name) !== undefined;
  return {
    withinMs: has("withinMs") ? read.number("withinMs", 0, 1, LONGEST_MS) : undefined,
    kind: read.text("kind") ?? "ask",
    remindEveryMs: has("remindEveryMs")
      ? read.number("remindEveryMs", 0, LOOK_MS, LONGEST_MS)
      : undefined,
    notify: notify && readWebhookTarget("agent.human.notify", notify),
    capabilities: read.names("capabilities", ["human"]),
  };
}
