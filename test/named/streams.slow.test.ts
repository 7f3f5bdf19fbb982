import { describe, expect, test } from "vitest";
import { createMesh, until } from "../support/mesh.ts";

const kinds = new URL("../agents/group-kinds.mjs", import.meta.url);
const start = () => createMesh({ kinds, maxActive: 64, workers: 2, log: "silent" });
const closed = (agent) => expect.poll(async () => (await agent.read()).closed, POLL).toBe(1);
const POLL = { timeout: 20_000 };

async function collect(stream) {
  const values = [];
  for await (const value of stream) values.push(value);
  return values;
}

describe("a generator action", () => {
  test("runs only as far as it is read, lets other calls in, and ends with its caller's loop", async () => {
    const mesh = await start();
    const feed = mesh.get("feed", "a");
    for await (const value of feed.count()) {
      expect(await feed.read()).toMatchObject({ made: value + 1, closed: 0 });
      if (value === 3) break;
    }
    expect(await feed.read()).toMatchObject({ made: 4, closed: 1 });
    const stream = feed.count(1);
    expect([await stream.next(), await stream.next()]).toEqual([
      { done: false, value: 0 },
      { done: true, value: "end" },
    ]);
    expect(await collect(feed.checked(7))).toEqual([7]);
    await expect(collect(feed.checked("7"))).rejects.toMatchObject({ code: "MESH_INVALID_INPUT" });
    expect(() => mesh.get("feed", "a", { oneWay: true }).count()).toThrow(/is a stream/);
    await expect(collect(mesh.get("feed", "b").large())).rejects.toMatchObject({
      code: "MESH_PAYLOAD_TOO_LARGE",
    });
    await closed(mesh.get("feed", "b"));
  });

  test("commits each step, and never reads a change that was rolled back", async () => {
    const feed = (await start()).get("feed", "a");
    await expect(collect(feed.write("a", "b", "!"))).rejects.toMatchObject({ code: "BAD_WORD" });
    expect((await feed.read()).lines).toEqual([{ text: "ab" }]);
    const stream = feed.write("x", "y", "z");
    await stream.next();
    await expect(feed.fail(false)).rejects.toThrow("failed");
    expect((await stream.next()).value).toBe("xy");
    await expect(feed.fail(true)).rejects.toThrow("failed");
    await expect(stream.next()).rejects.toMatchObject({ code: "MESH_STREAM_LOST" });
    expect((await feed.read()).lines).toEqual([{ text: "ab" }, { text: "xy" }]);
  });

  test("is cancelled by an abort or a timeout, also through a relay", async () => {
    const mesh = await start();
    expect(await collect(mesh.get("feed", "relay").relay("whole", 3))).toEqual([0, 10, 20]);
    for await (const _ of mesh.get("feed", "relay").relay("left")) break;
    await closed(mesh.get("feed", "left"));
    for (const isWaiting of [false, true]) {
      const key = `aborted ${isWaiting}`;
      const abort = new AbortController();
      const stream = mesh.get("feed", "relay", { signal: abort.signal }).relay(key, 9, 25_000);
      await stream.next();
      const next = isWaiting && stream.next();
      const row = mesh.address(mesh.named.rowOf(`feed:${key}`));
      if (isWaiting)
        await expect.poll(async () => JSON.stringify(await mesh.why(row)), POLL).toContain(key);
      abort.abort(new Error("enough"));
      await expect(next || stream.next()).rejects.toThrow("enough");
      await closed(mesh.get("feed", key));
    }
    await expect(
      collect(mesh.get("feed", "slow", { timeoutMs: 1000 }).count(9, 25_000)),
    ).rejects.toMatchObject({ code: "MESH_TIMEOUT" });
    await closed(mesh.get("feed", "slow"));
  });

  test("keeps its agent loaded, but not once it is abandoned or stuck", async () => {
    const mesh = await start();
    const kept = mesh.get("brief", "kept").count();
    await kept.next();
    const abandoned = mesh.get("brief", "a", { streamIdleMs: 50 }).count();
    await abandoned.next();
    await until("it is unloaded", () => mesh.named.rowOf("brief:a") < 0);
    await closed(mesh.get("brief", "a"));
    await expect(abandoned.next()).rejects.toMatchObject({ code: "MESH_STREAM_LOST" });
    expect((await kept.next()).value).toBe(1);
    const stuck = mesh.get("feed", "stuck", { timeoutMs: 500 }).stuck();
    await expect(collect(stuck)).rejects.toMatchObject({ code: "MESH_TIMEOUT" });
    expect((await mesh.get("feed", "stuck").read()).made).toBe(0);
  });

  test("fails when its worker dies, and its committed steps stay", async () => {
    const mesh = await start();
    const feed = mesh.get("feed", "a");
    const stream = feed.count();
    await stream.next();
    await stream.next();
    const { worker } = await mesh.inspect(mesh.address(mesh.named.rowOf("feed:a")));
    await mesh.kill(worker);
    await until("it is replaced", () => mesh.status().workers.some((each) => each.restarts > 0));
    await expect(stream.next()).rejects.toMatchObject({ code: "MESH_STREAM_LOST" });
    expect((await feed.read()).made).toBe(2);
  });
});
