import type { TokenWish } from "../../actors/context.ts";
import type { Evidence } from "../../trust/evidence.ts";

export type { Evidence };

/** Which messages are signed by their sender's thread and verified by their reader's. */
export type TrustLevel =
  /** Every message that crosses a thread, a process or a machine. */
  | "all"
  /** What other nodes and main send: all that enters the process comes through it. */
  | "boundary"
  | "off";

/** Why a batch, or a frame of one, is refused; in the order of the checks. */
export type Refusal =
  /** Not of the form of a batch: lengths, counts, a header where a frame was to be. */
  | "form"
  /** It names another thread than the one whose lane it came by. */
  | "source"
  /** Of an incarnation before one that was seen already. */
  | "epoch"
  /** No session has its number, or the session is another thread's or incarnation's. */
  | "unknown-key"
  /** The certificates of the session do not hold. */
  | "certificate"
  /** The session has ended, or has not begun. */
  | "expired"
  /** Its sequence was seen already. */
  | "replay"
  | "signature"
  /** Its frames were moved in the ring after it was copied. */
  | "moved"
  /** A frame's sender does not live on the thread that signed it. */
  | "not-delegated"
  /** Who sent a message, or was to have it, is revoked. */
  | "revoked"
  /** Too much of what came by this lane has failed: for a minute nothing of it is verified any more. */
  | "throttled";

/** What was signed, verified and refused since the mesh started. */
export interface TrustStatus {
  readonly level: TrustLevel;
  /** Hexadecimal. */
  readonly meshId: string;
  /** Fingerprint of the root's key. */
  readonly root: string;
  /** True when the keys are those of the data folder, false when they live as long as the process. */
  readonly kept: boolean;
  /** When identities are due next and renewed by themselves, ms since 1970; only where they are kept. */
  readonly nextRotationMs?: number;
  /** When they end, ms since 1970: unless they are renewed by then, no message is delivered any more. */
  readonly endMs?: number;
  /** Why those that are due could not be renewed; it is tried again each hour. */
  readonly rotationError?: string;
  /** How many identities of those that are being renewed by themselves have been made. */
  readonly rotation?: { readonly made: number; readonly total: number };
  /** Batches, and so all messages in them; and what was said to other nodes. */
  readonly signed: number;
  readonly verified: number;
  /** Batches and frames that were not let in, by reason. */
  readonly refused: Readonly<Record<Refusal, number>>;
}

/** What a token says of itself. */
export interface ReadToken {
  /** Why it does not hold; absent when it does. What else stands here is then only what it says. */
  readonly fault?: string;
  /** Address of the agent that can use it; absent of what is no token. */
  readonly holder?: string;
  readonly capabilities: readonly string[];
  /** Whom may be asked: `all`, or an address, or the first and the last of several agents. */
  readonly audience: string;
  /** Ms since 1970. */
  readonly notBeforeMs: number;
  readonly notAfterMs: number;
  /** Who granted it, `root` or a sector, and who passed it on; only of one that holds. */
  readonly from?: readonly string[];
}

/**
 * Signatures, revocation and capability tokens.
 *
 * - Certificates last 30 days and are renewed automatically from day 20. Keys that expired while no mesh ran are
 *   renewed at the start, or the start fails with MESH_KEYS.
 * - Threads sign with in-memory session keys, valid for an hour and renewed at half of that. Agents' own keys never
 *   reach a worker.
 * - A damaged batch is refused whole. Its messages count as sent but not accepted, so `mesh.stop` waits for them until
 *   its deadline. A thread that was blocked for half an hour may refuse batches as `expired`.
 * - A revoked agent's messages, including those already in mailboxes, become the dead letter `untrusted`, and messages
 *   to it `revoked`. It gets only signals and probes, and the answer of an open turn counts as a failure. Its children
 *   are revoked with it, and tokens that it held stay invalid after it gets new keys.
 * - `keys rotate` lifts a revocation only when it names the revoked scope or a part of it (of a revoked sector, the
 *   whole sector). `keys revoke` fails with MESH_KEYS on a mesh that was started without the key store.
 * - Revocations and renewals reach all connected nodes within a second, and the later one wins. Each node keeps its own
 *   copy of the key store: an agent renewed elsewhere gets no token or valid evidence there until `keys rotate` names
 *   it there too.
 */
export interface Trust {
  status(): TrustStatus;
  /**
   * Reads the key store again: who was revoked since, and who has new keys. A mesh that runs does so by itself within a
   * second of each change.
   */
  refresh(): void;
  /**
   * A token by which one agent may have others do what they guard (`guarded`, docs/agents.md): by the sector of those
   * others, or by the root. InvalidOptionError names what is wrong; MESH_KEYS where there is no key store, MESH_TOKEN
   * where the level is not `all`.
   *
   * A token has at most four links, each no wider than the one before. It is valid only for its holder, and ends when
   * any holder or granter is revoked.
   */
  grant(wish: TokenWish): Uint8Array;
  /** A part of a token for another agent, as its holder could pass it on; throws as {@link Trust.grant} does. */
  narrow(token: Uint8Array, wish: TokenWish): Uint8Array;
  /** What a token is worth now; never throws. */
  read(token: Uint8Array): ReadToken;
  /**
   * Waits for the next `tell` or `ask` from or to an actor that crosses a thread, and gives what proves it to an
   * outsider; undefined when there was none within `withinMs` (default 10,000).
   *
   * A message from another node is proved by the main thread of the node that received it. Evidence signed by a key
   * that has been revoked since is invalid; `verify --data` has the current revocation list, and the file's own may be
   * older.
   */
  evidence(
    address: string,
    options?: { readonly withinMs?: number },
  ): Promise<Evidence | undefined>;
}
