import type { LeaseHolder } from "./lease-records.ts";

/** A lease change that affects this node. `leaseId` is a sector, or the number of sectors for the orchestrator role. */
export type LeaseChange =
  /** This node now holds the lease. */
  | { readonly kind: "gained"; readonly leaseId: number; readonly epoch: number }
  /** This node still holds the lease, but under a new epoch because the bucket was replaced. */
  | { readonly kind: "renumbered"; readonly leaseId: number; readonly epoch: number }
  /** Another node has taken the lease. Any work that this node still does there is void. */
  | { readonly kind: "lost"; readonly leaseId: number }
  /** This node must hand the lease over gracefully, then call `release`. */
  | { readonly kind: "to-give-up"; readonly leaseId: number }
  /** Another node holds the lease, or none does. */
  | { readonly kind: "elsewhere"; readonly leaseId: number; readonly host: LeaseHolder | undefined }
  /** This node was declared dead, and restarts under a new incarnation. */
  | { readonly kind: "declared-dead" };
