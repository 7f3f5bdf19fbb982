import { expect, test } from "vitest";
import { seededRandom } from "../../base/platform/clock.ts";
import { MessageTimer, type TimerOwner } from "./message-timer.ts";
import { addTimer, findTimer, removeTimer, type TimerSet, timersOf } from "./timer-set.ts";

const owner = { cell: { self: 0, turn: Number.NaN } } as TimerOwner;
const timerOf = (key: number): MessageTimer => new MessageTimer(owner, key, "due", 0, false);
const keysOf = (set: TimerSet): number[] => Array.from(timersOf(set), ({ key }) => key);

test("finds and lists its timers as a map does, also after a timer is removed twice", () => {
  const random = seededRandom(1);
  for (let round = 0; round < 100; round++) {
    const expected = new Map<number, MessageTimer>();
    const started: MessageTimer[] = [];
    let set: TimerSet;
    for (let step = 0; step < 20; step++) {
      if (started.length === 0 || random.next() < 0.4) {
        const timer = timerOf(started.length + 1);
        started.push(timer);
        expected.set(timer.key, timer);
        set = addTimer(set, timer);
      } else {
        const timer = started[Math.floor(random.next() * started.length)];
        expected.delete(timer.key);
        set = removeTimer(set, timer);
      }
      expect(keysOf(set)).toEqual([...expected.keys()]);
      for (const { key } of started) expect(findTimer(set, key)).toBe(expected.get(key));
    }
  }
});

test.each([1, 4, 5, 9])("each of %i timers can be removed while they are listed", (count) => {
  let set: TimerSet;
  for (let key = 1; key <= count; key++) set = addTimer(set, timerOf(key));
  expect(set instanceof Map).toBe(count > 4);
  for (const timer of timersOf(set)) set = removeTimer(set, timer);
  expect(keysOf(set)).toEqual([]);
});
