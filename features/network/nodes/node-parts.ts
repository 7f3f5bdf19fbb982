import type { Clock, Log } from "../../../base/api/actor/ports.ts";
import type { Scheduler } from "../../../base/platform/scheduler.ts";
import type { JournalTail } from "../../../storage/journal/journal-tail.ts";
import type { NodeEndpoint } from "./gateway/node-endpoint.ts";
import type { LeaseWrite } from "./leases/lease-records.ts";
import type { SectorLeases } from "./leases/sector-leases.ts";
import type { SharedConfigStore } from "./replication/shared-config-store.ts";
import type { NodeBus } from "./transport/node-bus.ts";

interface AllParts {
  /** This node's name. */
  readonly name: string;
  readonly bus: NodeBus;
  readonly endpoint: NodeEndpoint;
  readonly leases: SectorLeases;
  readonly config: SharedConfigStore;
  /** This node's journal. */
  readonly tail: JournalTail;
  readonly write: (write: LeaseWrite) => void;
  readonly clock: Clock;
  readonly later: Scheduler;
  readonly wait: (ms: number) => Promise<void>;
  /** Runs `act` on the next iteration of the event loop. */
  readonly soon: (act: () => void) => void;
  readonly log: Log;
}

/** Some of the parts that a node's components share. Each component names those that it uses. */
export type NodeParts<Name extends keyof AllParts> = Pick<AllParts, Name>;
