// The default trust level signs nothing between threads, and still gives evidence on request.
import { expect, test } from "vitest";
import { verifyEvidence } from "../../base/trust/crypto/evidence.ts";
import { call, settled, startMesh } from "../support/mesh.ts";

const NEAR = "sector-1/cluster-1/agent-1";
const FAR = "sector-4/cluster-1/agent-1";
const OTHER = "sector-4/cluster-1/agent-2";
const message = { do: "nothing" };

test("only the message that evidence waits for is signed, also by a replaced worker", async () => {
  await using mesh = await startMesh("commanded");
  const { trust } = mesh;
  const check = { root: trust.status().root };
  await call(mesh, NEAR, { do: "tell", to: FAR, message });
  await settled(mesh);
  expect(trust.status()).toMatchObject({ level: "nodes", signed: 0, verified: 0 });

  const fromMain = trust.evidence(FAR);
  for (const target of [OTHER, FAR, FAR, OTHER])
    mesh.tell(target, target === FAR ? message : { do: "seen" });
  expect(verifyEvidence(await fromMain, check)).toMatchObject({ target: mesh.ref(FAR), thread: 0 });

  await mesh.kill("worker-1");
  await settled(mesh);
  const fromWorker = trust.evidence(FAR, { withinMs: 20_000 });
  await call(mesh, NEAR, { do: "tell", to: FAR, message });
  const evidence = await fromWorker;
  expect(verifyEvidence(evidence, check)).toMatchObject({
    kind: "tell",
    sender: mesh.ref(NEAR),
    target: mesh.ref(FAR),
    thread: 1,
    epoch: 2,
  });
  const altered = evidence.frame.slice(0, -1) + (evidence.frame.endsWith("0") ? "1" : "0");
  expect(verifyEvidence({ ...evidence, frame: altered }, check)).toBe("proof");

  await call(mesh, NEAR, { do: "tell", to: FAR, message });
  expect(trust.status()).toMatchObject({ signed: 2, verified: 0 });
});
