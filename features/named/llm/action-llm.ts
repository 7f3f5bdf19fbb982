import { InvalidOptionError, MeshError } from "../../../base/api/actor/errors.ts";
import type { KindContext } from "../../../base/api/named/kind-context.ts";
import type {
  Llm,
  LlmEvent,
  LlmRequest,
  LlmResult,
  LlmStream,
} from "../../../base/api/named/llm.ts";
import { linked } from "../linked-signal.ts";
import { type RunParts, runOf } from "../runs/run.ts";
import type { Transaction } from "../transaction.ts";
import type { ThreadModel } from "./thread-model.ts";
import { runToolLoop } from "./tool-loop.ts";

type Request = LlmRequest<unknown, unknown>;
type Run = AsyncGenerator<LlmEvent, LlmResult<unknown>, void>;

/** The `ctx.llm` of one action. Throws MESH_NO_LLM if the mesh has no model. */
export function actionLlm(
  ctx: KindContext,
  transaction: Transaction,
  parts: RunParts & { readonly model: ThreadModel | undefined },
): Llm {
  const { model } = parts;
  if (model === undefined) {
    const text =
      "ctx.llm: the mesh has no model; give createMesh `llm: { url, model }`, start `--llm-url` and " +
      "`--llm-model`, or testMesh `llm: { script }`";
    throw new MeshError("MESH_NO_LLM", text);
  }
  const { client, sleep } = model;

  async function* run(given: unknown, isStreamed: boolean): Run {
    const request = (typeof given === "string" ? { prompt: given } : given) as Request;
    if (typeof request !== "object" || request === null)
      throw new InvalidOptionError("request", request, "a prompt, or an object with `prompt`");
    // A stream action (it has `transaction.signal`) is never replayed, so its model requests need no history.
    const steps = transaction.signal === undefined ? runOf(parts, transaction) : undefined;
    // After an interruption `ctx.signal` stays aborted. Ignore it then, so that a run can use the model to compensate.
    const outer = steps?.isRun && ctx.signal.aborted ? undefined : ctx.signal;
    const { signal, cancel } = linked([outer, transaction.ended, request.signal]);
    const call = {
      signal,
      agent: transaction.activation.row,
      random: transaction.cell.random,
      priority: ctx.envelope.priority,
      waitsFor(what: string, isQueued: boolean): void {
        if (!transaction.isOver) transaction.cell.waitsFor(what, { isQueued });
      },
      ...(sleep && { sleep }),
    };
    transaction.waits.open++;
    try {
      return yield* runToolLoop({ ctx, client, call, run: steps, isStreamed }, request);
    } finally {
      transaction.endWait();
      cancel();
    }
  }

  return {
    complete(request) {
      const result = lastOf(run(request, false));
      // A request that the action has not awaited is cancelled at its end, which must not be an unhandled rejection.
      result.catch(() => {});
      return result as never;
    },
    stream: (request) => withResult(run(request, true)) as never,
  };
}

async function lastOf(run: Run): Promise<LlmResult<unknown>> {
  for (;;) {
    const { done, value } = await run.next();
    if (done) return value;
  }
}

function withResult(run: Run): LlmStream<unknown> {
  let result: LlmResult<unknown> | undefined;
  async function* events(): Run {
    result = yield* run;
    return result;
  }
  const get = (): LlmResult<unknown> => {
    if (result !== undefined) return result;
    throw new MeshError("MESH_LLM_UNFINISHED", "result: read the stream to its end first");
  };
  return Object.defineProperty(events(), "result", { get }) as LlmStream<unknown>;
}
