import { MeshError } from "../../../base/api/actor/errors.ts";
import type { Log } from "../../../base/api/actor/ports.ts";
import type { NodeOptions } from "../../../base/api/mesh/node-api.ts";
import type { DeviceEndpoint } from "../../../base/api/named/device-access.ts";
import { errorText } from "../../../base/coordination/primitives/values.ts";
import { requiresTls, withoutLogin } from "../../../base/platform/nats-login.ts";
import { connectNats } from "../../../base/platform/nats-transport.ts";
import { natsListener } from "./nats-listener.ts";

/** Reconnect delay, ms. */
const AGAIN_MS = 250;
const LOOPBACK = /^(?:\w+:\/\/)?(?:localhost|127(?:\.\d+){3}|\[::1\])(?::\d+)?\/?$/i;

/** Whether nobody on the network can read what passes between these nodes and their servers. */
export function isPrivate(servers: readonly string[], tls: NodeOptions["tls"]): boolean {
  if (tls !== undefined || requiresTls(servers)) return true;
  return servers.every((server) => LOOPBACK.test(withoutLogin(server).trim()));
}

/** Lets devices join through the nodes' NATS server; see {@link natsListener}. Rejects with MESH_JOIN if that refuses the connection. */
export async function listenOnNats(
  options: NodeOptions,
  endpoint: DeviceEndpoint,
  log: Log,
): Promise<() => Promise<void>> {
  const { join = [], mesh = "mesh", name = "", tls } = options;
  const servers = typeof join === "string" ? join.split(",") : join;
  try {
    const nats = await connectNats("nodes", "@nats-io/transport-node", servers, options, {
      name: `mesh-30k ${name} devices`,
      reconnectTimeWait: AGAIN_MS,
      ignoreAuthErrorAbort: true,
    });
    return natsListener({ nats, mesh, isPrivate: isPrivate(servers, tls), endpoint, log });
  } catch (error) {
    const text = `nodes.join: cannot open the connection for devices: ${errorText(error)}`;
    throw new MeshError("MESH_JOIN", text, { cause: error });
  }
}
