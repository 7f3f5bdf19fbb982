// The observed kinds with an OpenTelemetry SDK in each thread that imports them.
import { context, trace } from "@opentelemetry/api";
import { AsyncLocalStorageContextManager } from "@opentelemetry/context-async-hooks";
import {
  InMemorySpanExporter,
  SimpleSpanProcessor,
  TracerProvider,
} from "@opentelemetry/sdk-trace";
import { defineKind } from "../../dist/index.js";

export { clerk, order } from "./observed-kinds.mjs";

const exporter = new InMemorySpanExporter();
context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable());
trace.setGlobalTracerProvider(
  new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter })] }),
);

/** The spans that have ended in this thread since the last call. */
export function takeSpans() {
  const spans = exporter.getFinishedSpans().map((span) => ({
    ...span.attributes,
    name: span.name,
    id: span.spanContext().spanId,
    parent: span.parentSpanContext?.spanId ?? null,
    error: span.status.message ?? null,
  }));
  exporter.reset();
  return spans;
}

export const probe = defineKind({ state: () => ({}), actions: { takeSpans } });

export const assistant = defineKind({
  state: () => ({}),
  actions: {
    async answer(ctx) {
      const tools = {
        greet: () => ctx.get("clerk", "tool").greet(),
        fail: () => Promise.reject(new Error("broken")),
      };
      await ctx.llm.complete({ prompt: "hi", tools });
    },
  },
});
