import { GateState } from "../../../../actors/thread/wave-gate.ts";
import { OperationFlag } from "../../../../mailbox/operation-frame.ts";
import type {
  Gather,
  GatherPlan,
  SectorShare,
} from "../../../../operations/orchestrator/gather.ts";
import type { GatherAbout } from "../../../../operations/orchestrator/gather-ports.ts";
import type { FaultEvidence } from "./part-faults.ts";

/** The node key that stands for this node, used when it resumes an operation in which it has parts itself. */
export const HERE = "";

/** A local operation with parts on other nodes. */
export interface Sent {
  readonly gather: Gather;
  readonly about: GatherAbout | undefined;
  /** The operation's message, encoded when it is first sent to another node. */
  payload: Uint8Array | undefined;
  /** By sector: the node that runs that sector's part of the operation. */
  readonly nodeOf: Map<number, string>;
  /** Parts to send together at the end of the cycle. */
  readonly waiting: Map<string, SectorShare[]>;
  /** Nodes that have received a record of the operation, and could resume it if this node were lost. */
  readonly keepers: Set<string>;
  /** The keepers that have been lost since. */
  readonly lostKeepers: Set<string>;
  /** See {@link FaultEvidence.departures}. */
  readonly departures: Map<number, { readonly node: string; readonly atMs: number }>;
  /** The number of local reports that wait for the shared store. */
  deferred: number;
  /** The last state of the operation's confirmation gate that was sent to the other nodes. */
  reportedGate: number;
  /** The operation's previous owner, until the takeover is announced. */
  adopted: AdoptedOperation | undefined;
  /** Whether it was taken over from a lost node, so that this node may have a record of it too. */
  isAdopted: boolean;
  /** This node was declared dead, so another may have resumed the operation. */
  isSuperseded: boolean;
}

/** A lost node's operation that this node resumes. */
export interface AdoptedOperation {
  /** The originating node, and its number for the operation. */
  readonly from: string;
  readonly operation: number;
  /** The hosts of the parts still running. */
  readonly hosts: ReadonlyMap<number, string>;
  /** Other nodes that have a record of the operation. */
  readonly keepers: readonly string[];
  /** Enough sectors had confirmed the operation for it to be delivered to the agents. */
  readonly isOpen: boolean;
}

/** The state of an operation of which nothing has been sent yet. */
export function sentOf(gather: Gather, about: GatherAbout | undefined): Sent {
  return {
    gather,
    about,
    payload: undefined,
    nodeOf: new Map(),
    waiting: new Map(),
    keepers: new Set(),
    lostKeepers: new Set(),
    departures: new Map(),
    deferred: 0,
    reportedGate: GateState.WAITING,
    adopted: undefined,
    isAdopted: false,
    isSuperseded: false,
  };
}

/** Whether the operation's outcomes are stored in the journal. */
export function isJournaled({ flags }: GatherPlan): boolean {
  return (flags & OperationFlag.JOURNALED) !== 0;
}
