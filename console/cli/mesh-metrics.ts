import type { Mesh } from "../../base/api/mesh/mesh-api.ts";

/**
 * This node's metrics in the Prometheus text format, for a route of your own server. They name your kinds and actions, so
 * keep that route private.
 *
 * @example
 * app.get("/metrics", async (_request, response) => response.type("text/plain").send(await meshMetrics(mesh)));
 */
export async function meshMetrics(mesh: Mesh): Promise<string> {
  const { allMetricsOf } = await import("../reports/metrics.ts");
  return allMetricsOf(mesh);
}
