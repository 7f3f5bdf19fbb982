/**
 * Format id of evidence: proof that an agent sent a message, which an outsider can verify years later with only the
 * mesh's root key.
 *
 *     message ── proof ──▶ root of its batch ── signature ──▶ session key
 *     root's certificate ─▶ conductor ─▶ session              the thread that the batch came from
 *     root's certificate ─▶ sector ─▶ agent ─▶ the same key   the agent, if the mesh has identities
 */

import { createHash } from "node:crypto";
import {
  BATCH_BYTES,
  BATCH_COUNT,
  BATCH_EPOCH_F64,
  BATCH_IN_RUNS,
  BATCH_ROOT,
  BATCH_ROOT_BYTES,
  BATCH_SIGNATURE,
  BATCH_SIGNATURE_BYTES,
  BATCH_SOURCE,
} from "../../../mailbox/batch.ts";
import { FRAME_BYTES, FrameFlag, FrameKind } from "../../../mailbox/frame.ts";
import * as Frame from "../../../mailbox/frame-fields.ts";
import { type EntryMemory, entryMemory } from "../../../mailbox/journal-entry.ts";
import { EVIDENCE_FORMAT, type Evidence } from "../../api/services/trust-types.ts";
import { type Certificate, readCertificate } from "./certificate.ts";
import { type ChainFault, checkChain, type TrustedChain } from "./certificate-chain.ts";
import { leafHash, rootOfProof } from "./hash-tree.ts";
import { fingerprintOf } from "./identity.ts";
import {
  eitherList,
  isRevoked,
  NOTHING_REVOKED,
  type RevocationFault,
  type RevocationList,
  readRevocations,
} from "./revocation.ts";
import { verifierOf } from "./signatures.ts";
import { SignedBatch } from "./signed-batch.ts";
import { fromHex, toHex } from "./signed-head.ts";

/** Most hexadecimal digits in one field. Evidence with a longer field is rejected. */
const MAX_DIGITS = 4 * 1024 * 1024;
const MAX_PIECES = 16;

/** Why evidence is rejected. */
export type EvidenceFault =
  | "format"
  | "header"
  | "frame"
  | "root"
  | "proof"
  | "signature"
  | "thread"
  | "sender"
  | `session: ${ChainFault}`
  | `identity: ${ChainFault}`
  | `revoked: ${RevocationFault}`;

/** What evidence proves. */
export interface Proven {
  /** Fingerprint of the root key that anchors the evidence. */
  readonly root: string;
  readonly meshId: string;
  readonly kind: "tell" | "ask";
  /** Row of the sender; −1 for a sender outside the mesh. */
  readonly sender: number;
  readonly target: number;
  readonly priority: number;
  readonly sequence: number;
  readonly createdMs: number;
  readonly thread: number;
  readonly epoch: number;
  /** The msgpack payload in hexadecimal; absent if there is no payload or it is a number. */
  readonly payload?: string;
  readonly number?: number;
  readonly payloadSha256: string;
  /** True if the sender's own identity delegated to the session. Otherwise only the thread vouches for the sender. */
  readonly agentProven: boolean;
}

/** What the verifying party supplies. */
export interface EvidenceCheck {
  /** Fingerprint of the trusted root. If absent, the root in the evidence is used. */
  readonly root?: string | undefined;
  /** The verifier's own copy of the revocation list, because the supplier of the evidence could omit a newer one. */
  readonly revoked?: RevocationList | undefined;
}

/** Verifies evidence and returns what it proves, or why it is rejected. Never throws, for any input. */
export function verifyEvidence(given: unknown, check: EvidenceCheck): Proven | EvidenceFault {
  const evidence = readEvidence(given);
  if (evidence === undefined) return "format";
  const header = fromHex(evidence.header);
  const frame = fromHex(evidence.frame);
  if (header.length !== BATCH_BYTES) return "header";
  const head = wordsOf(header);
  // In such a batch the leaves are runs of frames, not single messages.
  if ((Frame.type(head.words, 0) & BATCH_IN_RUNS) !== 0) return "header";
  const message = wordsOf(frame);
  const kind = Frame.kind(message.words, 0);
  if (frame.length < FRAME_BYTES || Frame.length(message.words, 0) !== frame.length) return "frame";
  if (kind !== FrameKind.TELL && kind !== FrameKind.ASK) return "frame";
  const anchor = readCertificate(fromHex(evidence.session[0] ?? ""));
  if (typeof anchor === "string") return `session: ${anchor}`;
  if (check.root !== undefined && fingerprintOf(anchor.publicKey) !== check.root) return "root";
  const createdMs = Frame.createdMs(message.doubles, 0);
  const sender = Frame.source(message.words, 0);
  const chains = checkChains(evidence, anchor, { createdMs, sender }, check);
  if (typeof chains === "string") return chains;
  const { session, identity } = chains;
  const thread = head.words[BATCH_SOURCE];
  const epoch = head.doubles[BATCH_EPOCH_F64];
  if (session.last.thread !== thread || session.last.epoch !== epoch) return "thread";
  const fault = signatureFault(evidence, header, head.words[BATCH_COUNT], frame, session);
  if (fault !== undefined) return fault;
  if (identity !== undefined && !speaksFor(identity.last, session.last, sender)) return "sender";
  return {
    root: fingerprintOf(anchor.publicKey),
    meshId: toHex(anchor.meshId),
    kind: kind === FrameKind.TELL ? "tell" : "ask",
    sender,
    target: Frame.target(message.words, 0),
    priority: Frame.priority(message.words, 0),
    sequence: Frame.sequence(message.doubles, 0),
    createdMs,
    thread,
    epoch,
    ...contentOf(frame, message),
    agentProven: identity !== undefined,
  };
}

function checkChains(
  evidence: Evidence,
  anchor: Certificate,
  { createdMs, sender }: Pick<Proven, "createdMs" | "sender">,
  { revoked: known = NOTHING_REVOKED }: EvidenceCheck,
): { session: TrustedChain; identity: TrustedChain | undefined } | EvidenceFault {
  const root = verifierOf(anchor.publicKey);
  if (root === undefined) return "session: weak-key";
  const list =
    evidence.revoked === ""
      ? NOTHING_REVOKED
      : readRevocations(fromHex(evidence.revoked), anchor.meshId, root);
  if (typeof list === "string") return `revoked: ${list}`;
  const revoked = eitherList(known, list);
  const last = readCertificate(fromHex(evidence.session.at(-1) ?? ""));
  if (typeof last === "string") return `session: ${last}`;
  if (last.kind !== "session") return "thread";
  // The message was signed during the session, but may have been created earlier and waited for it.
  const nowMs = Math.max(createdMs, last.notBeforeMs);
  const policy = { meshId: anchor.meshId, rootKey: anchor.publicKey, nowMs, revoked };
  const session = checkChain(evidence.session.map(fromHex), policy);
  if (typeof session === "string") return `session: ${session}`;
  if (evidence.identity.length === 0) {
    // Only the identity chain shows whether the sender used revoked keys or newer ones, and the supplier of the
    // evidence could have omitted that chain.
    const wasRevoked = isRevoked(revoked, { from: sender, to: sender + 1, serial: 0 });
    return wasRevoked ? "identity: revoked" : { session, identity: undefined };
  }
  const identity = checkChain(evidence.identity.map(fromHex), policy);
  return typeof identity === "string" ? `identity: ${identity}` : { session, identity };
}

function signatureFault(
  { index, proof, lane }: Evidence,
  header: Uint8Array,
  count: number,
  frame: Uint8Array,
  { last, verifier }: TrustedChain,
): EvidenceFault | undefined {
  const leaf = new Uint8Array(1 + frame.length);
  leaf.set(frame, 1);
  const from = BATCH_ROOT * 4;
  const root = rootOfProof(leafHash(leaf), index, count, proof.map(fromHex));
  const signed = header.subarray(from, from + BATCH_ROOT_BYTES);
  if (root === undefined || Buffer.compare(root, signed) !== 0) return "proof";
  const at = BATCH_SIGNATURE * 4;
  const signature = header.subarray(at, at + BATCH_SIGNATURE_BYTES);
  const message = new SignedBatch(last.meshId).of(header, lane.target, lane.urgent);
  return verifier.verify(message, signature) ? undefined : "signature";
}

/** Whether an agent's delegation is to this session, and the agent is the sender. */
function speaksFor(delegation: Certificate, session: Certificate, sender: number): boolean {
  const { kind, from, to, thread, epoch, publicKey } = delegation;
  if (kind !== "session" || from !== sender || to !== sender + 1) return false;
  if (thread !== session.thread || epoch !== session.epoch) return false;
  return Buffer.compare(publicKey, session.publicKey) === 0;
}

function contentOf(
  frame: Uint8Array,
  { words, doubles }: EntryMemory,
): Pick<Proven, "payload" | "number" | "payloadSha256"> {
  const flags = Frame.flags(words, 0);
  const sha = (bytes: Uint8Array): string => createHash("sha256").update(bytes).digest("hex");
  if ((flags & FrameFlag.NUMBER) !== 0)
    return { number: Frame.release(doubles, 0), payloadSha256: sha(new Uint8Array(0)) };
  if ((flags & FrameFlag.NOTHING) !== 0) return { payloadSha256: sha(new Uint8Array(0)) };
  const payload = frame.subarray(FRAME_BYTES, FRAME_BYTES + Frame.payload(words, 0));
  return { payload: toHex(payload), payloadSha256: sha(payload) };
}

function wordsOf(bytes: Uint8Array): EntryMemory {
  const padded = new Uint8Array(Math.max(FRAME_BYTES, (bytes.length + 7) & ~7));
  padded.set(bytes);
  return entryMemory(padded.buffer);
}

/** Returns `given` if it has the form of evidence, otherwise undefined. */
function readEvidence(given: unknown): Evidence | undefined {
  if (typeof given !== "object" || given === null) return undefined;
  const { format, frame, header, index, proof, lane, session, identity, revoked } =
    given as Partial<Record<keyof Evidence, unknown>>;
  if (format !== EVIDENCE_FORMAT) return undefined;
  if (![frame, header, revoked].every(isHex)) return undefined;
  if (![proof, session, identity].every(isPieces)) return undefined;
  if (!Number.isSafeInteger(index) || typeof lane !== "object" || lane === null) return undefined;
  const { target, urgent } = lane as { target?: unknown; urgent?: unknown };
  const isThread =
    Number.isInteger(target) && (target as number) >= 0 && (target as number) < 65_536;
  return isThread && typeof urgent === "boolean" ? (given as Evidence) : undefined;
}

function isHex(value: unknown): boolean {
  return (
    typeof value === "string" &&
    value.length <= MAX_DIGITS &&
    value.length % 2 === 0 &&
    /^[0-9a-f]*$/.test(value)
  );
}

function isPieces(value: unknown): boolean {
  return Array.isArray(value) && value.length <= MAX_PIECES && value.every(isHex);
}
