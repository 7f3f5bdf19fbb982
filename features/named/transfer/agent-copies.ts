/** Reads an agent's record and rows from the store as of one revision, while the agent may be saved again. */
import { closeChunks } from "../../../base/platform/files/file-chunks.ts";
import { turnOfEventLoop } from "../../../base/platform/scheduler.ts";
import { hasRows, readHead, withBody } from "../state/record.ts";
import { agentDamaged, isDamaged } from "../stores/damage.ts";
import { type Dump, FIRST_ROWS, readDump } from "../stores/dump.ts";
import { rangeAfter } from "../stores/ordered-keys.ts";
import { PAGE_BYTES, readWrites } from "../stores/row-writes.ts";
import type { StoredAgent } from "../stores/store.ts";
import type { TransferPorts } from "./ports.ts";
import type { Spool, SpooledBlock } from "./spool.ts";

/** How often to try reading an agent that keeps changing. After that, it is read from a dump of the whole store. */
const ATTEMPTS = 3;
const PAGE_ROWS = 1024;

/** An agent as of one commit. */
export interface AgentCopy {
  /** The agent's record, including its body. */
  readonly record: Buffer;
  /** The agent's table rows in key order, encoded as row writes and kept in the spool (a temporary file). */
  readonly pages: readonly SpooledBlock[];
}

/** Makes the copies of one export. */
export class AgentCopies implements Disposable {
  readonly #store: TransferPorts["store"];
  #dump: Dump | undefined;

  constructor(store: TransferPorts["store"]) {
    this.#store = store;
  }

  /**
   * Copies an agent's record and rows. Undefined if the agent was destroyed after `loaded` was read. Rejects with
   * MESH_AGENT_DAMAGED or the store's error.
   */
  async copy(loaded: StoredAgent, spool: Spool): Promise<AgentCopy | undefined> {
    const { name } = loaded;
    let stored: StoredAgent | undefined = loaded;
    for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
      const head = stored.record as Uint8Array;
      const record = await this.#whole(name, head);
      if (record !== undefined && !hasRows(record)) return { record, pages: [] };
      const pages = await this.#pages(name, spool);
      [stored] = await this.#store.load([name]);
      if (stored?.record === undefined) return undefined;
      if (Buffer.compare(stored.record, head) !== 0) continue;
      if (record === undefined)
        throw new Error("the store has the agent's record, but not its state");
      return { record, pages };
    }
    const earlier = this.#dump && (await fromDump(this.#dump, name, spool));
    if (earlier !== undefined) return earlier;
    closeChunks(this.#dump);
    this.#dump = await this.#store.dump();
    return fromDump(this.#dump, name, spool);
  }

  /** The record with its body. Undefined if a later save has deleted that body. */
  async #whole(name: string, record: Uint8Array): Promise<Buffer | undefined> {
    const { isBodyInStore, revision } = readHead(intact(name, record));
    if (!isBodyInStore) return Buffer.from(record.buffer, record.byteOffset, record.length);
    const body = await this.#store.loadBody(name, revision);
    return body && withBody(record, intact(name, body));
  }

  async #pages(name: string, spool: Spool): Promise<SpooledBlock[]> {
    const pages: SpooledBlock[] = [];
    for (let range = { ...FIRST_ROWS, limit: PAGE_ROWS }; ;) {
      const page = await this.#store.rows(name, range);
      const keys = Array.from(readWrites(page), ([key]) => key);
      pages.push(spool.add(intactRows(name, page)));
      if (keys.length < PAGE_ROWS && page.length < PAGE_BYTES) return pages;
      range = rangeAfter(range, keys[keys.length - 1]);
    }
  }

  [Symbol.dispose](): void {
    closeChunks(this.#dump);
  }
}

function intact(name: string, bytes: Uint8Array): Uint8Array {
  if (isDamaged(bytes)) throw agentDamaged(name);
  return bytes;
}

function intactRows(name: string, page: Uint8Array): Uint8Array {
  for (const [, value] of readWrites(page)) if (isDamaged(value)) throw agentDamaged(name, "row");
  return page;
}

async function fromDump(dump: Dump, name: string, spool: Spool): Promise<AgentCopy | undefined> {
  let head: Buffer | undefined;
  const bodies = new Map<number, Uint8Array>();
  const pages: SpooledBlock[] = [];
  for (const batch of readDump(dump)) {
    for (const agent of batch.agents)
      if (agent.name === name) head = Buffer.from(agent.record as Uint8Array);
    for (const page of batch.pages)
      if (page.name === name) pages.push(spool.add(intactRows(name, page.rows as Uint8Array)));
    for (const each of batch.bodies) if (each.name === name) bodies.set(each.revision, each.body);
    await turnOfEventLoop();
  }
  if (head === undefined) return undefined;
  const { isBodyInStore, revision } = readHead(intact(name, head));
  if (!isBodyInStore) return { record: head, pages };
  const body = bodies.get(revision);
  if (body === undefined) throw new Error("the store has the agent's record, but not its state");
  return { record: withBody(head, intact(name, body)), pages };
}
