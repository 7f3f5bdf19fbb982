import { FRAME_BYTES } from "../../../mailbox/frame.ts";
import * as Frame from "../../../mailbox/frame-fields.ts";
import { MeshError } from "../../api/actor/errors.ts";
import type { Log } from "../../api/actor/ports.ts";
import type { TrustStatus } from "../../api/services/trust-api.ts";
import { EVIDENCE_FORMAT, type Evidence, type KeyOrder } from "../../api/services/trust-types.ts";
import type { Topology } from "../../coordination/topology/topology.ts";
import { realPause } from "../../platform/scheduler.ts";
import { type Certificate, readCertificate } from "../crypto/certificate.ts";
import { LIFETIME_MS } from "../crypto/certificate-chain.ts";
import { fingerprintOf, issueSession } from "../crypto/identity.ts";
import { hasKeyOrders } from "../crypto/key-orders.ts";
import { toHex } from "../crypto/signed-head.ts";
import { certificateOf } from "../keys/identity-file.ts";
import { type KeyEnvironment, keyPaths, keysVersion } from "../keys/key-files.ts";
import type { KeyStore } from "../keys/key-store.ts";
import { cachingUnseal } from "../keys/seal-keys.ts";
import { type EvidenceRecord, EvidenceTap } from "../lanes/evidence-tap.ts";
import { TokenChecks } from "../lanes/token-checks.ts";
import {
  REFUSALS,
  type Refusal,
  type Session,
  TrustMemory,
  type TrustPlan,
} from "../lanes/trust-plan.ts";
import { type Accused, forgeryDetector } from "./forgery-detector.ts";
import { NodeTrust } from "./node-trust.ts";
import { RevokedRows } from "./revoked-rows.ts";
import {
  ephemeralConductor,
  type PassingRoot,
  passingRoot,
  RENEW_SESSION_MS,
  SessionIssuer,
  type SessionSigner,
} from "./session-issuer.ts";
import { restoreTokenFloor } from "./token-floor.ts";
import { TokenIssuer } from "./token-issuer.ts";

/** How often main polls the evidence tap while it waits for a message, ms. */
const POLL_MS = 5;

/** How often main checks for due identities, and how long it waits after a failed rotation, ms. */
const DUE_CHECK_MS = 60_000;
const AFTER_FAILURE_MS = 3_600_000;
/** Delay before main retries storing other nodes' revocations and renewals, ms. */
const KEEP_AGAIN_MS = 5_000;
/** Without a key store, the conductor is replaced after this many ms: two thirds of its lifetime. */
const RENEW_CONDUCTOR_MS = (LIFETIME_MS.conductor / 3) * 2;

/** Options of {@link MeshTrust}. */
export interface MeshTrustOptions {
  readonly level: TrustPlan["level"];
  readonly topology: Topology;
  /** Threads, main included. */
  readonly threads: number;
  readonly dataDir: string | undefined;
  readonly env: KeyEnvironment;
  /** `KeyStore.open`, if `dataDir` has keys. Passed in, so that a mesh without keys does not load it. */
  readonly openKeys?: typeof KeyStore.open | undefined;
  /** Supplies the root when there is no key store. Default: an ephemeral root that lasts as long as the process. */
  readonly root?: (() => PassingRoot) | undefined;
  readonly nowMs: number;
  /** The same moment on the clock that `accused` is given. Default: `nowMs`. */
  readonly meshClockMs?: number;
}

/** Gives a thread a new session key to sign with. */
export type SessionHand = (thread: number, session: Session) => void;

/**
 * The main thread's side of trust: opens and renews thread sessions, and tells all threads which agents are revoked.
 * Its keys come from the data directory's key store, if there is one. Each `nowMs` is a date.
 */
export class MeshTrust {
  readonly plan: TrustPlan;
  readonly #memory: TrustMemory;
  readonly #sessionIssuer: SessionIssuer;
  readonly #options: MeshTrustOptions;
  readonly #kept: boolean;
  readonly #tap: EvidenceTap;
  /** By thread, the session that is in use. */
  readonly #open = new Map<number, { readonly epoch: number; readonly sinceMs: number }>();
  readonly tokens: TokenIssuer;
  /** Signs this node's messages to other nodes and verifies theirs. */
  readonly nodes: NodeTrust;
  readonly #revoked: RevokedRows;
  /** Set only when there is no key store. */
  readonly #root: PassingRoot | undefined;
  #conductorMs: number;
  /** Threads with too many recent verification failures to be accidental. Each is reported at most once a minute. */
  readonly accused: (nowMs: number) => readonly Accused[];
  readonly #unseal = cachingUnseal();
  /** The key store cached for tokens, and the version of its files when it was read. */
  #keyStore: KeyStore | undefined;
  #keyStoreVersion = "";
  /** The version of the key store's files that threads were last told about. */
  #reportedVersion = "";
  /** The revocations and renewals that are already stored on disk. */
  #keptOrders: readonly KeyOrder[] | undefined;
  #keepMs = 0;
  #tapped = false;
  #nextRotationMs = Number.POSITIVE_INFINITY;
  #endMs = Number.POSITIVE_INFINITY;
  #rotationError: string | undefined;
  #pollMs = 0;
  /** The date of the last tick, which shows that the clock was set back. */
  #tickMs = 0;
  #rotation: { readonly made: number; readonly total: number } | undefined;

  constructor(options: MeshTrustOptions) {
    const { level, topology, threads, dataDir } = options;
    this.#options = options;
    const { rows } = topology;
    const memory = new SharedArrayBuffer(TrustMemory.bytes(threads, rows));
    this.#memory = new TrustMemory(memory, threads, rows);
    this.accused = forgeryDetector(this.#memory, threads, options.meshClockMs ?? options.nowMs);
    this.#kept = options.openKeys !== undefined;
    if (this.#kept) this.#reportedVersion = keysVersion(dataDir as string);
    const store = this.#kept ? this.#store() : undefined;
    const { nowMs, root = passingRoot } = options;
    this.#root = store === undefined ? root() : undefined;
    this.#conductorMs = nowMs;
    const conductor = store ? conductorOf(store) : ephemeralConductor(nowMs, this.#root);
    const tap = new SharedArrayBuffer(EvidenceTap.bytes);
    this.#tap = new EvidenceTap(tap);
    const { meshId, chain } = conductor;
    this.plan = { level, meshId, root: chain[0], isRootEphemeral: !this.#kept, memory, tap };
    this.tokens = new TokenIssuer(
      topology,
      () => this.#granting(),
      new TokenChecks(this.plan, this.#memory),
      this.#memory,
    );
    if (this.#kept) restoreTokenFloor(dataDir as string, topology, this.#memory, nowMs);
    this.#sessionIssuer = new SessionIssuer(this.#memory, conductor);
    this.#revoked = new RevokedRows(this.#memory, topology.agents, topology.agentsPerSector);
    const currentConductor = (): SessionSigner => this.#sessionIssuer.conductor;
    this.nodes = new NodeTrust(this.plan, this.#memory, currentConductor, this.#revoked);
    if (store !== undefined) this.#mark(store, nowMs);
  }

  /** Opens the session of a thread's new incarnation. */
  open(thread: number, epoch: number, nowMs: number): Session {
    this.#renewEphemeralConductor(nowMs);
    this.#open.set(thread, { epoch, sinceMs: nowMs });
    return this.#sessionIssuer.open(thread, epoch, nowMs);
  }

  /** Gives a new session to each thread whose session has passed half its lifetime. */
  renew(nowMs: number, hand: SessionHand): void {
    this.#renewEphemeralConductor(nowMs);
    const due = [...this.#open].filter(([, { sinceMs }]) =>
      isDue(sinceMs, RENEW_SESSION_MS, nowMs),
    );
    // The clock may have been set past the end of the stored keys. The sessions in use last until those are renewed.
    if (
      due.length === 0 ||
      nowMs >= certificateOf(this.#sessionIssuer.conductor.chain[1]).notAfterMs
    )
      return;
    for (const [thread, { epoch }] of due) hand(thread, this.open(thread, epoch, nowMs));
  }

  #renewEphemeralConductor(nowMs: number): void {
    if (this.#root === undefined || !isDue(this.#conductorMs, RENEW_CONDUCTOR_MS, nowMs)) return;
    this.#conductorMs = nowMs;
    this.#sessionIssuer.conductor = ephemeralConductor(nowMs, this.#root);
  }

  /** Called twice a second: picks up external changes to the keys, and renews what is due. */
  tick(nowMs: number, hand: SessionHand, log: Log): void {
    if (nowMs < this.#tickMs) this.#pollMs = this.#keepMs = 0;
    this.#tickMs = nowMs;
    try {
      this.#pollKeyStore(nowMs, hand);
    } catch (error) {
      log.error(
        { error: (error as Error).message },
        "the keys changed, but could not be read or saved",
      );
    }
    this.renew(nowMs, hand);
    this.rotateDue(nowMs, hand).then(
      (done) => done && log.info(done, "renewed identities that were about to expire"),
      (error: Error) =>
        log.error(
          { error: error.message },
          "identities are about to expire and could not be renewed: run keys rotate",
        ),
    );
  }

  /**
   * Renews due identities in small steps between turns of the event loop. No message is dropped, because the old
   * certificates stay valid for another ten days. Resolves to the number renewed, or null if none. Rejects if renewal
   * fails, for example because the root is stored offline, and retries after an hour.
   */
  async rotateDue(nowMs: number, hand: SessionHand): Promise<{ readonly renewed: number } | null> {
    if (!this.#kept || this.#rotation !== undefined || nowMs < this.#pollMs) return null;
    this.#pollMs = nowMs + DUE_CHECK_MS;
    if (nowMs < this.#nextRotationMs) return null;
    this.#rotation = { made: 0, total: 0 };
    try {
      const store = this.#store();
      const rows = store.due(nowMs);
      const progress = (made: number, total: number): void => {
        this.#rotation = { made, total };
      };
      if (rows !== undefined) await store.renew(rows, progress, nowMs);
      this.refresh(nowMs, hand);
      this.#rotationError = undefined;
      if (rows === undefined) return null;
      // Check again at the next tick, since another sector may be due.
      this.#pollMs = nowMs;
      return { renewed: rows.to - rows.from };
    } catch (error) {
      this.#pollMs = nowMs + AFTER_FAILURE_MS;
      this.#rotationError = (error as Error).message;
      throw error;
    } finally {
      this.#rotation = undefined;
    }
  }

  /** Polls the key store, since another process that revokes or renews keys may be unable to notify this one. */
  #pollKeyStore(nowMs: number, hand: SessionHand): void {
    if (!this.#kept) return;
    if (keysVersion(this.#options.dataDir as string) !== this.#reportedVersion)
      this.refresh(nowMs, hand);
    this.#keepOrders(nowMs);
  }

  /** Stores other nodes' revocations and renewals, so that they still apply if this is the last node left. */
  #keepOrders(nowMs: number): void {
    const { orders } = this.#revoked;
    if (orders === this.#keptOrders || nowMs < this.#keepMs) return;
    this.#keepMs = nowMs + KEEP_AGAIN_MS;
    this.#store().keepOrders(orders);
    this.#keptOrders = orders;
    this.#keepMs = 0;
  }

  /** Rereads the key store and updates all threads. Throws MESH_KEYS if the store now belongs to another mesh. */
  refresh(nowMs: number, hand: SessionHand): void {
    if (!this.#kept) return;
    // Record the version first: the next poll then sees a concurrent change, and skips a store that stays unreadable.
    this.#reportedVersion = keysVersion(this.#options.dataDir as string);
    const store = this.#store();
    const { root, conductor } = store.identities;
    if (Buffer.compare(root, this.plan.root) !== 0)
      throw new MeshError(
        "MESH_KEYS",
        "keys: the root key differs from the one that the mesh started with",
      );
    const before = this.#sessionIssuer.conductor.chain[1];
    if (Buffer.compare(conductor, before) !== 0)
      this.#replaceConductor(conductorOf(store), nowMs, hand);
    this.#mark(store, nowMs);
  }

  /**
   * Switches to a new conductor and gives the threads new sessions. A thread keeps its session if a new one would evict
   * a session that readers may still need, unless the old conductor expires within a session lifetime.
   */
  #replaceConductor(conductor: SessionSigner, nowMs: number, hand: SessionHand): void {
    const { notAfterMs } = certificateOf(this.#sessionIssuer.conductor.chain[1]);
    this.#sessionIssuer.conductor = conductor;
    const isEnding = notAfterMs < nowMs + LIFETIME_MS.session;
    for (const [thread, { epoch }] of [...this.#open])
      if (isEnding || this.#sessionIssuer.hasRoom(thread, nowMs))
        hand(thread, this.open(thread, epoch, nowMs));
  }

  #granting(): KeyStore {
    if (!this.#kept)
      throw new MeshError(
        "MESH_KEYS",
        "tokens need keys in a data directory: create them with keys init, and restart the mesh",
      );
    const version = keysVersion(this.#options.dataDir as string);
    if (this.#keyStore === undefined || version !== this.#keyStoreVersion) {
      this.#keyStore = this.#store();
      this.#keyStoreVersion = version;
    }
    return this.#keyStore;
  }

  /** Evidence for the next cross-thread message from or to `row`; undefined if there is none within `withinMs`. */
  async evidence(
    row: number,
    withinMs: number,
    nowMs: () => number,
  ): Promise<Evidence | undefined> {
    if (this.#tapped)
      throw new MeshError("MESH_EVIDENCE", "evidence: another capture is already in progress");
    this.#tapped = true;
    try {
      const endMs = nowMs() + withinMs;
      this.#tap.want(row);
      for (;;) {
        const evidenceRecord = this.#tap.take();
        if (evidenceRecord !== undefined) return this.#write(evidenceRecord);
        if (nowMs() >= endMs) return undefined;
        await realPause(POLL_MS);
      }
    } finally {
      this.#tap.cancel();
      this.#tapped = false;
    }
  }

  #write({ thread, index, target, urgent, header, frame, levels }: EvidenceRecord): Evidence {
    const words = new Int32Array(header.buffer);
    const number = Frame.flags(words, 0);
    const posted = this.#memory.find(thread, number);
    if (posted === undefined)
      throw new MeshError("MESH_EVIDENCE", `evidence: session ${number} is no longer kept`);
    const sender = Frame.source(new Int32Array(frame.slice(0, FRAME_BYTES).buffer), 0);
    return {
      format: EVIDENCE_FORMAT,
      frame: toHex(frame),
      header: toHex(header),
      index,
      proof: levels.map(toHex),
      lane: { target, urgent },
      session: [this.#sessionIssuer.conductor.chain[0], ...posted].map(toHex),
      ...this.#identityOf(sender, readCertificate(posted[1]) as Certificate),
    };
  }

  /** The sender's chain down to its delegation to the session, which is signed now with the sender's stored key. */
  #identityOf(sender: number, session: Certificate): Pick<Evidence, "identity" | "revoked"> {
    const { agents } = this.#options.topology;
    if (!this.#kept || sender < 0 || sender >= agents) return { identity: [], revoked: "" };
    const store = this.#store();
    const { serial, thread, epoch, notBeforeMs, notAfterMs, publicKey } = session;
    const rows = { from: sender, to: sender + 1 };
    const { meshId } = this.plan;
    const issue = { meshId, serial, nowMs: notBeforeMs, notAfterMs, thread, epoch, ...rows };
    const delegation = issueSession(publicKey, store.agentSigner(sender), issue);
    return {
      identity: [...store.chainOf(sender), delegation].map(toHex),
      revoked: toHex(store.revokedBytes),
    };
  }

  status(): TrustStatus {
    const { level, meshId, root } = this.plan;
    const refused = REFUSALS.map((reason) => [reason, this.#memory.total(reason)] as const);
    return {
      level,
      meshId: toHex(meshId),
      root: fingerprintOf((readCertificate(root) as Certificate).publicKey),
      kept: this.#kept,
      ...(this.#kept && { nextRotationMs: this.#nextRotationMs, endMs: this.#endMs }),
      ...(this.#rotationError && { rotationError: this.#rotationError }),
      ...(this.#rotation && { rotation: this.#rotation }),
      signed: this.#memory.total("signed"),
      verified: this.#memory.total("verified"),
      refused: Object.fromEntries(refused) as Record<Refusal, number>,
    };
  }

  #mark({ states, endMs, orders }: KeyStore, nowMs: number): void {
    this.#nextRotationMs = states.nextRotationMs;
    this.#endMs = endMs;
    this.#revoked.keep(orders, nowMs);
    if (hasKeyOrders(orders, this.#revoked.orders)) this.#keptOrders = this.#revoked.orders;
  }

  #store(): KeyStore {
    const { dataDir, env, topology, openKeys } = this.#options;
    const store = (openKeys as typeof KeyStore.open)(dataDir as string, env, this.#unseal);
    const { sectors, clustersPerSector, agentsPerCluster } = store.identities.shape;
    const [has, wants] = [
      [sectors, clustersPerSector, agentsPerCluster],
      [topology.sectors, topology.clustersPerSector, topology.agentsPerCluster],
    ].map((sizes) => sizes.join(" × "));
    if (has === wants) return store;
    const { folder } = keyPaths(dataDir as string);
    throw new MeshError(
      "MESH_KEYS",
      `${folder}: expected the keys of a mesh of ${wants}, got ${has}`,
    );
  }
}

/** Whether what was issued at `issuedMs` has reached `ageMs`, or is not valid yet because the clock was set back. */
function isDue(issuedMs: number, ageMs: number, nowMs: number): boolean {
  return nowMs - issuedMs >= ageMs || nowMs < issuedMs;
}

function conductorOf(store: KeyStore): SessionSigner {
  return { meshId: store.identities.meshId, ...store.conductor() };
}
