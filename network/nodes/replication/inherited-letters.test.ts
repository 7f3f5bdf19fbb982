import { expect, test } from "vitest";
import { InheritedLetters } from "./inherited-letters.ts";

const OLD = { isHeir: false };
const NEW = { isHeir: false, dropsMovedLetters: true };

test.each([
  ["returns with 0.4.0", [{ "j-1": OLD }, { "j-1": OLD }], 1],
  ["returns with this release, and is then rolled back", [{ "j-1": NEW }, { "j-1": OLD }], 0],
  ["returns without its disk", [{ k: OLD }], 0],
  ["is lost again", [{ "j-1": { isHeir: true } }], 0],
])("a dead letter stays on one node if its lost node %s", (_, registers, drops) => {
  const dropped = [];
  const config = { current: {} };
  const endpoint = { dropLetters: (letters) => dropped.push(...letters) };
  const inherited = new InheritedLetters({ config, endpoint });
  inherited.add("j", [{ origin: 1, sequence: 2 }]);
  for (const journals of registers) {
    config.current = { journals };
    inherited.poll();
  }
  expect(dropped).toHaveLength(drops);
});
