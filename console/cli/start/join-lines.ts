/** What `start` says about joining. */
import type { Mesh } from "../../../base/api/mesh/mesh-api.ts";
import { joinTokenFile } from "../../../runtime/data/join-tokens.ts";
import type { Settings } from "../../command/settings.ts";
import { unmatchedRemark } from "../../reports/unmatched-names.ts";
import { formatCount } from "../../terminal/format.ts";

/** One line for each remote kind, with its address and generated token. A token that the user gave is not shown. */
export function joinLines(
  { devices }: Mesh,
  { remoteKinds, data }: Pick<Settings, "remoteKinds" | "data">,
  httpUrl: string | undefined,
): string[] {
  const url = httpUrl && `${new URL(httpUrl).origin.replace(/^http/, "ws")}/join`;
  const where =
    url === undefined
      ? "cannot join by WebSocket, because HTTP is off; they join"
      : `join at ${url}`;
  return Array.from(devices?.kinds.values() ?? [], ({ name, joinToken, mqtt, http, docker }) => {
    if (http) return `${name} has ${formatCount(Object.keys(http.members).length, "HTTP service")}`;
    const engine = devices?.services?.engines?.().find(({ kind }) => kind === name);
    if (engine) {
      const restarts = docker?.restart ? "restarts those that are unhealthy" : "restarts none";
      return `${name} has ${formatCount(engine.running, "running container")} at ${engine.socket}, and ${restarts}${unmatchedRemark(engine)}`;
    }
    if (mqtt) return `devices of ${name} join through the MQTT broker ${new URL(mqtt.url).host}`;
    const token =
      remoteKinds?.[name]?.joinToken === undefined
        ? `the join token ${joinToken} (kept in ${joinTokenFile(data, name)})`
        : "the configured join token";
    return `devices of ${name} ${where} with ${token}`;
  });
}
