import { knownOptions } from "../../api/actor/known-options.ts";
import type { Clock, Log } from "../../api/actor/ports.ts";
import type { ActorRef } from "../../api/actor/ref.ts";
import type { NodeOptions } from "../../api/mesh/node-api.ts";
import type { Trust } from "../../api/services/trust-api.ts";
import { wallNowMs } from "../../platform/clock.ts";
import { startTicker } from "../../platform/ticker.ts";
import type { Session } from "../lanes/trust-plan.ts";
import type { Accused } from "./forgery-detector.ts";
import { joinedRoot } from "./join-secret.ts";
import { MeshTrust, type MeshTrustOptions, type SessionHand } from "./mesh-trust.ts";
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
export interface TrustService extends Pick<MeshTrust, "nodes" | "plan"> {
  /** The public API. */
  readonly trust: Trust;
  /** Opens a session for a thread's incarnation. */
  readonly openSession: (thread: number, epoch: number) => Session;
  /** Delegates a token at the request of an agent on `thread`. */
  delegateToken(thread: number, request: PassOnRequest): Uint8Array;
  /** Starts renewing due keys, picking up key changes and reporting forging threads. Returns what ends that. */
  begin(log: Log): () => void;
}

/** Creates the service. `nodes` holds the options for joining other nodes, with which this node then shares a root. */
export function openTrustService(
  options: Omit<MeshTrustOptions, "nowMs" | "root">,
  nodes: NodeOptions | undefined,
  { clock, hand, threadOf, ref, onForged }: TrustServicePorts,
): TrustService {
  const root = nodes && (() => joinedRoot(nodes, options.env));
  const dateMs = (): number => wallNowMs(clock);
  const trust = new MeshTrust({ ...options, root, nowMs: dateMs(), meshClockMs: clock.nowMs() });
  return {
    nodes: trust.nodes,
    plan: trust.plan,
    trust: {
      status: () => trust.status(),
      refresh: () => trust.refresh(dateMs(), hand),
      grant: (tokenRequest) => trust.tokens.grant(tokenRequest, dateMs()),
      narrow: (token, tokenRequest) => trust.tokens.narrow(token, tokenRequest, dateMs()),
      read: (token) => trust.tokens.read(token, dateMs()),
      evidence: (address, given = {}) => {
        const { withinMs = 10_000 } = knownOptions("options", given, { withinMs: "number" });
        return trust.evidence(ref(address), withinMs, () => clock.nowMs());
      },
    },
    openSession: (thread, epoch) => trust.open(thread, epoch, dateMs()),
    delegateToken: (thread, request) =>
      trust.tokens.delegateToken(request, (row) => threadOf(row) === thread, dateMs()),
    begin(log) {
      const { kept, level } = trust.status();
      const periodMs = kept || level !== "nodes" ? TICK_MS : RENEWAL_TICK_MS;
      const tick = (): void => {
        trust.tick(dateMs(), hand, log);
        for (const accused of trust.accused(clock.nowMs())) onForged(accused);
      };
      return startTicker(() => periodMs, tick);
    },
  };
}
