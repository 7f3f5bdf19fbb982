/** What a worker asks of the main thread. */

import type { RaisedTiers } from "./admission/call-tiers.ts";
import type { ArgumentRequest } from "./arguments/argument-store.ts";
import type { FeatureRequest } from "./calls/code-features.ts";
import type { DeliveryRequest } from "./calls/delivery-holds.ts";
import type { FetchRequest } from "./calls/large-results.ts";
import type { CopyResetRequest } from "./calls/protocol.ts";
import type { EventRequest } from "./events/notices.ts";
import type { GroupRequest } from "./groups/group-rpc.ts";
import type { FieldRequest } from "./loading/field-requests.ts";
import type { DeviceRequest } from "./remote/protocol.ts";
import type { StoreAccess } from "./stores/store.ts";
import { type StoreRequest, serveStore } from "./stores/store-rpc.ts";
import { type BlockingReport, blockingLogger } from "./turns/blocking-actions.ts";

/** The requests that `NamedClient.serve` answers. */
export type ClientRequest =
  | ArgumentRequest
  | CopyResetRequest
  | DeliveryRequest
  | GroupRequest
  | EventRequest
  | FeatureRequest
  | FetchRequest
  | FieldRequest
  | RaisedTiers;

/** Any request from a worker to main. */
export type MainRequest = ClientRequest | StoreRequest | DeviceRequest | BlockingReport;

/** The components on main that answer workers' requests. */
export interface MainServers {
  readonly store: StoreAccess;
  client(request: ClientRequest): Promise<unknown>;
  devices(request: DeviceRequest): unknown;
  warn(fields: object, text: string): void;
}

/**
 * Makes the function that passes each request of a worker to its component, and rejects with that component's error.
 */
export function mainServer(servers: MainServers): (request: unknown) => Promise<unknown> {
  const logBlocking = blockingLogger(servers.warn);
  return async (given) => {
    const request = given as MainRequest;
    switch (request.type) {
      case "store":
        return serveStore(servers.store, request);
      case "poll devices":
      case "send to devices":
        return servers.devices(request);
      case "blocking action":
        return logBlocking(request);
      default:
        return servers.client(request);
    }
  };
}
