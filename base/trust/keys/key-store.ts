import { randomBytes } from "node:crypto";
import { existsSync, rmSync } from "node:fs";
import { MeshError } from "../../api/actor/errors.ts";
import type { KeyOrder } from "../../api/services/trust-types.ts";
import type { IndexRange } from "../../coordination/topology/placement.ts";
import type { Shape } from "../../coordination/topology/shape.ts";
import { systemClock } from "../../platform/clock.ts";
import { replaceFile } from "../../platform/files/atomic-write.ts";
import { whileLocked } from "../../platform/locks/directory-lock.ts";
import { turnOfEventLoop } from "../../platform/scheduler.ts";
import { type Certificate, MESH_ID_BYTES } from "../crypto/certificate.ts";
import { checkChain } from "../crypto/certificate-chain.ts";
import {
  agentSeed,
  conductorSeed,
  EVERY_ROW,
  issueIdentity,
  issueRoot,
  sectorSeed,
  signerOf,
} from "../crypto/identity.ts";
import { hasKeyOrders, joinKeyOrders, nextOrderMs } from "../crypto/key-orders.ts";
import {
  narrowerThan,
  type RevocationList,
  revoke,
  writeRevocations,
} from "../crypto/revocation.ts";
import { type Signer, seedSigner } from "../crypto/signatures.ts";
import type { TokenGranter } from "../crypto/token-chain.ts";
import {
  agentsOf,
  certificateOf,
  type Identities,
  readIdentities,
  writeIdentities,
} from "./identity-file.ts";
import { IdentityStates, type IdentityWorth, RENEW_MS } from "./identity-states.ts";
import {
  ISSUERS,
  type Issuer,
  issuerOf,
  issuersBytes,
  keptIssuers,
  readIssuers,
} from "./issuer-secrets.ts";
import {
  type KeyEnvironment,
  type KeyPaths,
  keyPaths,
  newSealSecret,
  openingSecret,
  readKeys,
} from "./key-files.ts";
import { addKeyOrders, readKeyOrders } from "./key-orders-file.ts";
import { readRevokedFile } from "./revoked-file.ts";
import { cachingUnseal, type Unseal } from "./seal-keys.ts";
import { randomSecret, seal } from "./sealed-file.ts";

/** Keys generated per turn of the event loop, which blocks the loop for about two milliseconds. */
const KEYS_PER_TURN = 24;
/** The purpose for which the root's seed is sealed. */
export const ROOT = "root.sealed";

/** Progress callback: identities issued so far, and the total. */
export type KeyProgress = (made: number, total: number) => void;

/** One agent's certificate and its status. */
export interface IdentityState {
  readonly row: number;
  readonly certificate: Certificate;
  readonly state: IdentityWorth;
}

/** A mesh's identities on disk: public certificates in the clear, and two sealed secrets. */
export class KeyStore {
  readonly #paths: KeyPaths;
  readonly #env: KeyEnvironment;
  readonly #open: Unseal;
  readonly identities: Identities;
  revoked: RevocationList;
  #states: IdentityStates | undefined;

  private constructor(
    paths: KeyPaths,
    env: KeyEnvironment,
    identities: Identities,
    unseal: Unseal = cachingUnseal(),
  ) {
    this.#paths = paths;
    this.#env = env;
    this.#open = unseal;
    this.identities = identities;
    this.revoked = this.#readRevoked();
  }

  /** Creates a mesh's identities. Throws MESH_KEYS if they already exist. */
  static async init(
    dataDir: string,
    shape: Shape,
    env: KeyEnvironment,
    progress?: KeyProgress,
  ): Promise<KeyStore> {
    const paths = keyPaths(dataDir);
    refuseExisting(paths);
    return whileLocked(paths.lock, async () => {
      refuseExisting(paths);
      const secret = newSealSecret(paths.folder, env);
      const seed = randomSecret();
      replaceFile(paths.root, seal(seed, secret, ROOT));
      replaceFile(
        paths.issuers,
        seal(issuersBytes([{ from: 1, seed: randomSecret() }]), secret, ISSUERS),
      );
      const meshId = new Uint8Array(randomBytes(MESH_ID_BYTES));
      const root = signerOf(seed);
      const issue = { meshId, serial: 1, nowMs: systemClock.dateMs() };
      const store = new KeyStore(paths, env, {
        meshId,
        shape,
        nextSerial: 2 + serialsOf(shape),
        root: issueRoot(root, issue),
        conductor: new Uint8Array(0),
        sectors: [],
        agents: [],
      });
      await store.#issue(root, allOf(shape), 2, progress);
      return store;
    });
  }

  /**
   * Opens a data directory's key store. Throws MESH_KEYS if it is missing or incomplete. A caller that opens it
   * repeatedly should pass the same `unseal`, for its cache.
   */
  static open(dataDir: string, env: KeyEnvironment, unseal?: Unseal): KeyStore {
    const paths = keyPaths(dataDir);
    const identities = readIdentities(readKeys(paths.identities), paths.identities);
    // Fail now if the sealing secret is missing, rather than when the mesh needs it.
    openingSecret(paths.folder, readKeys(paths.issuers), env);
    return new KeyStore(paths, env, identities, unseal);
  }

  /** The root's public key. */
  get rootKey(): Uint8Array {
    return certificateOf(this.identities.root).publicKey;
  }

  /** The signed revocation list as stored; empty if nothing was ever revoked. */
  get revokedBytes(): Uint8Array {
    const { revoked } = this.#paths;
    return existsSync(revoked) ? readKeys(revoked) : new Uint8Array(0);
  }

  /** Certificates from the root to the agent at `row`. */
  chainOf(row: number): readonly Uint8Array[] {
    const { root, sectors, agents } = this.identities;
    return [root, sectors[this.#sectorOf(row)], agents[row]];
  }

  /** The signer of the agent at `row`. Only for the process that owns the store, never for a worker. */
  agentSigner(row: number): Signer {
    return this.agentSigners()(row);
  }

  /** Like {@link agentSigner} for many agents: the issuer secrets are unsealed only once. */
  agentSigners(): (row: number) => Signer {
    const issuers = this.#issuers();
    return (row) => {
      const seed = this.#sectorSeed(issuers, this.#sectorOf(row));
      const { serial } = certificateOf(this.identities.agents[row]);
      return signerOf(agentSeed(seed, this.identities.meshId, row, serial));
    };
  }

  /** The token issuer for these rows: their sector, or the root if they span several sectors. */
  granter(rows: IndexRange): TokenGranter {
    const sector = this.#sectorOf(rows.from);
    if (this.#sectorOf(rows.to - 1) !== sector) return { signer: this.#root(), certificates: [] };
    const signer = signerOf(this.#sectorSeed(this.#issuers(), sector));
    return { signer, certificates: [this.identities.sectors[sector]] };
  }

  /** The signer that delegates to threads, and its chain from the root. */
  conductor(): { readonly signer: Signer; readonly chain: readonly Uint8Array[] } {
    const { meshId, root, conductor } = this.identities;
    const { serial } = certificateOf(conductor);
    const issuers = this.#issuers();
    const seed = conductorSeed(issuerOf(issuers, serial), meshId, serial);
    return { signer: signerOf(seed), chain: [root, conductor] };
  }

  /** The current status of all identities. */
  get states(): IdentityStates {
    if (this.#states?.isOf(this.identities, this.revoked) !== true)
      this.#states = new IdentityStates(this.identities, this.revoked);
    return this.#states;
  }

  /** The current certificate and status of a row. */
  stateOf(row: number, nowMs: number): IdentityState {
    const certificate = certificateOf(this.identities.agents[row]);
    return { row, certificate, state: this.states.worthOf(row, nowMs) };
  }

  /** When the conductor's certificate expires, ms since 1970. Sessions that it delegates are invalid from then on. */
  get endMs(): number {
    return certificateOf(this.identities.conductor).notAfterMs;
  }

  /** Rows due for renewal: all rows if the conductor is due, otherwise the first sector with a due identity. */
  due(nowMs: number): IndexRange | undefined {
    const { agents, shape } = this.identities;
    if (nowMs >= this.endMs - RENEW_MS) return allOf(shape);
    const perSector = agentsPerSector(shape);
    for (let row = 0; row < agents.length; row++) {
      const worth = this.states.worthOf(row, nowMs);
      if (worth !== "due" && worth !== "expired") continue;
      const sector = this.#sectorOf(row);
      return { from: sector * perSector, to: (sector + 1) * perSector };
    }
    return undefined;
  }

  /** True if the stored chain of `row` is valid, by the same check that an outsider would make. */
  holds(row: number, nowMs: number): boolean {
    const { identities, rootKey, revoked } = this;
    const policy = { meshId: identities.meshId, rootKey, nowMs, revoked };
    return typeof checkChain(this.chainOf(row), policy) !== "string";
  }

  /**
   * Issues new keys for the agents in `rows` and for each sector that `rows` fully covers. Rotating all rows also
   * renews the issuer secret and the conductor. Old certificates stay valid until they expire or are revoked, so no
   * message is dropped. Revoked agents are reinstated, unless their revocation names a narrower range than `rows`.
   */
  async rotate(rows: IndexRange, progress?: KeyProgress): Promise<void> {
    const nowMs = systemClock.dateMs();
    // Taken first, so that a revocation during the rotation gets a later timestamp.
    const renewedMs = nextOrderMs(this.orders, nowMs);
    await this.#rotate(rows, progress, nowMs, () => this.#stayingRevoked(rows));
    this.keepOrders([[rows.from, rows.to, 0, renewedMs]]);
  }

  /**
   * Replaces all identities by those of another shape, under the same root. Earlier identities and tokens are revoked, and
   * earlier revocations are forgotten, because their rows are other agents' now. It can be repeated after a crash.
   */
  async reshape({ sectors, clustersPerSector, agentsPerCluster }: Shape): Promise<void> {
    const shape = { sectors, clustersPerSector, agentsPerCluster };
    await whileLocked(this.#paths.lock, async () => {
      this.#reload();
      const root = this.#root();
      const { nextSerial: before, meshId, agents } = this.identities;
      const rows = { from: 0, to: Math.max(agents.length, agentsOf(shape)) };
      const atMs = nextOrderMs(this.orders, systemClock.dateMs());
      const nextSerial = before + serialsOf(shape);
      Object.assign(this.identities, { shape, nextSerial, sectors: [], agents: [] });
      await this.#issue(root, allOf(shape), before);
      rmSync(this.#paths.orders, { force: true });
      this.revoked = { number: this.revoked.number + 1, entries: [{ ...rows, before, atMs }] };
      replaceFile(this.#paths.revoked, writeRevocations(this.revoked, meshId, root));
      this.keepOrders([[rows.from, rows.to, 0, atMs + 1]]);
    });
  }

  /** All known revocations and renewals: local ones, and those received from nodes that have copies of the keys. */
  get orders(): readonly KeyOrder[] {
    const own = this.revoked.entries.map(({ from, to, atMs }): KeyOrder => [from, to, atMs, 0]);
    return joinKeyOrders(own, readKeyOrders(this.#paths, this.identities));
  }

  /** Stores revocations and renewals, including other nodes', next to the keys. */
  keepOrders(orders: readonly KeyOrder[]): void {
    if (hasKeyOrders(this.orders, orders)) return;
    const { signer, chain } = this.conductor();
    addKeyOrders(this.#paths, this.identities, { signer, certificates: [chain[1]] }, orders);
  }

  /** How many agents {@link rotate} would leave revoked, and the ranges to rotate to reinstate them. */
  staying(rows: IndexRange): { readonly agents: number; readonly by: readonly IndexRange[] } {
    const staying = this.#stayingRevoked(rows);
    const perSector = agentsPerSector(this.identities.shape);
    const first = rows.from - (rows.from % perSector);
    // Rotating a single agent or cluster does not renew its revoked sector.
    if (rows.to - rows.from < perSector && this.states.isSectorRevoked(first / perSector)) {
      const isOfSector = (entry: IndexRange): boolean =>
        entry.from <= first && entry.to >= first + perSector;
      return { agents: rows.to - rows.from, by: this.states.holding().filter(isOfSector) };
    }
    let agents = 0;
    for (let row = rows.from; row < rows.to; row++) if (staying.isRevoked(row)) agents++;
    return { agents, by: staying.holding() };
  }

  #stayingRevoked(rows: IndexRange): IdentityStates {
    return new IdentityStates(this.identities, narrowerThan(rows, this.revoked));
  }

  /** Automatic rotation of due keys. Unlike {@link rotate}, it reinstates no revoked agent. */
  renew(rows: IndexRange, progress: KeyProgress, nowMs: number): Promise<void> {
    return this.#rotate(rows, progress, nowMs, () => this.states);
  }

  async #rotate(
    rows: IndexRange,
    progress: KeyProgress | undefined,
    nowMs: number,
    staying: () => IdentityStates,
  ): Promise<void> {
    return whileLocked(this.#paths.lock, async () => {
      this.#reload();
      this.revoked = this.#readRevoked();
      const perSector = agentsPerSector(this.identities.shape);
      const whole = rows.to - rows.from >= perSector;
      const root = whole ? this.#root() : undefined;
      if (rows.to - rows.from === this.identities.agents.length) this.#renewIssuers();
      // Reserve the serials before using any, so that a concurrent revocation also covers the new keys.
      const serial = this.identities.nextSerial;
      this.identities.nextSerial += serialsOf(this.identities.shape);
      replaceFile(this.#paths.identities, writeIdentities(this.identities));
      await this.#issue(root, rows, serial, progress, nowMs, staying());
      this.revoked = this.#readRevoked();
    });
  }

  /**
   * Revokes everything issued for these rows so far, including the keys of a rotation in progress. The root signs the
   * list.
   */
  revoke(rows: IndexRange): RevocationList {
    return whileLocked(this.#paths.revokedLock, () => {
      const { from, to } = rows;
      let before: number;
      do {
        this.#reload();
        before = this.identities.nextSerial;
        this.revoked = this.#readRevoked();
        const atMs = nextOrderMs(this.orders, systemClock.dateMs());
        this.revoked = revoke(this.revoked, { from, to, before, atMs });
        const { meshId } = this.identities;
        replaceFile(this.#paths.revoked, writeRevocations(this.revoked, meshId, this.#root()));
        this.#reload();
        // Retry if another process started a rotation meanwhile.
      } while (this.identities.nextSerial !== before);
      return this.revoked;
    });
  }

  /**
   * Reissues the certificates in `rows` with serials from `nextSerial` on, then replaces the identity file atomically.
   * Skips the identities that `staying` marks as revoked.
   */
  async #issue(
    root: Signer | undefined,
    rows: IndexRange,
    nextSerial: number,
    progress?: KeyProgress,
    nowMs: number = systemClock.dateMs(),
    staying?: IdentityStates,
  ): Promise<void> {
    const { identities } = this;
    const { meshId, shape } = identities;
    const issuers = this.#issuers();
    const next = {
      ...identities,
      sectors: [...identities.sectors],
      agents: [...identities.agents],
    };
    const perSector = agentsPerSector(shape);
    const certify = (
      kind: "conductor" | "sector" | "agent",
      seed: Uint8Array,
      issuer: Signer,
      range: IndexRange,
    ): Uint8Array =>
      issueIdentity(kind, signerOf(seed).publicKey, issuer, range, {
        meshId,
        serial: nextSerial++,
        nowMs,
      });
    const total = rows.to - rows.from;
    if (root !== undefined && total === agentsOf(shape)) {
      const seed = conductorSeed(issuerOf(issuers, nextSerial), meshId, nextSerial);
      next.conductor = certify("conductor", seed, root, EVERY_ROW);
    }
    const first = Math.floor(rows.from / perSector);
    for (let sector = first; sector * perSector < rows.to; sector++) {
      const from = Math.max(rows.from, sector * perSector);
      const to = Math.min(rows.to, (sector + 1) * perSector);
      const seedOf = (serial: number): Uint8Array =>
        sectorSeed(issuerOf(issuers, serial), meshId, sector, serial);
      if (to - from === perSector && root !== undefined && !staying?.isSectorRevoked(sector))
        next.sectors[sector] = certify("sector", seedOf(nextSerial), root, { from, to });
      const seed = seedOf(certificateOf(next.sectors[sector]).serial);
      const signer = seedSigner(seed);
      for (let row = from; row < to; row++) {
        if (staying?.isRevoked(row) === true) continue;
        const own = agentSeed(seed, meshId, row, nextSerial);
        next.agents[row] = certify("agent", own, signer, { from: row, to: row + 1 });
        if ((row - rows.from) % KEYS_PER_TURN !== KEYS_PER_TURN - 1) continue;
        progress?.(row + 1 - rows.from, total);
        await turnOfEventLoop();
      }
      seed.fill(0);
    }
    progress?.(total, total);
    replaceFile(this.#paths.identities, writeIdentities(next));
    Object.assign(identities, next);
  }

  #issuers(): readonly Issuer[] {
    return readIssuers(this.#unseal(ISSUERS, this.#paths.issuers));
  }

  /** Adds a new secret for later serials. An old secret is kept while any of its keys is in use. */
  #renewIssuers(): void {
    const { folder, issuers: path } = this.#paths;
    const { nextSerial: from, conductor, sectors } = this.identities;
    const inUse = [conductor, ...sectors].map((bytes) => certificateOf(bytes).serial);
    const next = [...keptIssuers(this.#issuers(), inUse), { from, seed: randomSecret() }];
    const secret = openingSecret(folder, readKeys(path), this.#env);
    replaceFile(path, seal(issuersBytes(next), secret, ISSUERS));
  }

  #root(): Signer {
    return signerOf(this.#unseal(ROOT, this.#paths.root));
  }

  #sectorSeed(issuers: readonly Issuer[], sector: number): Uint8Array {
    const { serial } = certificateOf(this.identities.sectors[sector]);
    return sectorSeed(issuerOf(issuers, serial), this.identities.meshId, sector, serial);
  }

  #sectorOf(row: number): number {
    return Math.floor(row / agentsPerSector(this.identities.shape));
  }

  #unseal(purpose: string, path: string): Uint8Array {
    const sealed = readKeys(path);
    const secret = openingSecret(this.#paths.folder, sealed, this.#env);
    return this.#open(sealed, secret, purpose);
  }

  /** Rereads the identities, since another process may have issued some. */
  #reload(): void {
    const { identities: path } = this.#paths;
    Object.assign(this.identities, readIdentities(readKeys(path), path));
  }

  #readRevoked(): RevocationList {
    return readRevokedFile(this.#paths.revoked, this.identities);
  }
}

function refuseExisting({ identities, folder }: KeyPaths): void {
  if (existsSync(identities))
    throw new MeshError(
      "MESH_KEYS",
      `${folder}: has keys already: rotate them, or move the directory away`,
    );
}

function allOf(shape: Shape): IndexRange {
  return { from: 0, to: agentsOf(shape) };
}

/** Most serials that a rotation can need: one for the conductor, each sector and each agent. */
function serialsOf(shape: Shape): number {
  return 1 + shape.sectors + agentsOf(shape);
}

function agentsPerSector({ clustersPerSector, agentsPerCluster }: Shape): number {
  return clustersPerSector * agentsPerCluster;
}
