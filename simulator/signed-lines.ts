import type { Clock } from "../actors/ports.ts";
import type { NodeBus } from "../remote/node-bus.ts";
import { SignedBus } from "../remote/signed-bus.ts";
import { NodeTrust } from "../runtime/trust/node-trust.ts";
import { RevokedRows } from "../runtime/trust/revoked-rows.ts";
import { passingConductor, passingRoot } from "../runtime/trust/session-office.ts";
import { TrustMemory } from "../runtime/trust/trust-plan.ts";

/** Wraps node connections so that they sign and verify messages, as they do by default, under one new root key. */
export function signedLines(clock: Clock): (line: NodeBus) => NodeBus {
  const root = passingRoot();
  return (bus) => {
    const conductor = passingConductor(clock.nowMs(), root);
    const memory = new TrustMemory(new SharedArrayBuffer(TrustMemory.bytes(1, 1)), 1, 1);
    const plan = {
      level: "boundary",
      meshId: root.meshId,
      root: conductor.chain[0],
      memory: new SharedArrayBuffer(0),
      tap: new SharedArrayBuffer(0),
    } as const;
    const trust = new NodeTrust(plan, memory, () => conductor, new RevokedRows(memory, 1, 1));
    return new SignedBus({ bus, trust, clock, onRefused() {} });
  };
}
