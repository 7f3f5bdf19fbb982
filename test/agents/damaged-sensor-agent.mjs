// Reports every message as damaged.
import { conflict, defineAgent } from "mesh-30k";

export const sensor = defineAgent({
  init: () => ({}),
  receive: () => conflict({ type: "HASH_MISMATCH", expected: "aa", received: "bb" }),
});
