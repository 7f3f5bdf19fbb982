import type { SectorsByNode } from "./cut.ts";

/** One file of a backup. */
export interface BackupFile {
  readonly name: string;
  readonly bytes: number;
  /** Hexadecimal. */
  readonly sha256: string;
}

/** The metadata of a backup. */
export interface BackupManifest {
  readonly version: 1;
  /** When the snapshot was taken, ms since the epoch. */
  readonly takenMs: number;
  /** One more than that of the backups already in its directory. It orders them, whatever the clock showed. Not every manifest has it. */
  readonly counter?: number;
  /** Version of the package that made it. */
  readonly madeBy: string;
  /** Agents of the fixed topology, and their saved states. */
  readonly agents: number;
  readonly snapshots: number;
  /** The number of named agents by kind. Absent without kinds, and not every manifest has it. */
  readonly named?: Readonly<Record<string, number>>;
  /** With several nodes: the sectors that each contributed, from 0. Not every manifest has it. */
  readonly sectorsByNode?: SectorsByNode;
  readonly messages: number;
  /** Events of `ctx.emit` that a listener had not finished. Absent if there are none. */
  readonly events?: number;
  /** Entries in the conflict log; null if there was no log. */
  readonly conflictEntries: number | null;
  /** The first 100 named agents that were damaged, and are damaged in the backup too. Absent if there are none. */
  readonly damaged?: readonly string[];
  /** Only in a scheduled backup: the id of the mesh that made it, and the data directory of that mesh. */
  readonly scheduledBy?: { readonly id: string; readonly dataDir: string };
  readonly files: readonly BackupFile[];
}

/** A backup and where it is. */
export interface Backup extends BackupManifest {
  readonly path: string;
}

/** Options of `mesh.backup`. */
export interface BackupOptions {
  /** The directory in which the backup gets a subdirectory. Default: `backups.to`, or `backups/` in the data directory. */
  readonly to?: string | undefined;
  /** Called as the snapshot is written, and before it is verified. */
  readonly onProgress?: ((progress: BackupProgress) => void) | undefined;
}

/** How far a backup has come. */
export interface BackupProgress {
  readonly phase: "writing" | "verifying";
  readonly bytes: number;
  readonly totalBytes: number;
}

/** The result of `mesh.backup`. */
export interface BackupResult {
  readonly backup: Backup;
  /** How long the mesh was paused, ms. */
  readonly stoodMs: number;
  /** Other nodes whose own conflict logs are not in this backup. */
  readonly logsElsewhere?: readonly string[];
}

/** The option `backups`: when the mesh backs itself up, and where. */
export interface BackupSchedule {
  /** A directory, best on another disk. Default: `backups/` in the data directory. */
  readonly to?: string | undefined;
  /** A cron expression. Default: "0 3 * * *", daily at 03:00. */
  readonly cron?: string | undefined;
  /** The IANA time zone of `cron`. Default: UTC. */
  readonly timeZone?: string | undefined;
  /** How many of this mesh's scheduled backups stay, 1 to 100,000. Default: all. */
  readonly keep?: number | undefined;
}

/** What a mesh knows about its backups. Times are in ms since the epoch. */
export interface BackupStatus {
  /** The latest backup, on any node and in any directory. `hasDamage` is set if it has damaged agents. */
  readonly last?:
    | { readonly takenMs: number; readonly path: string; readonly hasDamage?: true }
    | undefined;
  /** Only with the option `backups`: its directory, and when the next backup is due. */
  readonly schedule?: { readonly to: string; readonly dueMs: number } | undefined;
  /**
   * Why the latest scheduled backup failed or was incomplete; absent once one has succeeded. It begins with `backups.to:`
   * if none has failed yet, but this node cannot write that directory.
   */
  readonly failure?: string | undefined;
  /** Set if `failure` is that warning about the directory, and not a backup's error. */
  readonly isUnwritable?: true;
}

/** What a mesh stores about its backups: in its data directory, or on several nodes in their shared configuration. */
export interface BackupRecord extends Pick<BackupStatus, "last" | "failure"> {
  /** Marks the scheduled backups of this mesh. */
  readonly id?: string | undefined;
  /** The next scheduled backup is due at the first cron time after this one, ms since the epoch. */
  readonly scheduledMs?: number | undefined;
  /** The key of the node that is making the scheduled backup. */
  readonly maker?: string | undefined;
}
