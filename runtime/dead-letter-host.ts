import type { DeadLetterHost } from "../actors/inspection/dead-letters.ts";
import { MAX_STORED_BYTES, MAX_STORED_LETTERS } from "../actors/inspection/stored-letters.ts";
import { coordinatorOfName, isName } from "../actors/thread/addresses.ts";
import type { NameTable } from "../actors/thread/name-table.ts";
import { HEADER_VERB } from "../actors/thread/names.ts";
import type { Priority } from "../api/actor/context.ts";
import type { Receipt } from "../api/actor/receipt.ts";
import type { CutDeadLetter } from "../api/mesh/cut.ts";
import type { DeadLetter } from "../api/mesh/mesh-api.ts";
import type { Topology } from "../coordination/topology/topology.ts";
import { frameOfLetter, markOfLetter } from "../storage/journal/letter-entries.ts";
import type { MainServices } from "./main-services.ts";

/** Connects the dead letters to main's outbox, journal, log and listeners. */
export class MainDeadLetterHost implements DeadLetterHost {
  readonly topology: Topology;
  readonly names: NameTable | undefined;
  readonly #main: MainServices;

  constructor(main: MainServices) {
    this.#main = main;
    this.topology = main.dispatcher.view.topology;
    this.names = main.dispatcher.view.names;
  }

  nowMs(): number {
    return this.#main.dispatcher.ports.clock.nowMs();
  }

  async resend(
    { target: address, message: dead, priority }: DeadLetter,
    record?: CutDeadLetter,
    childRef?: number,
  ): Promise<boolean> {
    const target = isName(this, address)
      ? coordinatorOfName(this.topology, address)
      : (childRef ?? address);
    const message = forReplay(dead);
    const writeAhead = this.#main.dispatcher.journal?.writeAhead;
    if (record === undefined || writeAhead === undefined)
      return (await this.#main.tell(target, message)) === "accepted";
    const replaced = { origin: record.origin, sequence: record.sequence, isGone: false };
    let receipt: Receipt;
    writeAhead.replacing = replaced;
    try {
      receipt = this.#main.tell(target, message, { durable: true, priority: priority as Priority });
    } finally {
      writeAhead.replacing = undefined;
    }
    await receipt;
    return replaced.isGone;
  }

  decode(record: CutDeadLetter): unknown {
    const bytes = frameOfLetter(record);
    return this.#main.dispatcher.payloadReader.decodeAt(new Int32Array(bytes.buffer), bytes, 0);
  }

  store(record: CutDeadLetter): void {
    const { dispatcher } = this.#main;
    dispatcher.journal?.dead(markOfLetter(record), frameOfLetter(record));
    dispatcher.thread.nudge();
  }

  erase(record: CutDeadLetter): void {
    const { dispatcher } = this.#main;
    dispatcher.journal?.end(record);
    dispatcher.thread.nudge();
  }

  onLetter(letter: DeadLetter): void {
    this.#main.listeners.emit("deadLetter", letter);
  }

  onWindow(counts: object, windowMs: number): void {
    this.#main.dispatcher.ports.log.warn({ counts, windowMs }, "dead letters");
  }

  onEvicted(count: number): void {
    const limit = `${MAX_STORED_LETTERS} letters or ${MAX_STORED_BYTES / 2 ** 20} MiB`;
    const error = `the ${count} oldest durable dead letters were deleted: at most ${limit} are stored`;
    const atMs = this.nowMs();
    this.#main.incidents.add({
      atMs,
      subject: "dead-letters",
      error,
      decision: "shed",
      delayMs: 0,
    });
  }
}

/** A client's call is replayed without its time, by which its agent may have refused it as late. */
function forReplay(message: unknown): unknown {
  if (!Array.isArray(message) || message[1] !== HEADER_VERB || !message[2]?.ticket?.sentMs)
    return message;
  const { sentMs: _, ...ticket } = message[2].ticket;
  return message.with(2, { ...message[2], ticket });
}
