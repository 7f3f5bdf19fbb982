import type { PostHost } from "./lease-records.ts";

/** A lease change that affects this node. A post is the unit that is leased: one sector. */
export type LeaseChange =
  /** This node now holds the post. */
  | { readonly kind: "gained"; readonly post: number; readonly epoch: number }
  /** This node still holds the post, but under a new epoch because the bucket was replaced. */
  | { readonly kind: "renumbered"; readonly post: number; readonly epoch: number }
  /** Another node has taken the post. Any work that this node still does there is void. */
  | { readonly kind: "lost"; readonly post: number }
  /** This node must hand the post over gracefully, then call `release`. */
  | { readonly kind: "to-give-up"; readonly post: number }
  /** Another node holds the post, or none does. */
  | { readonly kind: "elsewhere"; readonly post: number; readonly host: PostHost | undefined }
  /** This node was declared dead, and restarts under a new incarnation. */
  | { readonly kind: "declared-dead" };
