/** The types of `base/trust/` that appear in the public API. */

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

/** An operator's identity and origin. */
export interface Operator {
  /** Name of the person or of the credential. */
  readonly name: string;
  /** The origin as the front end reports it: `local`, `http 10.0.0.7`, or a client certificate's fingerprint. */
  readonly origin: string;
  /** True for access through the control socket or terminal: the process owner, who needs no credential. */
  readonly local: boolean;
}

/** An operator's action, checked before it runs. */
export interface OperatorAct {
  readonly who: Operator;
  readonly kind: ActKind;
  /** The command as it would be typed, for display. */
  readonly command: string;
  /** The action's target: an address or an id. */
  readonly target: string;
  /** Share of the mesh's agents that it affects, 0 to 1. For a grant, the share that receives something. */
  readonly share: number;
  /** For `unguard` only: how much protection it removes, from 1. Default 1. */
  readonly weight?: number;
  /** For `restore` only: other targets that it also restores. */
  readonly alsoBack?: readonly string[];
  /** Shared by the actions of one operator command. Up to ten of them count as one toward the rate limit. */
  readonly order?: string;
  /** True if it only reverts an earlier change through `undo`. */
  readonly takesBack?: boolean;
}

/** An alarm that an operator is about to raise, and that would freeze the mesh. */
export interface NearAlarm {
  readonly rule: OperatorRule;
  /** How many such actions are still allowed. At 0, the next one raises the alarm. */
  readonly left: number;
  /** What the alarm would say, with the figures. */
  readonly why: string;
}

/** An authentication event. */
export interface OperatorSign {
  readonly who: Operator;
  readonly sign: /** A valid credential opened a session. */
    | "login"
    | "logout"
    /** A later login with the same credential ended a live session. That login is reported next. */
    | "replaced"
    /** A command's signature, or a second factor within a session, was invalid. A failed login does not count. */
    | "bad-signature";
}

/** An operator's expected behavior. An omitted field is not checked. */
export interface Enrolment {
  /** Allowed origins. */
  readonly origins?: readonly string[];
  /** UTC hours in which destructive actions are expected; `to` is exclusive. */
  readonly hours?: readonly [from: number, to: number];
}

/** The rule names, in the order in which they are checked. */
export const OPERATOR_RULES = [
  "origin",
  "signatures",
  "sessions",
  "hours",
  "grant",
  "rate",
  "removal",
  "kills",
  "revocations",
  "safeguards",
  "decisions",
  "reads",
] as const;

/** One of {@link OPERATOR_RULES}. */
export type OperatorRule = (typeof OPERATOR_RULES)[number];

/** Most names in a link of a capability token; equal to the most capabilities in a mesh. */
export const MAX_TOKEN_NAMES = 64;

/** Longest lifetime of a token, ms. The holder must request a new one before it expires. */
export const TOKEN_LIFETIME_MS: number = 15 * 60_000;
