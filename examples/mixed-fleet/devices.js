// 16 containers, 8 GPU workers, 10 Pis and the screens of 2 people join the mesh. In a real fleet, each is a separate program.
import { setTimeout as sleep } from "node:timers/promises";
import { joinMesh } from "mesh-30k/client";

const FLEET = [
  { kind: "container", count: 16, prepareMs: 200 },
  { kind: "gpu", count: 8, prepareMs: 100 },
  { kind: "pi", count: 10, prepareMs: 150 },
  { kind: "person", count: 2, prepareMs: 0 },
];
/** What each device has switched to. */
const current = new Map();

process.on("disconnect", () => process.exit());
const joins = FLEET.flatMap(({ kind, count, prepareMs }) =>
  Array.from({ length: count }, (_, i) =>
    joinMesh({
      url: process.env.MESH_URL,
      joinToken: process.env.JOIN_TOKEN,
      kind,
      key: `n${i + 1}`,
      keyStore: new Map(), // a real device keeps its key in a file, which is the default
      onStatus() {},
      receive: () => sleep(prepareMs),
      act: (message, ctx) => void current.set(`${ctx.kind}:${ctx.key}`, message),
    }),
  ),
);
await Promise.all(joins);
process.send("joined");
