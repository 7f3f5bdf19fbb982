import type { DeadLetterHost } from "../../actors/inspection/dead-letters.ts";
import type { FailedEvent } from "../../actors/inspection/event-letters.ts";
import { MAX_FAILED_CALL_BYTES, MAX_FAILED_CALLS } from "../../actors/inspection/failed-calls.ts";
import type { Incidents } from "../../actors/inspection/incidents.ts";
import { nameOfMember } from "../../actors/inspection/member-letters.ts";
import { bytesOf } from "../../actors/inspection/stored-letters.ts";
import type { ConfirmReplay } from "../../actors/sending/write-ahead.ts";
import { addressIn, coordinatorOfName, isName } from "../../actors/thread/addresses.ts";
import { HEADER_VERB, MESSAGE_VERB } from "../../actors/thread/names.ts";
import type { Priority } from "../../base/api/actor/context.ts";
import { thrownMessage } from "../../base/api/actor/error-details.ts";
import { MeshStoppedError } from "../../base/api/actor/errors.ts";
import type { Receipt } from "../../base/api/actor/receipt.ts";
import type { CutDeadLetter } from "../../base/api/mesh/cut.ts";
import type { DeadLetter } from "../../base/api/mesh/dead-letter-api.ts";
import type { MeshListeners } from "../../base/api/mesh/mesh-listeners.ts";
import type { ActorAccess } from "../../base/api/mesh/mesh-services.ts";
import { kindOfName } from "../../base/api/named/name.ts";
import { senderRefOf } from "../../base/coordination/registry/child-ref.ts";
import { isLiveRow } from "../../base/coordination/topology/tree.ts";
import { frameOfLetter, markOfLetter } from "../../storage/journal/letter-entries.ts";
import type { Dispatcher } from "../dispatch/dispatcher.ts";
import type { EventDelivery } from "./event-delivery.ts";

/** The dependencies of {@link deadLetterHost}. */
export interface DeadLetterHostParts extends Pick<ActorAccess, "tell"> {
  readonly dispatcher: Pick<Dispatcher, "thread" | "view" | "ports" | "journal" | "payloadReader">;
  readonly listeners: MeshListeners;
  readonly incidents: Incidents;
  readonly events: Pick<EventDelivery, "replay">;
  isRunning(): boolean;
  isPaused(): boolean;
}

const CALL_EVICTED =
  "the dead letters are far beyond their limit, so the oldest failed call was deleted";
const CALL_LOST =
  "the store has lost the call of a dead letter, which cannot be replayed; discard it";
const STORE_FAILED =
  "the calls of dead letters could not be moved to the store or deleted there; that is retried";

/** Connects the dead letters to main's outbox, journal, log and listeners. */
export function deadLetterHost(main: DeadLetterHostParts): DeadLetterHost {
  const { dispatcher } = main;
  const { view } = dispatcher;
  const raise = (error: string): void =>
    main.incidents.raise(dispatcher.ports.clock.nowMs(), "dead-letters", "shed", error);

  return {
    topology: view.topology,
    names: view.names,
    childNames: view.childNames,
    nowMs: () => dispatcher.ports.clock.nowMs(),
    isPaused: () => main.isPaused(),

    senderOf(row: number, sequence: number): string {
      const { topology, registry } = view;
      if (!isLiveRow(topology.tree, row)) return addressIn(view, row);
      return nameOfMember(topology, senderRefOf(topology, registry, row, sequence));
    },

    ancestorOf(row: number, stamp: number): string | undefined {
      if (stamp > 0 && stamp - 1 !== view.registry.childTag[row]) return undefined;
      const home = view.routes.homeOf(row);
      return home === row ? undefined : addressIn(view, home);
    },

    async resend(
      { target: address, message: dead, priority }: DeadLetter,
      record?: CutDeadLetter,
      childRef?: number,
      confirm?: ConfirmReplay,
    ): Promise<boolean> {
      if (record?.reason === "listener-failed") {
        const isQueued =
          main.isRunning() && (await main.events.replay(record, (dead as FailedEvent).event));
        if (isQueued) this.erase(record);
        return isQueued;
      }
      const target = isName(view, address)
        ? coordinatorOfName(view.topology, address)
        : (childRef ?? address);
      const message = forReplay(isName(view, address) ? addressedTo(address, dead) : dead);
      const writeAhead = dispatcher.journal?.writeAhead;
      if (record === undefined || writeAhead === undefined)
        return (await main.tell(target, message)) === "accepted";
      const replaced = { origin: record.origin, sequence: record.sequence, isGone: false, confirm };
      let receipt: Receipt;
      writeAhead.replacing = replaced;
      try {
        receipt = main.tell(target, message, { durable: true, priority: priority as Priority });
      } finally {
        writeAhead.replacing = undefined;
      }
      await receipt;
      return replaced.isGone;
    },

    decode(record: CutDeadLetter): unknown {
      const bytes = frameOfLetter(record);
      return dispatcher.payloadReader.decodeAt(new Int32Array(bytes.buffer), bytes, 0);
    },

    store(record: CutDeadLetter): void {
      dispatcher.journal?.dead(markOfLetter(record), frameOfLetter(record));
      dispatcher.thread.nudge();
    },

    erase(record: CutDeadLetter): void {
      dispatcher.journal?.end(record);
      dispatcher.thread.nudge();
    },

    rewrite(record: CutDeadLetter): boolean {
      // An entry that waited for room could follow the one that ends its letter.
      if (dispatcher.journal?.hasRoomForDead(bytesOf(record)) === false) return false;
      this.store(record);
      return true;
    },

    checkRunning(): void {
      if (!main.isRunning()) throw new MeshStoppedError();
    },

    flush(): Promise<void> {
      const { journal, thread } = dispatcher;
      if (journal === undefined) return Promise.resolve();
      return new Promise((resolve, reject) => {
        journal.onDisk(resolve, reject);
        thread.nudge();
      });
    },

    onLetter: (letter) => main.listeners.emit("deadLetter", letter),
    onWindow: (counts, windowMs, agents) =>
      dispatcher.ports.log.warn({ counts, windowMs, agents }, "dead letters"),

    onCallEvicted: ({ target }) => dispatcher.thread.drops.note(CALL_EVICTED, target),
    onCallLost: ({ target }) => dispatcher.thread.drops.note(CALL_LOST, target),

    onStoreError(error: unknown): void {
      if (main.isRunning())
        dispatcher.ports.log.warn({ error: thrownMessage(error, 500) }, STORE_FAILED);
    },

    onFull(): void {
      const limit = `${MAX_FAILED_CALLS} failed calls or ${MAX_FAILED_CALL_BYTES / 2 ** 20} MiB in memory`;
      raise(
        `the dead letters are full (${limit}): their agents refuse one-way calls until you replay or discard some`,
      );
    },

    onEvicted: (count) =>
      raise(
        `the ${count} oldest durable dead letters were deleted at their limit; replay or discard the others`,
      ),
  };
}

/** A task is sent to an agent's row, so it lacks the name by which a coordinator finds the agent. */
function addressedTo(name: string, message: unknown): unknown {
  const isCall = Array.isArray(message) && [name, kindOfName(name)].includes(message[0]);
  return isCall ? message.with(0, name) : [name, MESSAGE_VERB, message];
}

/** A client's call is replayed without its time, by which its agent may have refused it as late. */
function forReplay(message: unknown): unknown {
  if (!Array.isArray(message) || message[1] !== HEADER_VERB || !message[2]?.ticket?.sentMs)
    return message;
  const { sentMs: _, ...ticket } = message[2].ticket;
  return message.with(2, { ...message[2], ticket });
}
