/** Random faults. Each is a probability per duty cycle in which a message moved, because calls take no virtual time. */
export interface FaultMix {
  /** A worker dies at some step of a turn or commit. */
  readonly workerCrash: number;
  /** A worker or the main thread does not run for a while. */
  readonly stall: number;
  /** The process dies with the machine, and starts again from its disk. */
  readonly processCrash: number;
  /** Whether journal writes take time. */
  readonly slowDisk: boolean;
}

/** The names that the `faults` option takes. */
export type FaultMixName = "none" | "crashes" | "storm";

/** Callers notice `crashes` only as delay. In a `storm`, calls also reject with MESH_STOPPED. */
export const FAULT_MIXES: Readonly<Record<FaultMixName, FaultMix>> = {
  none: { workerCrash: 0, stall: 0, processCrash: 0, slowDisk: false },
  crashes: { workerCrash: 0.05, stall: 0.05, processCrash: 0, slowDisk: true },
  storm: { workerCrash: 0.05, stall: 0.05, processCrash: 0.02, slowDisk: true },
};
