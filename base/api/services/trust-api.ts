import type { TokenRequest } from "../actor/context.ts";
import type { Evidence } from "./trust-types.ts";

export type { Evidence };

/** Which messages are signed by their sender and verified by their receiver. */
export type TrustLevel =
  /** Every message that crosses a thread, a process or a machine. */
  | "all"
  /** Messages from other nodes and from the main thread, through which all outside input enters. */
  | "boundary"
  /** Messages between nodes, the default. Threads of one process share memory, and sign only for `evidence`. */
  | "nodes"
  /** None. There is no revocation, token or evidence either. */
  | "off";

/** Why a batch, or one of its frames, is refused; in the order of the checks. */
export type Refusal =
  /** The batch is malformed: a wrong length or count, or a header in place of a frame. */
  | "form"
  /** The batch names a different thread from the one that owns its lane. */
  | "source"
  /** The batch is from an older incarnation than one already seen. */
  | "epoch"
  /** The batch names an unknown signing session, or one that belongs to another thread or incarnation. */
  | "unknown-key"
  /** The session's certificates are invalid. */
  | "certificate"
  /** The session has ended, or has not begun. */
  | "expired"
  /** The batch's sequence number was already seen. */
  | "replay"
  | "signature"
  /** The batch's frames were moved in the lane's ring buffer after the batch was copied. */
  | "moved"
  /** A frame's sender does not run on the thread that signed it. */
  | "not-delegated"
  /** The sender or the target is revoked. */
  | "revoked"
  /** Too many batches on this lane have failed, so its batches are refused unverified for a minute. */
  | "throttled";

/** What was signed, verified and refused since the mesh started. */
export interface TrustStatus {
  readonly level: TrustLevel;
  /** The mesh's id, in hexadecimal. */
  readonly meshId: string;
  /** Fingerprint of the root key. */
  readonly root: string;
  /** True if the keys are stored in the data directory, false if they are ephemeral. */
  readonly kept: boolean;
  /** When the next automatic key rotation is due, ms since the epoch; only for stored keys. */
  readonly nextRotationMs?: number;
  /** When the certificates expire, ms since the epoch. Unless they are renewed, signed messages are refused then. */
  readonly endMs?: number;
  /** Why the rotation that is due failed; it is retried every hour. */
  readonly rotationError?: string;
  /** Progress of a running automatic rotation, in identities. */
  readonly rotation?: { readonly made: number; readonly total: number };
  /** Signed batches, which cover all their messages, and signed messages to other nodes. */
  readonly signed: number;
  readonly verified: number;
  /** Refused batches and frames, by reason. */
  readonly refused: Readonly<Record<Refusal, number>>;
}

/** The decoded contents of a token. */
export interface ReadToken {
  /** Why the token is invalid; absent if it is valid. If present, the other fields are unverified claims. */
  readonly fault?: string;
  /** Address of the agent that can use it; absent if the bytes are not a token. */
  readonly holder?: string;
  readonly capabilities: readonly string[];
  /** Valid targets: `all`, an address, or the first and last of a range of agents. */
  readonly audience: string;
  /** When the token becomes valid, ms since the epoch. `notAfterMs` is when it expires. */
  readonly notBeforeMs: number;
  readonly notAfterMs: number;
  /** The issuer (`root` or a sector) and the agents that delegated it; only for a valid token. */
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
   * Reloads revocations and new keys from the key store. A running mesh does this automatically within a second of each
   * change.
   */
  refresh(): void;
  /**
   * Issues a capability token with which one agent may call guarded actions (`guarded`, docs/tokens-and-isolation.md). The targets'
   * sector or the root signs it. InvalidOptionError for an invalid request, MESH_KEYS without a key store.
   *
   * A token has at most four links, each no wider than the one before. It is valid only for its holder, and ends when
   * any holder or granter is revoked.
   */
  grant(tokenRequest: TokenRequest): Uint8Array;
  /** Delegates all or part of a token to another agent, on behalf of its holder. Throws like {@link Trust.grant}. */
  narrow(token: Uint8Array, tokenRequest: TokenRequest): Uint8Array;
  /** Decodes a token and checks whether it is valid now. Never throws. */
  read(token: Uint8Array): ReadToken;
  /**
   * Waits for the next cross-thread `tell` or `ask` from or to an actor, and returns evidence of it that a third party
   * can verify. Undefined if there was none within `withinMs` (default 10,000).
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

/** The values of the option `trust`. */
export const TRUST_LEVELS: readonly TrustLevel[] = ["all", "boundary", "nodes", "off"];
