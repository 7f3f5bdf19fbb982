import { describeError } from "../../../base/api/actor/error-details.ts";
import type { DeviceLink } from "../../../base/api/named/devices.ts";
import type { CallFrame, ResultFrame, WireError } from "../../../base/api/protocol/frames.ts";
import { encodeFrame } from "./frame-writer.ts";
import { MAX_CALL_MS, MAX_OPEN_CALLS, MAX_RESULT_BYTES } from "./limits.ts";

/** Where results go: the agent's present connection. */
export interface ResultSink {
  readonly readsTypes: boolean;
  /** Sends a `result` frame that lacks `agent`. Returns the id of a ping whose echo confirms it, or Infinity. */
  sendResult(text: string, isUrgent: boolean): number;
}

interface Call {
  /** Undefined while it runs. */
  result: string | undefined;
  confirmedBy: number;
}

/**
 * The calls of one agent, across its connections. A result is kept until the device has echoed a later ping, so a call
 * that is sent again after a reconnect gets its result and does not run twice.
 */
export class CallTable {
  sink: ResultSink | undefined;
  readonly #calls = new Map<string, Call>();
  /** The running calls of handlers, by the id of the handler's message. */
  readonly #ofHandlers = new Map<string, Set<Call>>();
  #length = 0;

  get size(): number {
    return this.#calls.size;
  }

  call(link: DeviceLink, frame: CallFrame): void {
    const { id, error } = frame;
    if (error) {
      this.sink?.sendResult(resultText(id, { error }), false);
      return;
    }
    const known = this.#calls.get(id);
    if (known !== undefined) {
      this.#send(known);
      return;
    }
    if (this.#calls.size >= MAX_OPEN_CALLS || this.#length >= MAX_RESULT_BYTES) {
      const message = `an agent may have ${MAX_OPEN_CALLS} calls or ${MAX_RESULT_BYTES} bytes of results open; this call did not run`;
      this.sink?.sendResult(resultText(id, { error: { code: "MESH_BUSY", message } }), true);
      return;
    }
    const call: Call = { result: undefined, confirmedBy: Number.POSITIVE_INFINITY };
    this.#calls.set(id, call);
    void this.#run(link, frame, call);
  }

  async #run(link: DeviceLink, frame: CallFrame, call: Call): Promise<void> {
    const { id, kind, key, action, args = [], timeoutMs, during = "", ticket } = frame;
    const ofHandler = during ? (this.#ofHandlers.get(during) ?? new Set()) : undefined;
    if (ofHandler) this.#ofHandlers.set(during, ofHandler.add(call));
    try {
      const value = await link.call(kind, key, action, args, {
        timeoutMs: timeoutMs && Math.min(timeoutMs, MAX_CALL_MS),
        oneWay: frame.oneWay === true,
        ticket,
        isHandlerWaiting: ofHandler && (() => ofHandler.has(call)),
      });
      call.result = resultText(id, { value }, this.sink?.readsTypes);
    } catch (thrown) {
      // Without the stack, which describes the mesh's code.
      const { name, message, code } = describeError(thrown);
      call.result = resultText(id, { error: { name, message, code: code?.toString() } });
    }
    if (ofHandler?.delete(call) && ofHandler.size === 0) this.#ofHandlers.delete(during);
    this.#length += call.result.length;
    this.#send(call);
  }

  /** A message's handler has returned, so it does not wait for its calls. */
  endHandler(messageId: string): void {
    this.#ofHandlers.get(messageId)?.clear();
    this.#ofHandlers.delete(messageId);
  }

  /** The agent is on a new connection, and has sent its unanswered calls again once it echoes this ping. */
  resume(sink: ResultSink, pingId: number): void {
    this.sink = sink;
    for (const call of this.#calls.values())
      if (call.result !== undefined) call.confirmedBy = pingId;
  }

  /** Forgets the results that the echo of this ping confirms. */
  confirm(pingId: number): void {
    for (const [id, { result = "", confirmedBy }] of this.#calls) {
      if (confirmedBy > pingId) continue;
      this.#calls.delete(id);
      this.#length -= result.length;
    }
  }

  #send(call: Call): void {
    if (call.result === undefined || this.sink === undefined) return;
    const isUrgent = this.#calls.size > MAX_OPEN_CALLS / 8 || this.#length > MAX_RESULT_BYTES / 8;
    call.confirmedBy = this.sink.sendResult(call.result, isUrgent);
  }
}

function resultText(
  id: string,
  outcome: { value: unknown } | { error: WireError },
  readsTypes = false,
): string {
  return encodeFrame({ type: "result", id, ...outcome } as ResultFrame, readsTypes);
}
