import { expect, test } from "vitest";
import type { Mesh } from "../../../base/api/mesh/mesh-api.ts";
import { agentOf } from "./fork-command.ts";

const meshOf = (module: string, agentOptions?: object) =>
  ({ modules: [module], agentOptions }) as unknown as Mesh;

test("a fork of the package's trace agents gets their traces", () => {
  const { href } = new URL("../../../testing/demo/trace-agent.ts", import.meta.url);
  expect(agentOf(meshOf(href))).toEqual({});
  expect(agentOf(meshOf(href, { traces: "/srv/traces" }))).toEqual({ MESH_TRACES: "/srv/traces" });
});

test("a user's module of the same name is not replaced by the package's", () => {
  const own = "file:///srv/app/demo/trace-agent.js";
  expect(agentOf(meshOf(own))).toEqual({ MESH_AGENT: "/srv/app/demo/trace-agent.js" });
  expect(() => agentOf(meshOf(own, { traces: "/srv/traces" }))).toThrow("--agent or --config");
});
