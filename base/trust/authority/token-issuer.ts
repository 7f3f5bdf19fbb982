import type { TokenRequest } from "../../api/actor/context.ts";
import { InvalidOptionError, MeshError } from "../../api/actor/errors.ts";
import type { ReadToken } from "../../api/services/trust-api.ts";
import { TOKEN_LIFETIME_MS } from "../../api/services/trust-types.ts";
import { addressOf, agentsInScope, indexOfAddress } from "../../coordination/topology/address.ts";
import type { IndexRange } from "../../coordination/topology/placement.ts";
import type { Topology } from "../../coordination/topology/topology.ts";
import { fromUserRef, isHandle, rowOfHandle } from "../../coordination/topology/tree-refs.ts";
import { MAX_TOKEN_LINKS } from "../crypto/capability-token.ts";
import type { Signer } from "../crypto/signatures.ts";
import {
  attenuateToken,
  issueToken,
  lastLinkOf,
  renewToken,
  type TokenGrant,
} from "../crypto/token-chain.ts";
import { certificateOf } from "../keys/identity-file.ts";
import type { KeyStore } from "../keys/key-store.ts";
import { HOLDER_REMOVED, type TokenChecks } from "../lanes/token-checks.ts";
import type { TrustMemory } from "../lanes/trust-plan.ts";

const DEFAULT_TTL_MS = 5 * 60_000;

/** An agent's request to main to delegate part of its token to another agent. */
export interface PassOnRequest {
  readonly kind: "pass-on";
  /** The holder's row, as claimed by its thread. */
  readonly holder: number;
  readonly token: Uint8Array;
  readonly tokenRequest: TokenRequest;
}

/** Issues tokens on the main thread with the key store's keys, and signs delegations on behalf of agents. */
export class TokenIssuer {
  readonly #topology: Topology;
  readonly #store: () => KeyStore;
  readonly #checks: TokenChecks;
  readonly #memory: TrustMemory;

  constructor(topology: Topology, store: () => KeyStore, checks: TokenChecks, memory: TrustMemory) {
    this.#memory = memory;
    this.#topology = topology;
    this.#store = store;
    this.#checks = checks;
  }

  /** Issues a token, signed by the audience's sector, or by the root if the audience spans several sectors. */
  grant(tokenRequest: TokenRequest, nowMs: number): Uint8Array {
    const rows = this.#audienceOf(tokenRequest.audience ?? "all");
    const store = this.#store();
    const { signer, certificates } = store.granter(rows);
    const ttlMs = ttlOf(tokenRequest) ?? DEFAULT_TTL_MS;
    const notBeforeMs = Math.floor(nowMs);
    const times = { notBeforeMs, notAfterMs: notBeforeMs + ttlMs };
    return issueToken(
      { ...this.#grantOf(store, tokenRequest, nowMs), ...rows, ...times },
      signer,
      certificates,
    );
  }

  /** Delegates with the holder's stored key. `isOnThread` tells whether a row is on the requesting thread. */
  delegateToken(
    request: PassOnRequest,
    isOnThread: (row: number) => boolean,
    nowMs: number,
  ): Uint8Array {
    const { holder, token, tokenRequest } = request;
    const held = lastLinkOf(token);
    if (held === undefined) throw tokenError("expected a token, got other bytes");
    if (!isOnThread(holder) || held.holderRow !== holder)
      throw tokenError("expected one that this agent holds, got another agent's");
    if (this.#memory.isBeforeOwner(holder, held.serial)) throw tokenError(HOLDER_REMOVED);
    const store = this.#store();
    const { publicKey } = certificateOf(store.identities.agents[holder]);
    const isOurs = Buffer.compare(publicKey, held.holderKey) === 0;
    const signerOf = store.agentSigners();
    const signable = isOurs ? token : this.#renewed(token, store, signerOf, nowMs);
    const rows =
      tokenRequest.audience === undefined ? held : this.#audienceOf(tokenRequest.audience);
    const notBeforeMs = Math.max(Math.floor(nowMs), held.notBeforeMs);
    const ttlMs = ttlOf(tokenRequest) ?? Number.POSITIVE_INFINITY;
    const notAfterMs = Math.min(held.notAfterMs, notBeforeMs + ttlMs);
    if (notAfterMs <= notBeforeMs) throw tokenError("expired");
    const { from, to } = rows;
    const limits = { from, to, notBeforeMs, notAfterMs };
    const grant = { ...this.#grantOf(store, tokenRequest, nowMs), ...limits };
    const next = attenuateToken(signable, grant, signerOf(holder));
    if (typeof next !== "string") return next;
    const why =
      next === "depth"
        ? `already delegated ${MAX_TOKEN_LINKS - 1} times, which is the limit`
        : next;
    throw tokenError(why);
  }

  /** Re-signs a token whose keys predate a rotation, or come from a node that rotates its own copy of the store. */
  #renewed(
    token: Uint8Array,
    store: KeyStore,
    signerOf: (row: number) => Signer,
    nowMs: number,
  ): Uint8Array {
    const found = this.#checks.verify(token, nowMs);
    if (typeof found === "string") throw tokenError(found);
    const renewed = renewToken(token, store.granter(found.issuer), signerOf);
    if (typeof renewed !== "string") return renewed;
    throw tokenError(renewed);
  }

  /** Delegates part of a token on behalf of its holder. Main has the keys of all agents. */
  narrow(token: Uint8Array, tokenRequest: TokenRequest, nowMs: number): Uint8Array {
    const holder = lastLinkOf(token)?.holderRow ?? -1;
    return this.delegateToken({ kind: "pass-on", holder, token, tokenRequest }, () => true, nowMs);
  }

  /** See `Trust.read`. */
  read(token: Uint8Array, nowMs: number): ReadToken {
    const found = this.#checks.verify(token, nowMs);
    const claims = typeof found === "string" ? lastLinkOf(token) : found;
    if (claims === undefined)
      return {
        fault: `no token: ${found}`,
        capabilities: [],
        audience: "",
        notBeforeMs: 0,
        notAfterMs: 0,
      };
    const { holderRow, capabilities, notBeforeMs, notAfterMs } = claims;
    const holder = addressOf(this.#topology, holderRow);
    const about = { holder, capabilities, audience: this.#nameOf(claims), notBeforeMs, notAfterMs };
    if (typeof found === "string") return { ...about, fault: found };
    const granter = found.issuer.kind === "root" ? "root" : this.#nameOf(found.issuer);
    const before = found.holders.slice(0, -1).map((row) => addressOf(this.#topology, row));
    return { ...about, from: [granter, ...before] };
  }

  /** The address that covers exactly these rows, or else the addresses of the first and last. */
  #nameOf({ from, to }: IndexRange): string {
    const { agents, agentsPerCluster, agentsPerSector, leadBase, coordinatorBase } = this.#topology;
    if (from === 0 && to >= agents) return "all";
    const name = (index: number): string => addressOf(this.#topology, index);
    if (to - from === 1) return name(from);
    for (const [length, base] of [
      [agentsPerCluster, leadBase],
      [agentsPerSector, coordinatorBase],
    ])
      if (to - from === length && from % length === 0) return name(base + from / length);
    return `${name(from)} to ${name(to - 1)}`;
  }

  #grantOf(
    store: KeyStore,
    { to, capabilities }: TokenRequest,
    nowMs: number,
  ): Omit<TokenGrant, "from" | "to" | "notBeforeMs" | "notAfterMs"> {
    const target =
      typeof to === "string" ? indexOfAddress(this.#topology, to) : fromUserRef(this.#topology, to);
    const row = isHandle(target) ? rowOfHandle(this.#topology, target) : target;
    if (!Number.isInteger(row) || row < 0 || row >= this.#topology.agents)
      throw new InvalidOptionError("to", to, "an agent of the mesh that has an identity");
    if (!isNames(capabilities))
      throw new InvalidOptionError("capabilities", capabilities, "1 to 64 names");
    // Otherwise the token would become valid with the agent's next keys.
    if (store.stateOf(row, nowMs).state === "revoked")
      throw tokenError(`the keys of ${addressOf(this.#topology, row)} are revoked`);
    const { publicKey } = certificateOf(store.identities.agents[row]);
    const serial = Math.max(this.#memory.lastTokenSerial + 1, Math.floor(nowMs));
    this.#memory.lastTokenSerial = serial;
    const { meshId } = store.identities;
    return { meshId, serial, holderKey: publicKey, holderRow: row, capabilities };
  }

  #audienceOf(audience: string): IndexRange {
    const rows = agentsInScope(this.#topology, String(audience));
    if (rows !== undefined) return rows;
    throw new InvalidOptionError("audience", audience, "`all`, or a sector, a cluster or an agent");
  }
}

function tokenError(why: string): MeshError {
  return new MeshError("MESH_TOKEN", `token: ${why}`);
}

function ttlOf({ ttlMs }: TokenRequest): number | undefined {
  if (ttlMs === undefined) return undefined;
  if (ttlMs >= 1 && ttlMs <= TOKEN_LIFETIME_MS) return Math.floor(ttlMs);
  throw new InvalidOptionError("ttlMs", ttlMs, `ms from 1 to ${TOKEN_LIFETIME_MS}`);
}

function isNames(names: unknown): boolean {
  return Array.isArray(names) && names.length > 0 && names.length <= 64 && names.every(isName);
}

function isName(name: unknown): boolean {
  return typeof name === "string" && name !== "" && Buffer.byteLength(name) <= 255;
}
