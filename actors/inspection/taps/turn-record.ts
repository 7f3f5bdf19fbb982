/** Collects what one turn of a tapped agent does. */
import { thrownMessage } from "../../../base/api/actor/error-details.ts";
import { isRefusal } from "../../../base/api/actor/refusal.ts";
import type { Answer } from "../../../base/api/actor/result.ts";
import type { TappedSend, TappedTurn, TurnEnd } from "../../../base/api/services/tap-api.ts";
import { toDateMs } from "../../../base/platform/dates.ts";
import { FrameFlag, FrameKind, frameFlags, frameKind } from "../../../mailbox/frame.ts";
import type { AgentCell } from "../../cell/cell.ts";
import { addressIn } from "../../thread/addresses.ts";
import { isOutside } from "../../thread/message-id.ts";
import { isBuiltInCall, printedLine, shownMessage } from "../printed.ts";
import { StatePicture } from "./state-picture.ts";

/** Maximum sends, and maximum changes, that a turn lists. */
const MAX_LISTED = 20;
/** Maximum characters of a turn's message and of its answer (`MAX_TEXT`), and of each message that it sends (`MAX_SENT_TEXT`). */
const MAX_TEXT = 1024;
const MAX_SENT_TEXT = 200;

/** One open turn. */
export class TurnRecord {
  /** Undefined for a turn that was cut off, and whose message waits again. */
  end: TurnEnd | undefined = undefined;
  readonly head: Pick<TappedTurn, "timeMs" | "kind" | "from" | "message">;
  readonly #cell: AgentCell;
  readonly #before: StatePicture;
  readonly #hidesAnswer: boolean;
  readonly #startMs: number;
  readonly #sent: TappedSend[] = [];
  #sends = 0;
  /** The places in `#sent` of the events, and of the tells that have not left. */
  readonly #events: number[] = [];
  #staged: number[] = [];
  #isUndone = false;
  #undone: StatePicture | undefined = undefined;

  /** Call before the handler, which may change `message`. */
  constructor(cell: AgentCell, message: unknown) {
    const { clock } = cell.host.thread.ports;
    this.#cell = cell;
    this.#before = new StatePicture(cell.state);
    this.#hidesAnswer = cell.isNamed && isBuiltInCall(message);
    const text = printedLine(shownMessage(message, cell.isNamed), MAX_TEXT);
    this.head = { timeMs: toDateMs(clock, clock.nowMs()), ...originOf(cell), message: text };
    this.#startMs = clock.nowMs();
  }

  /** About the work that its two pictures of the state cost, in values. */
  get cost(): number {
    return 2 * this.#before.size;
  }

  /** Call before a send: the earlier tells may have left meanwhile. */
  beforeSend(): void {
    if (!this.#cell.hasStagedTells) this.#staged = [];
  }

  /** Call after a send. `message` must hide what an operator may not see. */
  addSend({ kind, to, isDropped }: Omit<TappedSend, "message">, message: unknown): void {
    if (++this.#sends > MAX_LISTED) return;
    const waiting = kind === "emit" ? this.#events : this.#staged;
    waiting.push(this.#sent.length);
    this.#sent.push({
      kind,
      ...(to !== undefined && { to: to.slice(0, MAX_SENT_TEXT) }),
      message: printedLine(message, MAX_SENT_TEXT),
      ...(isDropped && { isDropped }),
    });
  }

  /** Call before the turn's events and remaining tells are dropped. */
  noteDrop(): void {
    this.beforeSend();
    for (const at of [...this.#events, ...this.#staged])
      this.#sent[at] = { ...this.#sent[at], isDropped: true };
    const { isNamed, behavior, state } = this.#cell;
    this.#isUndone = isNamed || behavior.snapshot !== undefined;
    // A named agent rolls back before its turn ends.
    if (isNamed) this.#undone ??= new StatePicture(state);
  }

  /** How a turn ends that gives its sender this answer. */
  endOf(answer: Answer | Error | undefined): TurnEnd {
    if (answer instanceof Error) return endOfError(answer);
    if (answer?.state === 0) return { outcome: "failed", text: "no answer in time" };
    if (answer?.state === -1)
      return { outcome: "conflict", text: printedLine(answer.conflict, MAX_TEXT) };
    if (answer?.value === undefined || this.#hidesAnswer) return { outcome: "ready" };
    return { outcome: "ready", text: printedLine(answer.value, MAX_TEXT) };
  }

  /** Call when the turn has ended. */
  finish(): TappedTurn {
    const durationMs = this.#cell.host.thread.ports.clock.nowMs() - this.#startMs;
    const after = this.#undone ?? new StatePicture(this.#cell.state);
    const { changes, total, uncompared } = after.since(this.#before, MAX_LISTED);
    return {
      type: "turn",
      ...this.head,
      durationMs,
      end: this.end ?? { outcome: "put-back" },
      sent: this.#sent,
      changes,
      ...(this.#sends > MAX_LISTED && { moreSent: this.#sends - MAX_LISTED }),
      ...(total > MAX_LISTED && { moreChanges: total - MAX_LISTED }),
      ...(uncompared.length > 0 && { uncompared }),
      ...(this.#isUndone && { isUndone: true }),
    };
  }
}

/** How a turn ends that has thrown `error`. It has no stack, which needs a higher role than states do. */
export function endOfError(error: unknown): TurnEnd {
  const text = thrownMessage(error, MAX_TEXT);
  if (!isRefusal(error)) return { outcome: "failed", text };
  return { outcome: "refused", text: text === error.code ? text : `${error.code}: ${text}` };
}

function originOf(cell: AgentCell): Pick<TappedTurn, "kind" | "from"> {
  const { view } = cell.host.thread;
  const type = view.custody.typeOf(cell.slot);
  const { operation } = cell.host.envelopeOf(cell);
  if (operation !== undefined)
    return { kind: operation.acting ? "act" : "operation", from: operation.id };
  const source = view.custody.sourceOf(cell.slot);
  const from = isOutside(view.topology, source) ? "outside" : addressIn(view, source);
  if (frameKind(type) === FrameKind.SIGNAL) return { kind: "signal", from };
  if (frameKind(type) === FrameKind.ASK) return { kind: "ask", from };
  return { kind: (frameFlags(type) & FrameFlag.TIMER) === 0 ? "tell" : "timer", from };
}
