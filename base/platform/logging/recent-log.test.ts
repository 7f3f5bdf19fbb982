import { assert, test } from "vitest";
import { RECENT_LINES, RecentLog, recentLogMemory } from "./recent-log.ts";

const line = (fields: object) => JSON.stringify({ level: 40, time: 1, thread: "main", ...fields });

test("keeps the newest lines of all writers, oldest first", () => {
  const memory = recentLogMemory();
  const writers = [new RecentLog(memory), new RecentLog(memory)];
  assert.deepEqual(writers[0].read(), []);
  for (let n = 0; n < RECENT_LINES + 5; n++) writers[n % 2].add(line({ msg: "é", n }));
  const entries = new RecentLog(memory).read();
  assert.deepEqual(
    entries.map(({ fields }) => fields.n),
    Array.from({ length: RECENT_LINES }, (_, n) => n + 5),
  );
  assert.deepInclude(entries[0], { timeMs: 1, level: "warn", thread: "main", message: "é" });
});

test("shortens a long line and says so", () => {
  const log = new RecentLog(recentLogMemory());
  log.add(line({ msg: "long text", stack: "€".repeat(100_000) }));
  log.add(line({ msg: "many values", values: Array(10_000).fill(1) }));
  const [text, values] = log.read();
  assert.match(text.fields.stack, /^€+…$/);
  assert.isTrue(text.fields.truncated);
  assert.deepInclude(values, { message: "many values", fields: { truncated: true } });
});
