import { randomBytes } from "node:crypto";
import { hostname } from "node:os";
import { InvalidOptionError } from "../../../base/api/actor/errors.ts";
import {
  DEFAULT_LEASE_MS,
  FRAME_TRANSPORTS,
  type JoinedNode,
  type NodeOptions,
  SHARED_STORES,
} from "../../../base/api/mesh/node-api.ts";
import { systemSeed } from "../../../base/platform/clock.ts";
import type { StorePlan } from "../../../base/platform/databases/store-plan.ts";
import { KindOptions } from "../../../base/platform/kind-options.ts";
import type { NodeTrust } from "../../../base/trust/authority/node-trust.ts";
import { PayloadCodec } from "../../../mailbox/values/payload.ts";
import { type MembershipPorts, membership } from "./membership.ts";
import { openBus, openPostgresBus } from "./open-bus.ts";
import { previousDigestIn } from "./replication/journal-replicator.ts";
import type { NodeBus } from "./transport/node-bus.ts";
import { rejectionLog } from "./transport/rejection-log.ts";
import { signedBus } from "./transport/signed-bus.ts";

const NAMES = [
  "join",
  "name",
  "mesh",
  "leaseMs",
  "expected",
  "patienceMs",
  "drainMs",
  "upgradeDelayMs",
  "frames",
  "sharedStore",
  "secret",
  "credentials",
  "user",
  "password",
  "token",
  "tls",
] as const;

/** Allowance for the metadata in a frame, bytes. */
const FRAME_OVERHEAD = 64 * 1024;
/**
 * The lowest `maxPayloadBytes` that an error message suggests. Below it, the message suggests only a larger
 * max_payload.
 */
const MIN_PAYLOAD = 1024;

/** The ports that the mesh provides to {@link openNode}. */
export interface JoinPorts
  extends Omit<MembershipPorts, "options" | "name" | "incarnation" | "soon" | "bus"> {
  /** The mesh's maximum message size, bytes. */
  readonly maxPayloadBytes: number;
  /** The PostgreSQL database, if the mesh has one. */
  readonly store: StorePlan | undefined;
  /** The keys with which this node signs and verifies messages; undefined if messages are not signed. */
  readonly trust: NodeTrust | undefined;
}

/** The options of a node, checked and with their defaults. */
export interface NodeSettings {
  readonly name: string;
  readonly mesh: string;
  readonly limits: MembershipPorts["options"];
}

/** Checks the options, or throws InvalidOptionError. */
export function readNodeOptions(nodes: NodeOptions, hasStore: boolean): NodeSettings {
  const options = new KindOptions("nodes", nodes, NAMES);
  if (nodes.join === undefined) checkWithoutNats(nodes, hasStore);
  else if (typeof nodes.join === "string") options.text("join");
  else if (!Array.isArray(nodes.join) || nodes.join.length === 0)
    throw new InvalidOptionError("nodes.join", nodes.join, "the URL of a NATS server, or several");
  const name = nameOf("name", options.text("name") ?? defaultName());
  const mesh = nameOf("mesh", options.text("mesh") ?? "mesh");
  const limits = {
    leaseMs: options.number("leaseMs", DEFAULT_LEASE_MS, 200, 600_000),
    expected: options.number("expected", 1, 1, 1_000),
    patienceMs: options.number("patienceMs", 30_000, 0, 3_600_000),
    drainMs: options.number("drainMs", 2_000, 0, 3_600_000),
    upgradeDelayMs: options.number("upgradeDelayMs", 30_000, 0, 3_600_000),
    frames: options.oneOf("frames", FRAME_TRANSPORTS),
  };
  if (nodes.sharedStore !== undefined) options.oneOf("sharedStore", SHARED_STORES);
  return { name, mesh, limits };
}

function checkWithoutNats(nodes: NodeOptions, hasStore: boolean): void {
  const ofNats =
    (["frames", "sharedStore"] as const).find((name) => nodes[name] === "jetstream") ??
    (["credentials", "user", "password", "token", "tls"] as const).find(
      (name) => nodes[name] !== undefined,
    );
  if (hasStore && ofNats === undefined) return;
  const reason = hasStore
    ? `which nodes.${ofNats} needs`
    : "or else a PostgreSQL database in store";
  throw new InvalidOptionError("nodes.join", undefined, `the URL of a NATS server, ${reason}`);
}

/** Connects to the other nodes. Rejects with InvalidOptionError for a bad option, or MeshError if connecting fails. */
export async function openNode(nodes: NodeOptions, ports: JoinPorts): Promise<JoinedNode> {
  const { trust, log } = ports;
  const { name, mesh, limits } = readNodeOptions(nodes, ports.store !== undefined);
  const database = ports.store && {
    plan: ports.store,
    signer: trust && { meshId: trust.meshId, key: trust.lastingKey() },
    files: ports.tail?.files,
    hasAgents: ports.endpoint.store !== undefined,
  };
  ports.endpoint.storeFailure = () => ports.store?.mark?.failure;
  const neededBytes = 2 * (ports.maxPayloadBytes + FRAME_OVERHEAD);
  const bus = await (nodes.join === undefined && database !== undefined
    ? openPostgresBus(database, mesh, neededBytes, log)
    : openBus({ ...nodes, name }, mesh, log, database));
  const { maxBytes } = bus;
  if (maxBytes < neededBytes) {
    await bus.close();
    const accepts = `the NATS server accepts ${maxBytes} bytes (max_payload)`;
    const max = Math.floor(maxBytes / 2) - FRAME_OVERHEAD;
    const expected =
      max < MIN_PAYLOAD
        ? `a max_payload of at least ${neededBytes}: ${accepts}`
        : `at most ${max}, or a max_payload of at least ${neededBytes}: ${accepts}`;
    throw new InvalidOptionError("maxPayloadBytes", ports.maxPayloadBytes, expected);
  }
  const incarnation = (systemSeed() * 2 ** 16).toString(36);
  const soon = (act: () => void): void => void setImmediate(act);
  const identity = { options: limits, name, incarnation, soon };
  return membership({ ...ports, ...identity, bus: signed(bus, ports) });
}

function signed(bus: NodeBus, { trust, clock, onLoss }: JoinPorts): NodeBus {
  if (trust === undefined) return bus;
  const onRefused = rejectionLog(clock, (text) => onLoss("nodes", text));
  const codec = new PayloadCodec();
  return signedBus({
    bus,
    trust,
    clock,
    onRefused,
    previousDigestIn: (entry) => previousDigestIn(codec, entry),
  });
}

/** Ends in random digits, because containers may share their host name and their process id. */
function defaultName(): string {
  const host = hostname()
    .replaceAll(/[^A-Za-z0-9_-]/g, "-")
    .slice(0, 44);
  return `${host}-${process.pid}-${randomBytes(4).toString("hex")}`;
}

function nameOf(field: string, name: string): string {
  if (/^[A-Za-z0-9_-]{1,64}$/.test(name)) return name;
  throw new InvalidOptionError(`nodes.${field}`, name, "1 to 64 letters, digits, - and _");
}
