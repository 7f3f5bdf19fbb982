/** `evidence` and `verify`: export and check proof of one message for a third party. */

import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import { MeshError } from "../../../base/api/actor/errors.ts";
import type { Evidence } from "../../../base/api/services/trust-types.ts";
import { parseJson } from "../../../base/coordination/primitives/values.ts";
import { addressOf } from "../../../base/coordination/topology/address.ts";
import { type Certificate, readCertificate } from "../../../base/trust/crypto/certificate.ts";
import { type Proven, verifyEvidence } from "../../../base/trust/crypto/evidence.ts";
import { fingerprintOf } from "../../../base/trust/crypto/identity.ts";
import type { RevocationList } from "../../../base/trust/crypto/revocation.ts";
import { readIdentities } from "../../../base/trust/keys/identity-file.ts";
import { hasKeys, keyPaths, readKeys } from "../../../base/trust/keys/key-files.ts";
import { readRevokedFile } from "../../../base/trust/keys/revoked-file.ts";
import {
  type FrontEndCommand,
  frontEndCommand,
  type MeshCommand,
  meshCommand,
} from "../../command/command.ts";
import { dataFolder } from "../../command/front-end.ts";
import { NO_IDENTITY } from "../../command/name-sorts.ts";
import {
  addressArgument,
  argument,
  directoryOption,
  durationOption,
  textOption,
} from "../../command/parameters.ts";
import { text } from "../../command/values.ts";
import { EXIT, usageError } from "../../terminal/exit.ts";
import { formatDuration, HOUR_MS, present } from "../../terminal/format.ts";
import type { Style } from "../../terminal/style.ts";
import { keyedTopology } from "./keys-command.ts";

const WITHIN_MS = 10_000;
/** Maximum size of an evidence file, bytes. */
const MAX_FILE_BYTES = 16 * 1024 * 1024;

/** The result when no message came in time. It has the same shape as any other JSON error. */
interface NoEvidence {
  readonly error: { readonly code: string; readonly message: string };
}

/** `evidence ADDRESS [--within D]`. */
export const evidenceCommand: MeshCommand = meshCommand({
  name: "evidence",
  help: "Wait for an agent's next message, sent or received, and print proof of it for a third party.",
  details:
    "The message must cross threads, and trust must not be off. Prints JSON with the message, its " +
    "proof and the certificate chain; `verify` can check it anywhere. If the data directory has keys, the sender's " +
    "own identity vouches for the message; otherwise its thread does. Exit code 1 if no such message came in " +
    "time.",
  parameters: {
    address: addressArgument(
      text("the address of an agent"),
      "the sending or receiving agent",
      NO_IDENTITY,
    ),
    within: durationOption(1, HOUR_MS, `how long to wait (default: ${WITHIN_MS / 1_000}s)`),
  },
  examples: ["evidence sector-7/cluster-4/agent-12 --within 1m"],
  changes: false,
  run: async ({ mesh }, { address, within = WITHIN_MS }): Promise<Evidence | NoEvidence> => {
    if (mesh.trust === undefined)
      throw new MeshError(
        "MESH_EVIDENCE",
        "evidence: this mesh signs nothing because trust is off",
      );
    const evidence = await mesh.trust.evidence(address, { withinMs: within });
    if (evidence !== undefined) return evidence;
    const message = `no message from or to ${address} crossed a thread in ${formatDuration(within)}`;
    return { error: { code: "MESH_NO_EVIDENCE", message } };
  },
  render: (found, style) =>
    "error" in found ? style.yellow(found.error.message) : JSON.stringify(found, undefined, 2),
  failed: (found) => "error" in found,
});

/** What `verify --json` prints. */
interface Verdict {
  readonly holds: boolean;
  /** Why verification failed; null if it succeeded. */
  readonly reason: string | null;
  /** Whether the root was compared with one that the verifier already trusts. */
  readonly rootCompared: boolean;
  /** Whether a local revocation list was checked in addition to the one in the evidence. */
  readonly revocationsCompared: boolean;
  readonly proven: Proven | null;
  /** Addresses, if the mesh's topology is known here; otherwise null. */
  readonly sender: string | null;
  readonly target: string | null;
}

/** `verify FILE [--root FINGERPRINT]`. */
export const verifyCommand: FrontEndCommand = frontEndCommand({
  name: "verify",
  help: "Verify the evidence for a message: its proof, signature and certificate chain.",
  details:
    "Needs no running mesh. The root is compared with --root, or with the root of the keys in the data directory. " +
    "With neither, compare its fingerprint yourself with the one that `keys list` prints for the mesh you trust. " +
    "Evidence from an agent that has since been revoked is invalid. The data directory's revocation list is used if " +
    "it belongs to the same mesh; otherwise only the list in the file, which may be out of date. Exit code 1, " +
    "with the reason, if the evidence is invalid.",
  parameters: {
    file: argument(text("the path of a file"), "file with the output of `evidence`"),
    root: textOption("fingerprint", "32 hexadecimal digits", "fingerprint of the trusted root"),
    data: directoryOption(
      "data directory whose root is trusted (default: MESH_DATA, or .mesh-30k here)",
    ),
  },
  examples: [
    "verify message.json",
    "verify message.json --root 9f86d081884c7d659a2feaa0c55ad015 --json",
  ],
  inRepl: true,
  check: ({ root }, refuse) => {
    if (root !== undefined && !/^[0-9a-f]{32}$/.test(root))
      refuse(`root: expected 32 hexadecimal digits, got ${JSON.stringify(root)}`, "root");
  },
  run: (frontEnd, { file, root, data }): Verdict => {
    const known = knownMesh(dataFolder(frontEnd, data ?? frontEnd.data));
    const trusted = root ?? known?.root;
    const own = known?.root === trusted ? known : undefined;
    const found = verifyEvidence(readEvidence(resolve(frontEnd.cwd, file)), {
      root: trusted,
      revoked: own?.revoked,
    });
    const compared = {
      rootCompared: trusted !== undefined,
      revocationsCompared: own !== undefined,
    };
    const none = { sender: null, target: null };
    if (typeof found === "string")
      return { holds: false, reason: found, ...compared, proven: null, ...none };
    const address = (row: number): string | null => own?.address(row) ?? null;
    const parties = { sender: address(found.sender), target: address(found.target) };
    return { holds: true, reason: null, ...compared, proven: found, ...parties };
  },
  render: renderVerdict,
  exitCode: ({ holds }) => (holds ? EXIT.ok : EXIT.failure),
});

/** Parses an evidence file; undefined if it is too large or not JSON. */
function readEvidence(path: string): unknown {
  let bytes: Buffer;
  try {
    bytes = readFileSync(path);
  } catch (error) {
    const why = (error as NodeJS.ErrnoException).code === "ENOENT" ? "no such file" : String(error);
    throw usageError("verify", `file: expected evidence, got ${path}: ${why}`, "file");
  }
  if (bytes.length > MAX_FILE_BYTES) return undefined;
  return parseJson(bytes.toString("utf8"));
}

interface KnownMesh {
  readonly root: string;
  readonly revoked: RevocationList;
  address(row: number): string | null;
}

/** The root fingerprint, revocation list and row addresses from a data directory's keys. */
function knownMesh(dataDir: string): KnownMesh | undefined {
  if (!hasKeys(dataDir)) return undefined;
  const { identities: path, revoked: revokedPath } = keyPaths(dataDir);
  const identities = readIdentities(readKeys(path), path);
  const { shape, root } = identities;
  const revoked = readRevokedFile(revokedPath, identities);
  const certificate = readCertificate(root) as Certificate;
  const topology = keyedTopology(shape);
  return {
    root: fingerprintOf(certificate.publicKey),
    revoked,
    address: (row) => (row >= 0 && row < topology.rows ? addressOf(topology, row) : null),
  };
}

function renderVerdict(verdict: Verdict, style: Style): string {
  const { proven, reason, rootCompared, revocationsCompared, sender, target } = verdict;
  if (proven === null) return `${style.red("DOES NOT HOLD")}: ${reason}`;
  const from = sender ?? `row ${proven.sender}`;
  const voucher = proven.agentProven
    ? "the sender's own identity delegated to the key that signed it"
    : `thread ${proven.thread} vouches for the sender; it has no identity of its own here`;
  const content =
    proven.number !== undefined
      ? `the number ${proven.number}`
      : proven.payload === undefined
        ? "no payload"
        : `${proven.payload.length / 2} bytes of msgpack, SHA-256 ${proven.payloadSha256}`;
  const unchecked =
    "Later revocations were not checked: only the revocation list in the file was available";
  return present([
    `${style.green("VALID")}: ${proven.kind} from ${from} to ${target ?? `row ${proven.target}`}`,
    `sequence ${proven.sequence}, priority ${proven.priority}, ${new Date(proven.createdMs).toISOString()}`,
    content,
    `signed by thread ${proven.thread} in its incarnation ${proven.epoch}; ${voucher}`,
    `mesh ${proven.meshId}, root ${proven.root}`,
    !rootCompared && style.yellow("The root was not checked: pass --root, or compare it manually"),
    !revocationsCompared && style.yellow(unchecked),
  ]).join("\n");
}
