import type { Clock } from "../../api/actor/ports.ts";
import type { NodeBus } from "../../network/nodes/transport/node-bus.ts";
import { signedBus } from "../../network/nodes/transport/signed-bus.ts";
import { NodeTrust } from "../../trust/authority/node-trust.ts";
import { RevokedRows } from "../../trust/authority/revoked-rows.ts";
import { ephemeralConductor, passingRoot } from "../../trust/authority/session-issuer.ts";
import { TrustMemory } from "../../trust/lanes/trust-plan.ts";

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
