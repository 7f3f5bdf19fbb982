import { randomBytes } from "node:crypto";
import { checkKey } from "../../../actors/thread/names.ts";
import type { DeviceKey } from "../../../base/api/named/device-access.ts";
import type { DeviceHub } from "../../../base/api/named/devices.ts";
import { keyOfName, kindOfName } from "../../../base/api/named/name.ts";
import { type JoinFrame, proofText, type RekeyFrame } from "../../../base/api/protocol/frames.ts";
import { encodeFields } from "../../named/queries/fields.ts";
import type { JoinedAgent } from "./joined-agent.ts";
import { checkEnrolled, type KeyRegistry } from "./key-registry.ts";
import { RESUME_MS } from "./limits.ts";
import { isSameSecret, isSigned } from "./proof.ts";
import { DeviceRefusalError } from "./refusal.ts";

/** Agents whose keys are read at once. */
const PAGE = 1024;

/** What an authenticated agent needs to enter the roster. */
export interface Admission {
  readonly key: DeviceKey;
  /** The roster's count of changes from before the key was read. */
  readonly changes: number;
}

/** Authenticates agents, and keeps those of this node by address, to apply changes of their keys. */
export class DeviceRoster {
  readonly #hub: Pick<DeviceHub, "kinds">;
  readonly #keys: KeyRegistry;
  /** Joined agents, and those that may still resume. */
  readonly #agents = new Map<string, JoinedAgent>();
  /** When the latter left, oldest first. */
  readonly #leftMs = new Map<JoinedAgent, number>();
  /** Agents whose keys could not be read after a change. */
  readonly #unchecked = new Set<JoinedAgent>();
  #changes = 0;
  #changeMark: string | undefined;
  #isSyncing = false;

  constructor(hub: Pick<DeviceHub, "kinds">, keys: KeyRegistry) {
    this.#hub = hub;
    this.#keys = keys;
    keys.onChange = (address) => {
      this.#changes++;
      const agent = this.#agents.get(address);
      if (agent !== undefined) void this.#recheck(agent);
    };
  }

  /** The number of joined agents. */
  get size(): number {
    return this.#agents.size - this.#leftMs.size;
  }

  /** Whether nothing is left for {@link expire}. */
  get isEmpty(): boolean {
    return this.#agents.size === 0;
  }

  *joined(): Iterable<JoinedAgent> {
    for (const agent of this.#agents.values()) if (agent.line !== undefined) yield agent;
  }

  /** Checks a join, and enrols a first key. Rejects with RefusalError, InvalidOptionError or the store's error. */
  async authenticate(agent: JoinedAgent, frame: JoinFrame, challenge: string): Promise<Admission> {
    const { address } = agent;
    const kind = this.#hub.kinds.get(frame.kind);
    if (kind === undefined)
      throw new DeviceRefusalError(
        "unknown-kind",
        `kind: expected one of the mesh's remoteKinds, got ${JSON.stringify(frame.kind)}`,
      );
    if (kind.mqtt !== undefined)
      throw new DeviceRefusalError(
        "unknown-kind",
        `kind: devices of ${kind.name} join through MQTT`,
      );
    if (kind.http !== undefined)
      throw new DeviceRefusalError(
        "unknown-kind",
        `kind: the members of ${kind.name} are listed in its option http, so nothing can join it`,
      );
    if (kind.docker !== undefined)
      throw new DeviceRefusalError(
        "unknown-kind",
        `kind: the members of ${kind.name} are containers, so nothing can join it`,
      );
    checkKey(frame.key);
    const { signature } = frame;
    const isProof = signature !== undefined && frame.publicKey !== undefined;
    const publicKey = isProof ? frame.publicKey : this.#keyOfTicket(agent, frame.ticket);
    const changes = this.#changes;
    let key = await this.#keys.get(address);
    if (key !== undefined || !isProof) checkEnrolled(address, key, publicKey);
    else if (!isSameSecret(frame.joinToken, kind.joinToken))
      throw new DeviceRefusalError(
        "wrong-token",
        `joinToken: expected that of ${kind.name} to enrol ${address}, got ${frame.joinToken === undefined ? "none" : "another"}`,
      );
    if (isProof) await checkProof(address, challenge, { publicKey, signature });
    if (frame.tags !== undefined) encodeFields("tags", frame.tags);
    key ??= await this.#keys.enrol(kind, address, publicKey);
    if (frame.tags !== undefined) await this.#keys.tags.declare(address, frame.tags);
    agent.publicKey = publicKey;
    return { key, changes };
  }

  /** Whether the same process has joined this agent on a later connection meanwhile. */
  isSuperseded({ address, instance, line }: JoinedAgent): boolean {
    const other = this.#agents.get(address);
    return other?.instance === instance && (other.line?.serial ?? 0) > (line?.serial ?? 0);
  }

  /** Adds an agent that has attached, and gives it a ticket. Returns whether it continues its predecessor's calls. */
  enter(agent: JoinedAgent): boolean {
    const previous = this.#agents.get(agent.address);
    const isResumed = previous?.instance === agent.instance;
    if (previous !== undefined) this.#leftMs.delete(previous);
    this.#agents.set(agent.address, agent);
    agent.ticket = randomBytes(16).toString("base64url");
    if (isResumed) [agent.calls, previous.calls] = [previous.calls, undefined];
    return isResumed;
  }

  /** Applies the state of a new agent's key, which may have changed while it joined. */
  applyKeyState(agent: JoinedAgent, { key, changes }: Admission): void {
    if (changes !== this.#changes) void this.#recheck(agent);
    else if (key.state === "rotating") agent.notify("rotate");
  }

  /** Keeps an agent that has left for {@link RESUME_MS}. */
  leave(agent: JoinedAgent, nowMs: number): void {
    this.#unchecked.delete(agent);
    if (this.#agents.get(agent.address) === agent) this.#leftMs.set(agent, nowMs);
  }

  /** Replaces the key of a joined agent. Rejects like {@link authenticate}. */
  async rekey(agent: JoinedAgent, frame: RekeyFrame, challenge: string): Promise<void> {
    await checkProof(agent.address, challenge, frame);
    await this.#keys.rekey(agent.address, agent.publicKey, frame.publicKey);
    agent.publicKey = frame.publicKey;
    agent.isRekeying = false;
    agent.notify("rekeyed");
    // Changes were not applied to it meanwhile.
    await this.#recheck(agent, false);
  }

  /** Forgets the agents that can no longer resume, and repeats failed checks. */
  expire(nowMs: number): void {
    for (const [agent, leftMs] of this.#leftMs) {
      if (nowMs - leftMs < RESUME_MS) break;
      this.#leftMs.delete(agent);
      this.#agents.delete(agent.address);
    }
    const unchecked = [...this.#unchecked];
    this.#unchecked.clear();
    for (const agent of unchecked) void this.#recheck(agent);
  }

  /** Applies the changes that were made on other nodes. If the store is down, the next call does. */
  async sync(): Promise<void> {
    if (this.#isSyncing) return;
    this.#isSyncing = true;
    const mark = await this.#keys.changeMark().catch(() => this.#changeMark);
    if (mark !== this.#changeMark) {
      this.#changeMark = mark;
      this.#changes++;
      const agents = [...this.joined()];
      for (let from = 0; from < agents.length; from += PAGE)
        await Promise.all(agents.slice(from, from + PAGE).map((agent) => this.#recheck(agent)));
    }
    this.#isSyncing = false;
  }

  /** The key that a ticket stands for. */
  #keyOfTicket({ address, instance }: JoinedAgent, ticket: string | undefined): string {
    const previous = this.#agents.get(address);
    if (
      previous?.instance !== instance ||
      !previous.ticket ||
      !isSameSecret(ticket, previous.ticket)
    )
      throw new DeviceRefusalError(
        "stale-ticket",
        "the ticket is not valid; join with a signature",
      );
    previous.ticket = "";
    return previous.publicKey;
  }

  async #recheck(agent: JoinedAgent, mayAsk = true): Promise<void> {
    const { address, publicKey } = agent;
    try {
      const key = await this.#keys.get(address);
      if (agent.isRekeying || agent.publicKey !== publicKey) return;
      checkEnrolled(address, key, publicKey);
      if (mayAsk && key.state === "rotating") agent.notify("rotate");
    } catch (error) {
      if (error instanceof DeviceRefusalError)
        agent.line?.refuse(agent, error.reason, error.message);
      else if (agent.line !== undefined) this.#unchecked.add(agent);
    }
  }
}

async function checkProof(
  address: string,
  challenge: string,
  { publicKey, signature }: Pick<RekeyFrame, "publicKey" | "signature">,
): Promise<void> {
  const text = proofText(challenge, kindOfName(address), keyOfName(address));
  if (await isSigned(text, publicKey, signature)) return;
  throw new DeviceRefusalError(
    "bad-signature",
    `signature: expected that of ${JSON.stringify(text)} by publicKey`,
  );
}
