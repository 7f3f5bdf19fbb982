import type { BackupOptions, BackupResult } from "../../base/api/mesh/backup-api.ts";
import type { MeshOptions } from "../../base/api/mesh/mesh-options.ts";
import type { MeshStatus } from "../../base/api/mesh/status-api.ts";
import { systemClock } from "../../base/platform/clock.ts";
import { endLoadingRestore } from "../../storage/pending-restore.ts";
import type { Settings } from "../config/options.ts";
import { serviceOptions } from "../main/service-options.ts";
import { type MeshParts, ThreadedMesh } from "../mesh.ts";
import { MeshBackups } from "./mesh-backups.ts";

/** The mesh that `createMesh` returns: a {@link ThreadedMesh} with its backups. */
export class BackedUpMesh extends ThreadedMesh {
  readonly #backups: MeshBackups;
  #stopping: Promise<void> | undefined;

  constructor(settings: Settings, options: MeshOptions, parts: MeshParts) {
    super(settings, options, parts);
    this.#backups = new MeshBackups(this, settings, this.nodes, this.log);
  }

  override async start(onProgress: MeshOptions["onProgress"]): Promise<void> {
    await super.start(onProgress);
    // Several nodes store a restored backup's agents as they join. A single node's journal has done this already.
    endLoadingRestore(this.dataDir);
    await this.#backups.start();
  }

  /** Logs that the start has moved stored data to a changed tree. */
  logMove(fields: object, text: string): void {
    this.log.warn(fields, text);
  }

  override backup(options?: BackupOptions): Promise<BackupResult> {
    return this.#backups.backUp(options);
  }

  override status(of?: "mesh" | "node"): MeshStatus {
    const backups = this.#backups.status();
    return backups === undefined ? super.status(of) : { ...super.status(of), backups };
  }

  /** A backup that is under way gets half of the time, because a mesh that it has paused could not drain. */
  override async stop(options: { readonly deadlineMs?: number } = {}): Promise<void> {
    const { deadlineMs = 10_000 } = serviceOptions("stop", options);
    const endMs = systemClock.nowMs() + deadlineMs;
    this.onStopCalled();
    const stopLate = (): Promise<void> =>
      super.stop({ deadlineMs: Math.max(0, endMs - systemClock.nowMs()) });
    this.#stopping ??=
      this.#backups.stop(deadlineMs / 2)?.then(stopLate) ?? super.stop({ deadlineMs });
    return this.#stopping;
  }
}
