import type { MessageTimer } from "./message-timer.ts";

/** Most timers in a list. Its search is then no slower than a map's. */
const MAX_LISTED = 4;

/**
 * An agent's timers in start order. Most agents have one or two, and a map would take more memory than those do. So a few
 * timers are a linked list, which is known by its first timer. Timers that have moved into a map stay there.
 */
export type TimerSet = MessageTimer | Map<number, MessageTimer> | undefined;

export function findTimer(set: TimerSet, key: number): MessageTimer | undefined {
  if (set instanceof Map) return set.get(key);
  let timer = set;
  while (timer !== undefined && timer.key !== key) timer = timer.next;
  return timer;
}

/** The caller may remove the current timer while it iterates. */
export function timersOf(set: TimerSet): Iterable<MessageTimer> {
  if (set instanceof Map) return set.values();
  const timers: MessageTimer[] = [];
  for (let timer = set; timer !== undefined; timer = timer.next) timers.push(timer);
  return timers;
}

/** Appends a new timer. Returns the set to use from now on. */
export function addTimer(set: TimerSet, timer: MessageTimer): TimerSet {
  if (set === undefined) return timer;
  if (set instanceof Map) return set.set(timer.key, timer);
  let last = set;
  let count = 1;
  for (; last.next !== undefined; count++) last = last.next;
  last.next = timer;
  if (count < MAX_LISTED) return set;
  const map = new Map<number, MessageTimer>();
  for (const each of timersOf(set)) {
    map.set(each.key, each);
    each.next = undefined;
  }
  return map;
}

/** Removes the timer, if the set has it. Returns the set to use from now on. */
export function removeTimer(set: TimerSet, timer: MessageTimer): TimerSet {
  if (set instanceof Map) {
    set.delete(timer.key);
    return set;
  }
  if (set === timer) return timer.next;
  let before = set;
  while (before !== undefined && before.next !== timer) before = before.next;
  if (before !== undefined) before.next = timer.next;
  return set;
}
