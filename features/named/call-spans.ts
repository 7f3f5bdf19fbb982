/** OpenTelemetry spans of calls, steps and tools. A key is only an attribute, so that spans have few distinct names. */
import { agentAttributes } from "../../actors/sending/spans.ts";
import type { Answer } from "../../base/api/actor/result.ts";
import { type Call, resultOf } from "../../base/api/named/call.ts";
import { kindOfName } from "../../base/api/named/name.ts";
import type { RunningStep } from "../../base/api/named/steps.ts";
import {
  type Attributes,
  type Span,
  type Telemetry,
  threadTelemetry,
} from "../../base/platform/logging/telemetry.ts";
import { withoutHeader } from "./calls/call-header.ts";
import { Verb } from "./calls/protocol.ts";

/** Names the span of an agent's turn after its action. */
export function nameTurn(span: Span, name: string, action: string): void {
  span.updateName(`${kindOfName(name)}.${action}`).setAttributes(attributesOf(name, action));
}

/**
 * Makes a call from outside the mesh in a child span, if a span is active. The span is marked failed if the answer is
 * an error.
 */
export function inCallSpan(
  telemetry: Telemetry,
  message: Call,
  ask: () => Promise<Answer>,
): Promise<Answer> {
  const call = withoutHeader(message);
  const [name, verb] = call;
  const action = verb === Verb.OPEN ? call[4] : verb;
  if (telemetry.active() === undefined || typeof action !== "string") return ask();
  const start = {
    name: `call ${kindOfName(name)}.${action}`,
    attributes: attributesOf(name, action),
  };
  return telemetry.run(start, ask, (span, answer) => {
    try {
      resultOf(answer, [name, action]);
    } catch (error) {
      telemetry.fail(span, error);
    }
  });
}

/**
 * Serves a client's call in a span, if this thread has an SDK. Over HTTP, `headers` are the request's: the span is a
 * child of the server's own span if there is one, and else of the `traceparent`. Over a WebSocket it begins a trace.
 */
export function inClientSpan<T>(
  {
    kind,
    key,
    action,
  }: { readonly kind: string; readonly key?: string | undefined; readonly action: string },
  serve: () => Promise<T>,
  headers?: Readonly<Record<string, unknown>>,
): Promise<T> {
  const telemetry = threadTelemetry();
  if (telemetry === undefined) return serve();
  const attributes =
    key === undefined
      ? { "mesh.kind": kind, "mesh.action": action }
      : attributesOf(`${kind}:${key}`, action);
  const run = (): Promise<T> =>
    telemetry.run({ name: "mesh client", role: "server", attributes }, serve);
  if (headers !== undefined && telemetry.hasSpan()) return run();
  const parent = telemetry.contextOfTraceparent(headers?.traceparent);
  return parent === undefined ? telemetry.outside(run) : telemetry.within(parent, run);
}

/** Runs one attempt of a step in a span, if there is an active one. */
export function inStepSpan<T>(agent: string, step: RunningStep, run: () => Promise<T>): Promise<T> {
  const telemetry = threadTelemetry();
  if (telemetry?.active() === undefined) return run();
  const attributes = {
    ...attributesOf(agent, step.action),
    "mesh.step": step.name,
    "mesh.attempt": step.attempt,
  };
  return telemetry.run({ name: `step ${step.name}`, attributes }, run);
}

/**
 * Runs a model's tool call in a span, if this thread has an SDK. Arguments and results are left out. `name` is undefined
 * for a tool that the model has invented.
 */
export function inToolSpan<T>(
  name: string | undefined,
  id: string,
  run: () => Promise<T>,
): Promise<T> {
  const telemetry = threadTelemetry();
  if (telemetry === undefined) return run();
  const attributes = {
    "gen_ai.operation.name": "execute_tool",
    "gen_ai.tool.type": "function",
    "gen_ai.tool.call.id": id,
    ...(name && { "gen_ai.tool.name": name }),
  };
  return telemetry.run({ name: name ? `execute_tool ${name}` : "execute_tool", attributes }, run);
}

function attributesOf(name: string, action: string): Attributes {
  return { ...agentAttributes(name), "mesh.action": action };
}
