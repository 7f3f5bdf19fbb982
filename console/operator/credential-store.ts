import { isDeepStrictEqual } from "node:util";
import type { SharedRecord } from "../../base/api/mesh/node-api.ts";
import { Deferred } from "../../base/platform/promises.ts";
import { errorMessageOf } from "../terminal/exit.ts";
import { readCredentials, type StoredCredentials, writeCredentials } from "./credential-files.ts";
import { type CredentialImport, type Credentials, withImported } from "./credentials.ts";

const NONE: Credentials = { operators: [] };

/** Returns the changed credentials, or undefined to leave them. It is called again if another node has written meanwhile. */
export type CredentialChange = (credentials: Credentials) => Credentials | undefined;

/**
 * Keeps the operators and the break-glass secret. A single node has them in its data directory, or without one in
 * memory. Several nodes have them in the shared store, and each data directory has a copy.
 */
export class CredentialStore {
  /** Called after each change, also one that another node has made. */
  onChange: (before: Credentials) => void = () => {};
  /** Defined from the start of a node until {@link share}. The files may be outdated or missing during that time. */
  loading: Promise<void> | undefined;
  readonly #dataDir: string | undefined;
  readonly #loaded = new Deferred<void>();
  #current: Credentials;
  #shared: SharedRecord | undefined;
  #warn: (text: string) => void = () => {};
  /** What the files had at the start, until the shared store has it. */
  #toImport: StoredCredentials | undefined;

  /** `hasNodes` announces a call of {@link share}. Throws like `readCredentials`. */
  constructor(dataDir: string | undefined, hasNodes = false) {
    this.#dataDir = dataDir;
    this.#current = dataDir === undefined ? NONE : readCredentials(dataDir).all;
    if (hasNodes) this.loading = this.#loaded.promise;
  }

  get current(): Credentials {
    return this.#current;
  }

  /**
   * Switches to the nodes' shared record, and imports the files into it. If the import fails, the files still apply on
   * this node, and the next change or start repeats it. Never rejects.
   */
  async share(shared: SharedRecord, warn: (text: string) => void): Promise<void> {
    this.#shared = shared;
    this.#warn = warn;
    try {
      // Read again, because an earlier process may have had the directory since the constructor.
      if (this.#dataDir !== undefined) this.#toImport = readCredentials(this.#dataDir);
      await this.change(() => undefined);
    } catch (error) {
      warn(`this node's operators are not in the shared store yet: ${errorMessageOf(error)}`);
    }
    this.#follow();
    shared.onChange(() => this.#follow());
    this.loading = undefined;
    this.#loaded.resolve();
  }

  /** Resolves when the change is stored. Rejects with what `change` throws, the disk's error, or MESH_NODES_APART. */
  async change(change: CredentialChange): Promise<void> {
    if (this.#shared === undefined) return this.#changeFiles(change);
    let refused: readonly string[] = [];
    await this.#shared.rewrite((stored) => {
      const imported = this.#withFiles(stored as Credentials | undefined);
      refused = imported.refused;
      const next = change(imported.credentials) ?? imported.credentials;
      // As stored: without the keys that are undefined.
      const plain: unknown = JSON.parse(JSON.stringify(next));
      return isDeepStrictEqual(plain, stored ?? NONE) ? undefined : plain;
    });
    for (const name of refused)
      this.#warn(
        `this node's authenticators of the operator ${name} were not imported, because the mesh has ${name} with another role or has reached a limit: enrol them again`,
      );
    const wasImporting = this.#toImport !== undefined;
    this.#toImport = undefined;
    this.#follow(wasImporting);
  }

  #changeFiles(change: CredentialChange): void {
    const before = this.#current;
    const next = change(before);
    if (next === undefined) return;
    if (this.#dataDir !== undefined) writeCredentials(this.#dataDir, next, { before });
    this.#current = next;
    this.onChange(before);
  }

  /** Copies count only for a store without a record, so that a new database does not open the dashboard to the token. */
  #withFiles(stored: Credentials | undefined): CredentialImport {
    const files =
      stored === undefined ? (this.#toImport?.all ?? this.#current) : this.#toImport?.own;
    return withImported(stored ?? NONE, files ?? NONE);
  }

  #follow(mustCopy = false): void {
    const stored = this.#shared?.value as Credentials | undefined;
    const before = this.#current;
    this.#current = this.#withFiles(stored).credentials;
    const isChanged = !isDeepStrictEqual(before, this.#current);
    if ((isChanged || mustCopy) && stored !== undefined && this.#toImport === undefined)
      this.#copyToFiles();
    if (isChanged) this.onChange(before);
  }

  #copyToFiles(): void {
    try {
      if (this.#dataDir !== undefined)
        writeCredentials(this.#dataDir, this.#current, { isCopy: true });
    } catch (error) {
      this.#warn(
        `the data directory's copy of the operators is outdated: ${errorMessageOf(error)}`,
      );
    }
  }
}
