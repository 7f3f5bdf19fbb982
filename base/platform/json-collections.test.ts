import { expect, test } from "vitest";
import { withCollections } from "./json-collections.ts";

const json = (value) => JSON.parse(JSON.stringify(value, withCollections));
const mapOf = (...keys) => new Map(keys.map((key, index) => [key, index]));

test("a Map becomes an object, and a Set an array", () => {
  expect(json([mapOf("a", 1), new Set(["b"])])).toEqual([{ a: 0, 1: 1 }, ["b"]]);
});

test.each([
  ["objects", [{ x: 1 }, { x: 2 }]],
  ["one object", [{ x: 1 }]],
  ["an object without a prototype", [Object.create(null)]],
  ["the same as text", [1, "1"]],
])("a Map keeps all its entries if its keys are %s", (_, keys) => {
  expect(json(mapOf(...keys))).toEqual(keys.map((key, index) => [key, index]));
});
