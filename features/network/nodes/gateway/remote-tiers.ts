/** Passes inherited tiers (see `features/named/admission/call-tiers.ts`) after the calls that have already left for another node. */

import { type ControlSender, REQUEST_MS } from "../../../../actors/messaging/control-sender.ts";
import type { PayloadReader } from "../../../../actors/messaging/payload-reader.ts";
import type { ThreadView } from "../../../../actors/thread/memory.ts";
import { sectorOfName } from "../../../../actors/thread/names.ts";
import { agentOf, isCall } from "../../../../base/api/named/call.ts";
import { attempt } from "../../../../base/coordination/primitives/values.ts";
import { leadOf } from "../../../../base/coordination/topology/topology.ts";
import type { Scheduler } from "../../../../base/platform/scheduler.ts";
import { outboundTierOf } from "../../../named/admission/call-tiers.ts";
import type { NodeRpc } from "../transport/node-rpc.ts";
import type { NodeGateway } from "./node-gateway.ts";
import type { SectorMap } from "./sector-map.ts";

const INHERIT_TIER = "agent.inheritTier";
/** Raises within this time share one scan of the held calls, ms. */
const BATCH_MS = 5;

/** The dependencies of {@link remoteTiers}. */
export interface RemoteTierParts {
  readonly view: ThreadView;
  readonly rpc: NodeRpc;
  readonly gateway: NodeGateway;
  readonly map: SectorMap;
  readonly requests: ControlSender;
  readonly payloadReader: PayloadReader;
  readonly later: Scheduler;
}

/** Answers the requests of other nodes, and returns the function that sends the tiers that have risen here. */
export function remoteTiers(parts: RemoteTierParts): () => void {
  const { view, rpc, gateway, map, requests, later } = parts;
  const { topology } = view;
  let isScheduled = false;

  rpc.handlers[INHERIT_TIER] = async (name: string, tier: number): Promise<void> => {
    const sector = sectorOfName(name, topology.sectors);
    await gateway.whenPlaced();
    if (!map.isHere(sector)) return;
    const lead = leadOf(topology, sector * topology.clustersPerSector);
    await requests.askInOrder(lead, { verb: "inherit-tier", name, tier }, REQUEST_MS);
  };

  function sendRaised(): void {
    isScheduled = false;
    for (const held of gateway.sentCalls()) {
      const tier = outboundTierOf(view, held.slot);
      if (tier <= held.sentTier) continue;
      held.sentTier = tier;
      const call = attempt(() => parts.payloadReader.decodeSlot(held.slot));
      if (!isCall(call)) continue;
      // The calls of a lost node are failed or sent again.
      rpc.ask(held.node as string, INHERIT_TIER, [agentOf(call), tier]).catch(() => {});
    }
  }

  return () => {
    if (!isScheduled) later(BATCH_MS, sendRaised);
    isScheduled = true;
  };
}
