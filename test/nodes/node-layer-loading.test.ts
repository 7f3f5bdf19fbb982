import { readdirSync, readFileSync } from "node:fs";
import { expect, test } from "vitest";

const CHUNKS = new URL("../../dist/chunks/", import.meta.url);

/** The code of a built chunk and of all that it imports statically. */
function loadedBy(chunk: string): string {
  const name = readdirSync(CHUNKS).find(
    (file) => file.startsWith(`${chunk}-`) && file.endsWith(".js"),
  );
  const files = new Set([new URL(String(name), CHUNKS).href]);
  let code = "";
  for (const file of files) {
    const text = readFileSync(new URL(file), "utf8");
    code += text;
    for (const [, path] of text.matchAll(/^import (?:[^;]* from )?"(\.[^"]+)";/gm))
      files.add(new URL(path, file).href);
  }
  return code;
}

test("starting a single-node mesh loads none of the multi-node classes", () => {
  const single = ["boot-mesh", "assemble-mesh", "backed-up-mesh"].map(loadedBy).join("");
  const multi = loadedBy("node-layer");
  const names = ["NodeLayer", "NodeClient", "NodeGateway", "NodeRpc", "SectorLeases"];
  const definedIn = (code: string) =>
    names.filter((name) => new RegExp(`\\b${name} = class\\b`).test(code));
  expect(definedIn(multi)).toEqual(names);
  expect(definedIn(single)).toEqual([]);
  expect(single).toMatch(/\bThreadedMesh = class\b/);
});
