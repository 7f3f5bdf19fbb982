// A program written against a release keeps compiling. The archive has the TypeScript examples and fixtures of 0.3.0.
import { execFileSync } from "node:child_process";
import { readdirSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { projectWith, ROOT } from "../support/project.ts";

const FLAGS = "--strict --noEmit --skipLibCheck --module nodenext --types node".split(" ");
const TSC = join(ROOT, "node_modules/typescript/bin/tsc");
const COMPILED = { code: 0, stdout: "", stderr: "" };

test("the typed programs of 0.3.0 compile against the built package", async () => {
  const { directory, node } = projectWith({});
  const archive = join(ROOT, "test/fixtures/0.3.0/typed-programs.tar.gz");
  execFileSync("tar", ["-xzf", archive, "-C", directory]);
  for (const name of ["zod", "react", "react-dom", "vite", "@vitejs", "fastify"])
    symlinkSync(join(ROOT, "node_modules", name), join(directory, "node_modules", name));
  const fixtures = readdirSync(join(directory, "test/fixtures"));
  expect(fixtures).toHaveLength(7);
  const files = fixtures.map((name) => `test/fixtures/${name}`);

  expect(await node(TSC, ...FLAGS, ...files, "examples/module-reload/counter.ts")).toEqual(
    COMPILED,
  );
  // Separately, because it declares its own type of user.
  expect(await node(TSC, "-p", "examples/board")).toEqual(COMPILED);
});

/** The types that 0.3.0 infers for each way to call its overloaded functions. */
const OVERLOADS = `
import { createMesh, defineAgent, defineKind, ready } from "mesh-30k";
import type { Devices, Mesh, MeshOptions, MeshWithKinds } from "mesh-30k";
import type { AskSelection, BroadcastOptions, CascadeOptions, ForecastOptions, GatherOptions } from "mesh-30k";
import { testMesh, type TestMesh } from "mesh-30k/testing";

type Same<A, B> = (<T>() => T extends A ? 1 : 2) extends <T>() => T extends B ? 1 : 2 ? true : false;
declare function gives<Expected>(): <Actual>(call: Promise<Actual>) => Same<Actual, Expected>;
type WithDevices<Named> = Named & { readonly devices: Devices };

const lamp = defineKind({ state: () => ({ on: false }), actions: { on: (ctx) => ctx.state.on } });
const agent = defineAgent({ init: () => 0, receive: (_, text: string) => ready(text.length) });
type Kinds = { lamp: typeof lamp };
const [kinds, remoteKinds] = ["./kinds.js", { bulb: {} }];
declare const options: MeshOptions;
declare const parsed: any;

gives<Mesh>()(createMesh({ agent: "./agent.js" })) satisfies true;
gives<Mesh>()(createMesh(options)) satisfies true;
gives<Mesh>()(createMesh(parsed)) satisfies true;
gives<Mesh>()(createMesh({ kinds: parsed })) satisfies true;
gives<Mesh>()(createMesh({ kinds: process.env.KINDS })) satisfies true;
gives<MeshWithKinds>()(createMesh({ kinds })) satisfies true;
gives<MeshWithKinds>()(createMesh({ ...options, kinds })) satisfies true;
gives<MeshWithKinds<Kinds>>()(createMesh<Kinds>({ kinds })) satisfies true;
gives<WithDevices<MeshWithKinds>>()(createMesh({ remoteKinds })) satisfies true;
gives<WithDevices<MeshWithKinds>>()(createMesh({ kinds, remoteKinds })) satisfies true;
gives<WithDevices<MeshWithKinds>>()(createMesh({ kinds, remoteKinds: parsed })) satisfies true;
gives<WithDevices<MeshWithKinds<Kinds>>>()(createMesh<Kinds>({ kinds, remoteKinds })) satisfies true;
gives<WithDevices<MeshWithKinds<Kinds>>>()(createMesh<Kinds>({ ...parsed, remoteKinds })) satisfies true;
type Selecting = GatherOptions | CascadeOptions | ForecastOptions | BroadcastOptions | AskSelection;
export const selectionOf = (options: Selecting): string | undefined => options.select;
export const fromReturnType: Promise<MeshWithKinds<Kinds>> = createMesh({ kinds });
export const mapped: Promise<Mesh>[] = [options].map(createMesh);

true satisfies Same<Parameters<typeof createMesh>, [options: MeshOptions]>;
true satisfies Same<ReturnType<typeof createMesh>, Promise<Mesh>>;
true satisfies Same<ReturnType<typeof createMesh<Kinds>>, Promise<MeshWithKinds<Kinds>>>;
({ kinds, remoteKinds }) satisfies Parameters<typeof createMesh<Kinds>>[0];

gives<TestMesh<Kinds>>()(testMesh<Kinds>({ kinds: { lamp } })) satisfies true;
({ kinds: { lamp }, agent: parsed }) satisfies Parameters<typeof testMesh>[0];
export const both = testMesh({ kinds: { lamp }, agent }).then((mesh) => mesh.get("lamp", "a").on());
`;

test("createMesh and testMesh infer the types that they did in 0.3.0", async () => {
  const { node } = projectWith({ "overloads.ts": OVERLOADS });
  expect(await node(TSC, ...FLAGS, "overloads.ts")).toEqual(COMPILED);
});

test("a mistyped option of a mesh with kinds is the only error, and names the right option", async () => {
  const { node } = projectWith({
    "typo.ts": `
      import { createMesh } from "mesh-30k";
      const mesh = await createMesh({ kinds: "./kinds.js", datadir: ".data" });
      mesh.get("lamp", "porch");`,
  });
  const { stdout } = await node(TSC, ...FLAGS, "typo.ts");
  expect(stdout.match(/error TS/g)).toHaveLength(1);
  expect(stdout).toContain("Did you mean to write 'dataDir'?");
});
