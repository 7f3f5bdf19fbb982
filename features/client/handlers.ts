/** Chooses the user's functions for a message. */

import { MeshError } from "../../base/api/actor/errors.ts";
import { isConflict } from "../../base/api/actor/result.ts";
import type { MessageFrame } from "../../base/api/protocol/frames.ts";
import type { AgentOptions, DeviceContext } from "./api.ts";

type Step = (ctx: DeviceContext) => unknown;

/** What to run when a message arrives, and what to run at T. */
export interface Steps {
  readonly prepare?: Step;
  readonly act?: Step;
  /** The result of `prepare` is only for `act`, so it need not be JSON. */
  readonly isLocal?: boolean;
}

/** The steps of a message. If the agent has no handler for it, the first step throws MESH_UNKNOWN_ACTION. */
export function stepsOf(agent: AgentOptions, frame: MessageFrame): Steps {
  const message =
    frame.action === undefined ? frame.payload : [frame.action, ...(frame.args ?? [])];
  const [name, ...args] = (Array.isArray(message) ? message : [message]) as [unknown, ...never[]];
  const { actions = {} } = agent;
  if (typeof name === "string" && Object.hasOwn(actions, name)) {
    const action = actions[name];
    if (typeof action === "function") {
      const run: Step = (ctx) => action(ctx, ...args);
      return frame.act ? { act: run } : { prepare: run };
    }
    const prepare: Step = (ctx) => action.prepare(ctx, ...args);
    if (frame.act)
      return { prepare, act: (ctx) => action.act(ctx, ctx.prepared as never), isLocal: true };
    return {
      async prepare(ctx) {
        const prepared = await prepare(ctx);
        if (isConflict(prepared)) return prepared;
        ctx.signal.throwIfAborted();
        return action.act(ctx, prepared as never);
      },
    };
  }
  const receive: Step = (ctx) => agent.receive?.(message, ctx);
  const act: Step = (ctx) => agent.act?.(message, ctx);
  if (agent.receive || agent.act)
    return frame.act ? { prepare: receive, act } : { prepare: agent.receive ? receive : act };
  // A cascade without a message, such as `cascade sync`, asks only for the report.
  if (frame.act && (message ?? undefined) === undefined) return {};
  return {
    prepare() {
      const known = Object.keys(actions).join(", ") || "none";
      const text = `action: expected one of ${agent.kind} (${known}), got ${JSON.stringify(name)}`;
      throw new MeshError("MESH_UNKNOWN_ACTION", text);
    },
  };
}
