import { assert, test } from "vitest";
import { BufferPool, behind } from "./buffer-pool.ts";

test("a joined buffer is complete, and its memory is not shared until it is released", () => {
  const memory = new BufferPool();
  const open: [joined: Uint8Array, expected: Buffer][] = [];
  for (let i = 0; i < 200; i++) {
    const first = Buffer.alloc((i * 7) % 50, i);
    const second = Buffer.alloc((i * 7919) % 300_000, i + 1);
    open.push([memory.join(first, second), Buffer.concat([first, second])]);
    for (const [joined, expected] of open) assert.isTrue(expected.equals(joined), `${i}`);
    const parts = [Buffer.alloc((i * 31) % 700, i + 2), Buffer.alloc((i * 17) % 700, i + 3)];
    for (const [joined, expected] of open)
      assert.isTrue(Buffer.concat([...parts, expected]).equals(behind(parts, joined)), `${i}`);
    if (i % 3 === 2) for (const [joined] of open.splice(0, 1 + (i % 5))) memory.release(joined);
  }
});

test("a small buffer that shares its memory with others, as in Node's pool, is never taken for a pooled one", () => {
  const memory = new BufferPool();
  const shared = new Uint8Array(1 << 17).fill(7);
  for (let at = 0; at < 4096; at += 8) {
    const small = shared.subarray(at, at + 100);
    behind([Buffer.alloc(8, 1)], small);
    memory.release(small);
    memory.join(Buffer.alloc(8, 2), Buffer.alloc(1 << 16, 3));
  }
  assert.isTrue(shared.every((byte) => byte === 7));
});
