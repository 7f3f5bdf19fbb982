/**
 * Refuses a start whose code may have renamed a field or table without a new `version`. Only workers have the code, so
 * each compares it with some agents (`loading/rename-guard.ts`). They ask main, and not the other way round, because main
 * reaches a worker only through a sector, and a node that has just joined may have none.
 */
import { MeshError } from "../../../base/api/actor/errors.ts";
import { Deferred } from "../../../base/platform/promises.ts";
import type { FieldCheckStart, FieldReport, FieldRequest } from "../loading/field-requests.ts";
import type { MainParts } from "../main.ts";
import {
  type Declaration,
  loadDeclared,
  updateDeclared,
  withDeclaration,
} from "../stores/declared-fields.ts";
import { serveStore } from "../stores/store-rpc.ts";

type OrphanCheck = (orphans: FieldReport["orphans"]) => Promise<void>;

/** Main's part of the check. */
export class FieldCheck {
  readonly #parts: MainParts;
  readonly #known = new Deferred<FieldCheckStart["kinds"]>();
  readonly #reports = new Map<number, FieldReport>();
  readonly #reported = new Deferred<void>();
  /** Never resolves after a refusal, so that the loads that wait for it neither run nor fail their calls. */
  readonly #passed = new Deferred<void>();
  #isOver = false;
  #result: Promise<void> | undefined;

  constructor(parts: MainParts) {
    this.#parts = parts;
  }

  /**
   * Runs the check, once, and then stores what the code declares. Rejects with MESH_KINDS_MODULE, or with MESH_STORE.
   * Call it when the workers have restored their agents. `checkOrphans` may refuse the start too.
   */
  run(checkOrphans: OrphanCheck): Promise<void> {
    this.#result ??= this.#check(checkOrphans);
    return this.#result;
  }

  /** Answers a worker. */
  async serve(request: FieldRequest): Promise<unknown> {
    switch (request.type) {
      case "await field check":
        return { kinds: await this.#known.promise, isOver: this.#isOver } satisfies FieldCheckStart;
      case "read for field check":
        return serveStore(this.#parts.store, request.read);
      case "fields checked":
        this.#reports.set(request.worker, request);
        if (this.#reports.size === this.#parts.main.thread.plan.threads - 1)
          this.#reported.resolve();
        await this.#passed.promise;
        return undefined;
      case "declare fields":
        await this.#passed.promise;
        await this.#declare(request.kind, [request.declaration]);
        return undefined;
      default:
        return request satisfies never;
    }
  }

  async #check(checkOrphans: OrphanCheck): Promise<void> {
    const names = this.#parts.kinds().flatMap(({ name, remote }) => (remote ? [] : [name]));
    const stored = await loadDeclared(this.#parts.store, names);
    this.#known.resolve(new Map(names.map((name, i) => [name, stored[i]])));
    await this.#reported.promise;
    // In the workers' order, so that neither the error nor the record depends on their speed.
    const reports = [...this.#reports.values()].sort((one, other) => one.worker - other.worker);
    await checkOrphans(reports.flatMap(({ orphans }) => orphans));
    const declared = new Map<string, Declaration[]>(names.map((name) => [name, []]));
    for (const { outcome } of reports) {
      if ("rename" in outcome) throw new MeshError("MESH_KINDS_MODULE", `kinds: ${outcome.rename}`);
      if ("storeError" in outcome) {
        const text = `the stored agents could not be compared with the kinds: ${outcome.storeError}`;
        throw new MeshError("MESH_STORE", text);
      }
      for (const [kind, declaration] of outcome.declarations) declared.get(kind)?.push(declaration);
    }
    await Promise.all([...declared].map(([kind, all]) => this.#declare(kind, all)));
    this.#isOver = true;
    this.#reports.clear();
    this.#passed.resolve();
  }

  #declare(kind: string, declarations: readonly Declaration[]): Promise<void> {
    return updateDeclared(this.#parts.store, kind, (earlier) =>
      declarations.reduce(withDeclaration, earlier),
    );
  }
}
