import { afterEach, assert, beforeEach, test, vi } from "vitest";
import { type BackoffBroadcast, broadcastBackoff } from "./backoff-broadcast.ts";
import { PAUSE_BYTES, SharedBackoff } from "./shared-backoff.ts";

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

test("a node that joins during a backoff observes it too, and nothing is sent once it has ended", () => {
  const clock = { nowMs: () => Date.now() };
  const heard = new Map<BackoffBroadcast, (word: unknown) => void>();
  let told = 0;
  const join = (): { pause: SharedBackoff; teller: BackoffBroadcast } => {
    const pause = new SharedBackoff(new SharedArrayBuffer(PAUSE_BYTES), 0);
    let hear = (_word: unknown): void => {};
    const tellOthers = (_name: string, word: unknown): void => {
      told++;
      for (const [other, listener] of heard) if (other !== teller) listener(word);
    };
    const onTold = (_name: string, listener: typeof hear): void => {
      hear = listener;
    };
    const nodes = { tellOthers, onTold };
    const teller: BackoffBroadcast = broadcastBackoff(pause, nodes, "0", clock);
    heard.set(teller, hear);
    return { pause, teller };
  };
  const [a, b] = [join(), join()];
  a.pause.begin(clock.nowMs() + 5_000);
  a.teller.tell();
  assert.equal(b.pause.waitMs(clock.nowMs()), 5_000);
  const c = join();
  vi.advanceTimersByTime(1_000);
  assert.equal(c.pause.waitMs(clock.nowMs()), 4_000);
  vi.advanceTimersByTime(9_000);
  assert.deepEqual([told, vi.getTimerCount()], [5, 0]);
});
