/**
 * OpenTelemetry support through its API only. In a thread with no registered SDK nothing is loaded: the API stores
 * registrations under a global symbol, and that symbol is checked once.
 */

import type { Attributes, Context, Span, TimeInput } from "@opentelemetry/api";
import { describeError } from "../../api/actor/error-details.ts";
import { copyThrown } from "../../api/secrets/error-copy.ts";
import { systemClock } from "../clock.ts";
import { toDateMs } from "../dates.ts";
import { trackImport } from "../lazy-imports.ts";

export type { Attributes, Context, Span } from "@opentelemetry/api";

/** The symbol under which every 1.x version of the API stores an SDK's registrations. */
const REGISTERED = Symbol.for("opentelemetry.js.api.1");
const NAME = "mesh-30k";

/** Size of a serialized context: 16 bytes of trace id, 8 of span id and 1 of flags, as in W3C's traceparent. */
export const CONTEXT_BYTES = 25;
const TRACE_ID_BYTES = 16;
const SPAN_ID_END = 24;
/** Version, trace id, span id and flags. Neither id may be zero, and later versions may add fields. */
const TRACEPARENT =
  /^(?!ff)[\da-f]{2}-(?!0{32})([\da-f]{32})-(?!0{16})([\da-f]{16})-([\da-f]{2})(?:$|-)/;

/** A span's role; see OpenTelemetry's SpanKind. */
export type SpanRole = "internal" | "server" | "client" | "producer" | "consumer";

/** The options for starting a span. */
export interface SpanStart {
  readonly name: string;
  readonly role?: SpanRole;
  readonly attributes?: Attributes;
  /** Ms of the mesh clock; now when absent. */
  readonly startMs?: number;
}

type Api = typeof import("@opentelemetry/api");

/** Like the SDK's registration, it belongs to the thread and not to a mesh. */
let opened: Telemetry | undefined;

/** This thread's telemetry; undefined when no SDK is registered in it. */
export async function openTelemetry(): Promise<Telemetry | undefined> {
  const registered = (globalThis as { [REGISTERED]?: { readonly trace?: unknown } })[REGISTERED];
  opened =
    registered?.trace === undefined
      ? undefined
      : new Telemetry(await trackImport(import("@opentelemetry/api")));
  return opened;
}

/** What {@link openTelemetry} last returned in this thread. */
export function threadTelemetry(): Telemetry | undefined {
  return opened;
}

/** Spans and contexts of this thread. Times are ms of the mesh clock. */
export class Telemetry {
  readonly #api: Api;

  constructor(api: Api) {
    this.#api = api;
  }

  /** The active context; undefined when it has no recording span. */
  active(): Context | undefined {
    const context = this.#api.context.active();
    return this.#api.trace.getSpan(context)?.isRecording() === true ? context : undefined;
  }

  /** The active context, serialized. Also works for a sampled span that is recorded elsewhere. */
  activeBytes(): Uint8Array | undefined {
    const { trace, context, TraceFlags } = this.#api;
    const span = trace.getSpan(context.active())?.spanContext();
    if (span === undefined || (span.traceFlags & TraceFlags.SAMPLED) === 0) return undefined;
    if (!trace.isSpanContextValid(span)) return undefined;
    const bytes = new Uint8Array(CONTEXT_BYTES);
    bytes.set(Buffer.from(span.traceId, "hex"));
    bytes.set(Buffer.from(span.spanId, "hex"), TRACE_ID_BYTES);
    bytes[SPAN_ID_END] = span.traceFlags;
    return bytes;
  }

  /** Deserializes a context. */
  contextOf(bytes: Uint8Array): Context {
    const { trace, ROOT_CONTEXT } = this.#api;
    const hex = Buffer.from(bytes).toString("hex");
    return trace.setSpanContext(ROOT_CONTEXT, {
      traceId: hex.slice(0, TRACE_ID_BYTES * 2),
      spanId: hex.slice(TRACE_ID_BYTES * 2, SPAN_ID_END * 2),
      traceFlags: bytes[SPAN_ID_END],
      isRemote: true,
    });
  }

  /** Whether there is an active span, recording or not. */
  hasSpan(): boolean {
    return this.#api.trace.getActiveSpan() !== undefined;
  }

  /** The context in a W3C `traceparent` header; undefined if that is missing or invalid. */
  contextOfTraceparent(header: unknown): Context | undefined {
    const [, traceId, spanId, flags] = TRACEPARENT.exec(String(header)) ?? [];
    return flags === undefined
      ? undefined
      : this.contextOf(Buffer.from(traceId + spanId + flags, "hex"));
  }

  /** Begins a span in a context, by default the active one. */
  begin({ name, role = "internal", attributes, startMs }: SpanStart, parent?: Context): Span {
    const { trace, context, SpanKind } = this.#api;
    const options = {
      kind: SpanKind[role.toUpperCase() as Uppercase<SpanRole>],
      ...(attributes !== undefined && { attributes }),
      ...(startMs !== undefined && { startTime: timeOf(startMs) }),
    };
    return trace.getTracer(NAME).startSpan(name, options, parent ?? context.active());
  }

  /** Runs `task` in a new span that ends when it settles; `annotate` records the result on the span. */
  async run<T>(
    start: SpanStart,
    task: () => Promise<T>,
    annotate?: (span: Span, result: T) => void,
  ): Promise<T> {
    const span = this.begin(start);
    try {
      const result = await this.within(this.contextWith(span), task);
      annotate?.(span, result);
      return result;
    } catch (error) {
      this.fail(span, error);
      throw error;
    } finally {
      span.end();
    }
  }

  /** Adds attributes to the active span. */
  annotate(attributes: Attributes): void {
    this.#api.trace.getActiveSpan()?.setAttributes(attributes);
  }

  /** The context in which a span is the active one. */
  contextWith(span: Span, parent?: Context): Context {
    return this.#api.trace.setSpan(parent ?? this.#api.context.active(), span);
  }

  /** Calls `task` in a context, which is kept across its awaits. */
  within<T>(context: Context, task: () => T): T {
    return this.#api.context.with(context, task);
  }

  /** Calls `task` in the root context, so that background work joins no trace. */
  outside<T>(task: () => T): T {
    return this.#api.context.with(this.#api.ROOT_CONTEXT, task);
  }

  /** Binds `task` to the active context. */
  bound<T>(task: () => T): () => T {
    return this.#api.context.bind(this.#api.context.active(), task);
  }

  /** Records an error on a span and marks the span as failed. */
  fail(span: Span, error: unknown): void {
    const { code, name, message, stack } = describeError(copyThrown(error));
    span.recordException({ name, message, ...(stack !== undefined && { stack }) });
    span.setAttribute("error.type", String(code || name || "_OTHER"));
    this.failed(span, message);
  }

  /** Marks a span as failed, with a message. */
  failed(span: Span, message: string): void {
    span.setStatus({ code: this.#api.SpanStatusCode.ERROR, message });
  }

  /** Ends a span, optionally at a past time. */
  end(span: Span, endMs?: number): void {
    span.end(endMs === undefined ? undefined : timeOf(endMs));
  }

  /** Adds an event to a span, unless `atMs` is undefined. */
  event(span: Span, name: string, atMs: number | undefined): void {
    if (atMs !== undefined) span.addEvent(name, timeOf(atMs));
  }
}

/** Seconds and nanoseconds: a plain number would be taken for a reading of `performance.now` when it is small. */
function timeOf(meshMs: number): TimeInput {
  const ms = toDateMs(systemClock, meshMs);
  const seconds = Math.floor(ms / 1_000);
  return [seconds, Math.round((ms - seconds * 1_000) * 1e6)];
}
