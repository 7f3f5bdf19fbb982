import { expect, test } from "vitest";
import { nodesFormula } from "./scale-formula.ts";

test("the formula recovers the three terms that the figures were built from", () => {
  const figure = (nodes: number): number => 7 + 3 * (nodes - 1) + (40 * (nodes - 1)) / nodes;
  const formula = nodesFormula([1, figure(1)], [2, figure(2)], [5, figure(5)]);
  for (const nodes of [1, 2, 5, 10, 33]) expect(formula(nodes)).toBeCloseTo(figure(nodes), 9);
});
