/** `mesh-30k/testing`: runs agents on the real runtime, on the calling thread and in virtual time. */
import type { WithTree, WithTreeOptions } from "../base/api/mesh/tree-access.ts";
import { checkNodeVersion } from "../base/platform/node-version.ts";
import type {
  AgentDefinition,
  AgentTestMesh,
  Definitions,
  TestAgents,
  TestMesh,
  TestMeshOptions,
  TreeTestMesh,
} from "./test-mesh-api.ts";

export type { FaultMixName } from "./fault-mixes.ts";
export type { ScriptedLlm, ScriptedReply, ScriptedRequest, ScriptStep } from "./scripted-model.ts";
export type {
  AgentDefinition,
  AgentTestMesh,
  Definitions,
  NextTree,
  Scenario,
  TestAgents,
  TestClientOptions,
  TestControls,
  TestDeviceOptions,
  TestLink,
  TestLinkOptions,
  TestLinks,
  TestMesh,
  TestMeshOptions,
  TreeTestMesh,
} from "./test-mesh-api.ts";

/**
 * Starts a mesh for a test. It behaves like one with a `dataDir`, but has no threads or files, and need not be stopped.
 * Virtual time passes only in `advance` and `settle`, and while an awaited call needs it. Rejects as `createMesh` does.
 *
 * @example
 * const mesh = await testMesh({ kinds: { lamp } });
 * await mesh.get("lamp", "porch").flash("red");
 * await mesh.advance(60_000);
 * await mesh.crash();
 */
export function testMesh<Kinds extends object>(
  options: TestMeshOptions & { readonly kinds: Kinds; readonly agent?: undefined },
): Promise<TestMesh<Kinds>>;
export function testMesh<State, Message, Answer>(
  options: TestMeshOptions & {
    readonly agent: AgentDefinition<State, Message, Answer>;
    readonly kinds?: undefined;
    readonly tree?: undefined;
  },
): Promise<AgentTestMesh<Message, Answer>>;
/** With a `tree`, `agent` has its roles: an imported module, or `{ gateway, pump }`. One stands in for a role's own `agent` too. */
export function testMesh<Roles extends object>(
  options: WithTreeOptions<TestMeshOptions, NoInfer<Roles>> & {
    readonly agent: Roles;
    readonly kinds?: undefined;
  },
): Promise<TreeTestMesh<Roles>>;
export function testMesh<Kinds extends object, Roles extends object>(
  options: WithTreeOptions<TestMeshOptions, NoInfer<Roles>> & {
    readonly kinds: Kinds;
    readonly agent: Roles;
  },
): Promise<WithTree<TestMesh<Kinds>, Roles>>;
export function testMesh<Kinds extends object, State, Message, Answer>(
  options: TestMeshOptions & {
    readonly kinds: Kinds;
    readonly agent: AgentDefinition<State, Message, Answer>;
  },
): Promise<TestMesh<Kinds> & TestAgents<Message, Answer>>;
export async function testMesh(options: TestMeshOptions & Definitions): Promise<unknown> {
  checkNodeVersion();
  const [{ readTestOptions }, { TestRun }] = await Promise.all([
    import("./options.ts"),
    import("./test-run.ts"),
  ]);
  const run = new TestRun(readTestOptions(options));
  await run.start();
  return run.mesh;
}
