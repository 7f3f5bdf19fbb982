import { copyFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { temporaryDirectory } from "../test/support/named.ts";
import { takeSentRequests } from "./sent-requests-file.ts";

const FIXTURE = new URL("../test/fixtures/sent-requests-1.json", import.meta.url);

test("a file of format 1 is read once, and a damaged one vouches for nothing", () => {
  const dataDir = temporaryDirectory();
  const path = join(dataDir, "sent-requests.json");
  copyFileSync(FIXTURE, path);
  expect(takeSentRequests(dataDir)).toEqual({
    "service:auth": ["gJydMu_IEsGiEb8AuICOHU", "VVfbpGWpymGoQUk_eLDpc9"],
    "service:mail": [],
  });
  expect(takeSentRequests(dataDir)).toBeUndefined();
  writeFileSync(path, '{"format":1,"sent":{"service:au');
  expect(takeSentRequests(dataDir)).toBeUndefined();
});
