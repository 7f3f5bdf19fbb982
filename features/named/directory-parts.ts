import type { NameTable } from "../../actors/thread/name-table.ts";
import type { Activation, ActivationParts } from "./activation.ts";
import type { CallTiers } from "./admission/call-tiers.ts";
import type { RootQueue } from "./admission/root-queue.ts";
import type { SectorRows } from "./admission/sector-rows.ts";
import type { Catalog } from "./catalog.ts";
import type { Profiles } from "./loading/profiles.ts";
import type { NamedThread } from "./thread.ts";

/** The dependencies of `Directory` and its parts. */
export interface DirectoryParts extends ActivationParts {
  readonly thread: NamedThread;
  readonly catalog: Catalog;
  readonly table: NameTable;
  readonly profiles: Profiles;
  readonly roots: RootQueue;
  readonly tiers: CallTiers;
  /**
   * Tries to handle a call without queueing it behind the agent's current turn. Returns true if the call needs no turn.
   */
  readonly offer: (slot: number, activation: Activation) => boolean;
  /**
   * Whether a call that closes a cycle of waiting agents is no deadlock: it will be answered anyway, or another call in
   * the cycle times out.
   */
  readonly mayCloseCycle: (slot: number, activation: Activation) => boolean;
  /** Called when a call in the foreground reaches an agent that is not loaded. */
  readonly onAwaitedLoad: (row: number) => void;
  /** Called when an activation has lost its row, or is replaced. */
  readonly onEnd: (activation: Activation) => void;
  /** Called when an agent has got a row, and with the sector's rows when a call has to wait for one. */
  readonly onDemand: (rows?: SectorRows) => void;
}
