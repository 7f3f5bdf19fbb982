/** The types of `trust/` that appear in the public API. */

/**
 * The latest key commands, from any node, for a range of rows: when its keys were last revoked and last renewed, in ms
 * since 1970 (0: never). Merging keeps the later of each time, so nodes converge whatever order they receive them in.
 */
export type KeyOrder = readonly [from: number, to: number, revokedMs: number, renewedMs: number];

/** The `format` of an evidence file. */
export const EVIDENCE_FORMAT = "mesh-30k/evidence/1";

/** The evidence file format: JSON, with bytes in hexadecimal. */
export interface Evidence {
  readonly format: typeof EVIDENCE_FORMAT;
  /** The message as it was on the lane, header and payload. */
  readonly frame: string;
  /** The header of its batch, with root and signature. */
  readonly header: string;
  /** Index of the message in its batch, from 0. */
  readonly index: number;
  /** The Merkle proof: the children of each node from the leaf up. */
  readonly proof: readonly string[];
  /** The lane that the batch was for. */
  readonly lane: { readonly target: number; readonly urgent: boolean };
  /** Certificates of root, conductor and session. */
  readonly session: readonly string[];
  /** Certificates of root, sector, agent, and its delegation to the session; empty without identities. */
  readonly identity: readonly string[];
  /** The root's revocation list when the evidence was written; empty if nothing was revoked. */
  readonly revoked: string;
}

/** The categories of action that the rules distinguish. */
export type ActKind =
  /** Reads status and metrics. */
  | "look"
  /** Reads agents' data: states, messages, evidence. */
  | "read"
  /** Submits work to the mesh. */
  | "work"
  /** Changes the mesh in a way that no other category covers. */
  | "operate"
  /** Takes agents out of service until they are restored. */
  | "remove"
  /** Returns removed agents to service. */
  | "restore"
  /** Kills something that its supervisor will restart. */
  | "kill"
  /** Disables or overrides a safeguard. */
  | "unguard"
  /** Grants keys or capabilities. */
  | "grant"
  /** Revokes keys or capabilities. */
  | "revoke"
  /** Decides a conflict, or discards data. */
  | "decide"
  /** Stops the whole mesh, which is always allowed. */
  | "brake";
