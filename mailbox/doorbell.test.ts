import { expect, test } from "vitest";
import { lieDown, nextRing, ringDoorbell, standUp } from "./doorbell.ts";
import { CONTROL_PARKED, CONTROL_WORDS } from "./layout.ts";

function newControl(): Int32Array {
  return new Int32Array(new SharedArrayBuffer(CONTROL_WORDS * 4));
}

/** Fails instead of hanging. The timeout is far longer than any wake-up. */
async function rung(ring: Promise<unknown> | undefined): Promise<unknown> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise((_, reject) => {
    timer = setTimeout(() => reject(new Error("nobody rang")), 10_000);
  });
  try {
    return await Promise.race([ring, late]);
  } finally {
    clearTimeout(timer);
  }
}

test("ringing wakes a parked thread and marks it as awake", async () => {
  const control = newControl();
  lieDown(control);
  const ring = nextRing(control);
  expect(ring).toBeInstanceOf(Promise);
  ringDoorbell(control);
  expect(control[CONTROL_PARKED]).toBe(0);
  expect(await rung(ring)).toBe("ok");
});

test("a ring between parking and sleeping is not missed", () => {
  const control = newControl();
  lieDown(control);
  ringDoorbell(control);
  expect(nextRing(control)).toBeUndefined();
});

test("ringing an awake thread does nothing, and an unparked thread does not sleep", () => {
  const control = newControl();
  ringDoorbell(control);
  expect(control[CONTROL_PARKED]).toBe(0);
  lieDown(control);
  standUp(control);
  expect(nextRing(control)).toBeUndefined();
});

test("an abandoned wait does not consume the ring for the next one", async () => {
  const control = newControl();
  for (let i = 0; i < 3; i++) {
    lieDown(control);
    expect(nextRing(control)).toBeInstanceOf(Promise);
    standUp(control);
  }
  lieDown(control);
  const ring = nextRing(control);
  ringDoorbell(control);
  expect(await rung(ring)).toBe("ok");
});

test("another thread's doorbell does not wake this one", async () => {
  const memory = new SharedArrayBuffer(2 * CONTROL_WORDS * 4);
  const [mine, other] = [0, 1].map(
    (i) => new Int32Array(memory, i * CONTROL_WORDS * 4, CONTROL_WORDS),
  );
  lieDown(mine);
  lieDown(other);
  let heard = false;
  const ring = nextRing(mine);
  void ring?.then(() => {
    heard = true;
  });
  ringDoorbell(other);
  await new Promise((resolve) => setImmediate(resolve));
  expect(heard).toBe(false);
  expect(mine[CONTROL_PARKED]).toBe(1);
  ringDoorbell(mine);
  await rung(ring);
});
