import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import type { ActorRef } from "../../index.ts";
import { startMesh } from "../harness/mesh.ts";
import { answer, question } from "../harness/processes.ts";
import type { DocumentMessage } from "./agents.ts";

/** Stored documents, of which one in `busyOneIn` passes edits to a document in the next cluster. */
export interface LoadQuestion {
  readonly directory: string;
  readonly workers: number;
  readonly documents: number;
  readonly busyOneIn: number;
  readonly loadMs: number;
}

/** The worst moments under that load. */
export interface LoadAnswer {
  /** The longest time from an ask that changes a state to its answer, which waits for the disk, ms. */
  readonly delayMs: number;
  /** The largest size of the journal, and the size of the documents, bytes. */
  readonly journalBytes: number;
  readonly stateBytes: number;
}

const DOCUMENT_BYTES = 60_000;
/** A document's slot in custody, twice: a turn saves its new state before the old one is freed. */
const CUSTODY_BYTES_A_DOCUMENT = 2 * 65_536;
const [DEFAULT_CUSTODY_BYTES, MAX_CUSTODY_BYTES] = [2 ** 26, 2 ** 30];
const MAX_CLUSTER_SIZE = 200;
const MIN_CLUSTERS = 8;
const SAMPLE_MS = 10;
const PATIENT = { timeoutMs: 300_000 };

answer(await underLoad(question<LoadQuestion>()));

async function underLoad(load: LoadQuestion): Promise<LoadAnswer> {
  const { directory, workers, busyOneIn } = load;
  const clusters = Math.max(MIN_CLUSTERS, Math.ceil(load.documents / MAX_CLUSTER_SIZE));
  const size = load.documents / clusters;
  const custodyBytes =
    2 ** Math.ceil(Math.log2((load.documents * CUSTODY_BYTES_A_DOCUMENT) / workers));
  const mesh = await startMesh("journal/agents", {
    tree: { shelf: { clusters, agents: { document: size } }, office: { agents: { counter: 1 } } },
    dataDir: directory,
    workers,
    custodyBytes: Math.min(MAX_CUSTODY_BYTES, Math.max(DEFAULT_CUSTODY_BYTES, custodyBytes)),
  });
  const documents = mesh.select("document") as readonly ActorRef<DocumentMessage>[];
  const filled = await Promise.all(
    documents.map((each, i) =>
      mesh.ask(
        each,
        { bytes: DOCUMENT_BYTES, next: documents[(i + size) % documents.length] },
        PATIENT,
      ),
    ),
  );
  assert.ok(filled.every(({ state }) => state === 1));
  const { handled } = mesh.status().messages;
  for (const [i, each] of documents.entries()) if (i % busyOneIn === 0) mesh.tell(each, undefined);

  let journalBytes = 0;
  const sampling = setInterval(() => {
    journalBytes = Math.max(journalBytes, mesh.journal?.status().bytes ?? 0);
  }, SAMPLE_MS);
  let delayMs = 0;
  let asks = 0;
  for (const endMs = performance.now() + load.loadMs; performance.now() < endMs;) {
    const askedMs = performance.now();
    const counted = await mesh.ask("office/counter", undefined, PATIENT);
    assert.ok(counted.state === 1 && counted.value === ++asks);
    delayMs = Math.max(delayMs, performance.now() - askedMs);
    await sleep(SAMPLE_MS);
  }
  clearInterval(sampling);
  assert.ok(mesh.status().messages.handled > handled + asks, "no document was edited");
  await mesh.stop({ deadlineMs: 0 });
  return { delayMs, journalBytes, stateBytes: documents.length * DOCUMENT_BYTES };
}
