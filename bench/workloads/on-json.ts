import assert from "node:assert/strict";
import { nowMs } from "../harness/threads.ts";
import { STATES } from "../named/states.ts";
import type { NamedWorkload, Prepared } from "./workload.ts";

/** Each change parses a state's JSON text and writes it again, on one thread, without messages or a disk. */
export function onJson({ state, agents, each }: NamedWorkload & { kind: "changes" }): Prepared {
  const { make, change } = STATES[state];
  const texts = Array.from({ length: agents }, () => JSON.stringify(make()));
  let count = 0;
  return {
    async run() {
      const startMs = nowMs();
      for (const end = count + each; count < end; count++)
        for (const [index, text] of texts.entries()) {
          const parsed = JSON.parse(text);
          assert.equal(change(parsed as never), count + 1);
          texts[index] = JSON.stringify(parsed);
        }
      return nowMs() - startMs;
    },
    async stop() {},
  };
}
