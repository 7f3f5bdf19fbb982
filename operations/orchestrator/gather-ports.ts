import type { CutGather } from "../../base/api/mesh/cut.ts";
import type { FrameMemory } from "../../mailbox/ring.ts";
import type { Gather, GatherEnd, SectorShare } from "./gather.ts";

/** Receives the progress of one operation. */
export interface GatherListener {
  /** What another process needs, besides the plan, to resume the operation. Without it, it is not resumed. */
  readonly about?: GatherAbout;
  /** A sector has reported. */
  onReport?(gather: Gather): void;
  onEnd(gather: Gather, end: GatherEnd): void;
  /** Raw report frames and (`onValue`) agents' answers, for listeners that forward them. */
  onFrame?(sector: number, ring: FrameMemory, word: number): void;
  onValue?(agent: number, trinary: number, value: unknown): void;
}

/** Relays operations to sectors on other nodes. */
export interface GatherRelay {
  /** An operation begins; `about` is undefined if no other node should take it over. */
  began(gather: Gather, about: GatherAbout | undefined): void;
  /** Sends a sector its part; false if the sector's host is unknown. */
  send(gather: Gather, share: SectorShare): boolean;
  /** Completes the progress of a local sector's part; false if the sector cannot take it yet. */
  admit(gather: Gather, share: SectorShare): boolean;
  /** The operation's T has moved. */
  timesMoved(gather: Gather): void;
  /** The operation is cancelled, and its sectors are to report the agents for which that came too late. */
  withdrawn(gather: Gather): void;
  /** True if it keeps a local sector's report, and passes it to `countReport` once no takeover can undo its acts. */
  deferReport(gather: Gather, sector: number, ring: FrameMemory, word: number): boolean;
  /** Whether no takeover can undo the acts that this node has run so far. */
  isCommitted(gather: Gather): boolean;
  /** How much later than on one node the operation's reports may arrive, ms. */
  reportDelayMs(gather: Gather): number;
  /** The longest measured round trip to another node, ms. */
  readonly roundTripMs: number;
  /** Whether this node was declared dead after the operation began, so that another node may have resumed it. */
  isSuperseded(gather: Gather): boolean;
  /** Whether another node may be taking over from this one right now. */
  readonly lacksLease: boolean;
  ended(gather: Gather, end: GatherEnd): void;
  /** Undefined unless another node may still resume the ended operation whose first attempt has this number. */
  unconfirmedEndOf(root: number): UnconfirmedEnd | undefined;
}

/** The end of a journaled operation, while other nodes may not know of it. */
export interface UnconfirmedEnd {
  readonly messageId: string;
  /** Resolves when no node can send the operation to an agent any more. */
  readonly confirmed: Promise<void>;
}

/** The settings by which an operation's result is judged. */
export type GatherAbout = Pick<CutGather, "kind" | "windowMs" | "thresholds" | "next" | "leftOut">;

/** Observes the start and end of all operations. */
export interface GatherWatcher {
  began?(gather: Gather): void;
  /** Called while the operation's gate can still be read. */
  ended(gather: Gather, end: GatherEnd): void;
}
