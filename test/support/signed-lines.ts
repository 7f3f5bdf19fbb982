import type { Clock } from "../../base/api/actor/ports.ts";
import { NodeTrust } from "../../base/trust/authority/node-trust.ts";
import { RevokedRows } from "../../base/trust/authority/revoked-rows.ts";
import { ephemeralConductor, passingRoot } from "../../base/trust/authority/session-issuer.ts";
import { TrustMemory } from "../../base/trust/lanes/trust-plan.ts";
import type { NodeBus } from "../../features/network/nodes/transport/node-bus.ts";
import { signedBus } from "../../features/network/nodes/transport/signed-bus.ts";

/** Wraps node connections so that they sign and verify messages, as they do by default, under one new root key. */
export function signedLines(clock: Clock): (line: NodeBus) => NodeBus {
  const root = passingRoot();
  return (bus) => {
    const conductor = ephemeralConductor(clock.nowMs(), root);
    const memory = new TrustMemory(new SharedArrayBuffer(TrustMemory.bytes(1, 1)), 1, 1);
    const plan = {
      level: "boundary",
      meshId: root.meshId,
      root: conductor.chain[0],
      memory: new SharedArrayBuffer(0),
      tap: new SharedArrayBuffer(0),
    } as const;
    const trust = new NodeTrust(plan, memory, () => conductor, new RevokedRows(memory, 1, 1));
    return signedBus({ bus, trust, clock, onRefused() {} });
  };
}
