/** Carries the ids of the latest requests to services from a graceful stop to the next start. */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { isRecord, parseJson } from "../coordination/primitives/values.ts";
import type { SentRequests } from "../network/devices/services/session.ts";
import { readIfPresent, replaceFile } from "../platform/files/atomic-write.ts";

const FORMAT = 1;
const FILE = "sent-requests.json";

/**
 * Reads the file and deletes it, because it is wrong from the next request on. Undefined if it is missing or not valid,
 * which means that any unfinished request may have been sent.
 */
export function takeSentRequests(dataDir: string): SentRequests | undefined {
  const path = join(dataDir, FILE);
  const text = readIfPresent(path);
  if (text === undefined) return undefined;
  rmSync(path, { force: true });
  const file = parseJson(text);
  const sent = isRecord(file) && file.format === FORMAT ? file.sent : undefined;
  return isRecord(sent) && Object.values(sent).every(Array.isArray)
    ? (sent as SentRequests)
    : undefined;
}

/** Writes the file. Call it when no further request can be sent. Throws the file system's error. */
export function keepSentRequests(dataDir: string, sent: SentRequests): void {
  replaceFile(join(dataDir, FILE), Buffer.from(`${JSON.stringify({ format: FORMAT, sent })}\n`));
}
