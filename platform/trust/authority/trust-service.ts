import type { Clock, Log } from "../../../api/actor/ports.ts";
import type { ActorRef } from "../../../api/actor/ref.ts";
import type { NodeOptions } from "../../../api/mesh/node-api.ts";
import type { Trust } from "../../../api/services/trust-api.ts";
import { startTicker } from "../../ticker.ts";
import type { Session, TrustPlan } from "../lanes/trust-plan.ts";
import type { Accused } from "./forgery-detector.ts";
import { joinedRoot } from "./join-secret.ts";
import { MeshTrust, type MeshTrustOptions, type SessionHand } from "./mesh-trust.ts";
import type { NodeTrust } from "./node-trust.ts";
import type { PassOnRequest } from "./token-issuer.ts";

/** Poll interval, ms. Another process may revoke keys without notice, and that must take effect within a second. */
const TICK_MS = 500;
/** The same without stored keys or signed lanes, where only sessions need renewing. */
const RENEWAL_TICK_MS = 5_000;

/** What the trust service needs from the mesh. */
export interface TrustServicePorts {
  readonly clock: Clock;
  /** Gives a thread, 0 for main, its new session. */
  readonly hand: SessionHand;
  /** The thread on which an actor lives, by its row. */
  threadOf(row: number): number;
  ref(address: string): ActorRef;
  /** Called when a thread's batches repeatedly fail verification. */
  onForged(accused: Accused): void;
}

/** The trust service of a mesh whose trust level is not `off`. */
export class TrustService {
  readonly #trust: MeshTrust;
  readonly #ports: TrustServicePorts;
  /** The public API. */
  readonly trust: Trust;
  #stopTicker: (() => void) | undefined;

  /** `nodes` holds the options for joining other nodes, with which this node then shares a root. */
  constructor(
    options: Omit<MeshTrustOptions, "nowMs" | "root">,
    nodes: NodeOptions | undefined,
    ports: TrustServicePorts,
  ) {
    const { clock, hand } = ports;
    const root = nodes && (() => joinedRoot(nodes, options.env));
    const trust = new MeshTrust({ ...options, root, nowMs: clock.nowMs() });
    this.#trust = trust;
    this.#ports = ports;
    this.trust = {
      status: () => trust.status(),
      refresh: () => trust.refresh(clock.nowMs(), hand),
      grant: (tokenRequest) => trust.tokens.grant(tokenRequest, clock.nowMs()),
      narrow: (token, tokenRequest) => trust.tokens.narrow(token, tokenRequest, clock.nowMs()),
      read: (token) => trust.tokens.read(token, clock.nowMs()),
      evidence: (address, { withinMs = 10_000 } = {}) =>
        trust.evidence(ports.ref(address), withinMs, () => clock.nowMs()),
    };
  }

  /** Trust between this node and others. */
  get nodes(): NodeTrust {
    return this.#trust.nodes;
  }

  /** The plan that every thread receives. */
  get plan(): TrustPlan {
    return this.#trust.plan;
  }

  /** Opens a session for a thread's incarnation. */
  readonly openSession = (thread: number, epoch: number): Session =>
    this.#trust.open(thread, epoch, this.#ports.clock.nowMs());

  /** Starts the timer that renews due keys, picks up key changes, and reports forging threads. */
  begin(log: Log): void {
    const { kept, level } = this.#trust.status();
    const periodMs = kept || level !== "nodes" ? TICK_MS : RENEWAL_TICK_MS;
    this.#stopTicker = startTicker(
      () => periodMs,
      () => this.#tick(log),
    );
  }

  end(): void {
    this.#stopTicker?.();
  }

  #tick(log: Log): void {
    const nowMs = this.#ports.clock.nowMs();
    this.#trust.tick(nowMs, this.#ports.hand, log);
    for (const accused of this.#trust.accused(nowMs)) this.#ports.onForged(accused);
  }

  /** Delegates a token at the request of an agent on `thread`. */
  delegateToken(thread: number, request: PassOnRequest): Uint8Array {
    const isOnThread = (row: number): boolean => this.#ports.threadOf(row) === thread;
    return this.#trust.tokens.delegateToken(request, isOnThread, this.#ports.clock.nowMs());
  }
}
