/** Finds out when a rollback or a reload has lost what a continuation of `later` changed in the state. */
import { isDeepStrictEqual } from "node:util";
import { MeshError } from "../../base/api/actor/errors.ts";
import { attempt } from "../../base/coordination/primitives/values.ts";
import type { ThreadContext } from "../thread/context.ts";
import type { AgentCell } from "./cell.ts";
import type { OpenLater } from "./open-laters.ts";

/** Call before a rollback drops changes that may be those of the cell's open promises. */
export function noteChangesLost(cell: AgentCell): void {
  for (const later of latersWithCode(cell)) later.mayHaveLostChange = true;
}

/** Call before the state is replaced. The continuations still have the old one, and what they change in it is lost. */
export function watchOldState({ codec }: ThreadContext, cell: AgentCell): void {
  const hasChanged = watchState(codec, cell);
  for (const later of latersWithCode(cell)) later.hasChangedOldState ??= hasChanged;
}

/**
 * Call it when a turn first suspends. Until the state changes again, its unsaved changes are known to be that turn's, and no
 * continuation's.
 */
export function watchSuspendedState({ codec }: ThreadContext, cell: AgentCell): void {
  const laters = cell.extras?.laters;
  if (laters !== undefined && cell.behavior.snapshot !== undefined)
    laters.hasChangedSinceSuspension = watchState(codec, cell);
}

/** A test for whether the cell's present state object has changed since this call. */
function watchState(codec: ThreadContext["codec"], { behavior, state }: AgentCell): () => boolean {
  const encode = (): Uint8Array | undefined =>
    attempt(() => codec.encodeBytes(behavior.snapshot?.(state), "snapshot"));
  const before = encode();
  return () => before === undefined || !isDeepStrictEqual(encode(), before);
}

/** The open promises that run code of the agent. No other can change its state. */
function latersWithCode({ extras }: AgentCell): OpenLater[] {
  return [...(extras?.laters?.all ?? [])].filter(({ isRelay }) => !isRelay);
}

/** What the asker of a `later` gets whose change may be lost. */
export function lostChangeError({ label }: AgentCell): MeshError {
  const text =
    `a rollback or a reload has replaced the state of ${label} while a promise of later() was open, ` +
    "so what that promise changed in it may be lost";
  return new MeshError("MESH_STATE_REPLACED", text);
}
