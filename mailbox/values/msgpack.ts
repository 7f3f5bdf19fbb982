/** The mesh's private instance of msgpackr. */
import { createRequire } from "node:module";
import type { Options, Packr } from "msgpackr";
import {
  AuthorizedMessage,
  ENCLOSED_EXTENSION,
  enclosedOf,
  enclosedParts,
} from "./authorized-message.ts";
import { TAGGED_EXTENSION, Tagged, untagged } from "./tagged-values.ts";

export type { Options, Packr };

/** msgpackr's flags for `pack`, repeated here so that importing this module loads nothing. */
export const REUSE_BUFFER_MODE = 512;
export const RESET_BUFFER_MODE = 1024;
export const RESERVE_START_SPACE = 2048;

type Msgpackr = typeof import("msgpackr");

let msgpackr: Msgpackr | undefined;

/**
 * msgpackr keeps extensions in module variables. With an instance that bypasses the module cache, the mesh's extensions
 * do not reach the host program's msgpackr, nor the host's the mesh's.
 */
function loadMsgpackr(): Msgpackr {
  const load = createRequire(import.meta.url);
  const path = load.resolve("msgpackr");
  const hosts = load.cache[path];
  delete load.cache[path];
  const own: Msgpackr = load(path);
  if (hosts === undefined) delete load.cache[path];
  else load.cache[path] = hosts;
  own.addExtension({
    Class: AuthorizedMessage,
    type: ENCLOSED_EXTENSION,
    write: enclosedParts,
    read: enclosedOf,
  });
  own.addExtension({
    Class: Tagged,
    type: TAGGED_EXTENSION,
    write: (list) => list,
    read: untagged,
  });
  return own;
}

/** `toJSON` is applied before msgpackr sees a value, so a property of that name is data like any other. */
const OPTIONS = { copyBuffers: true, mapsAsObjects: true, useToJSON: false };

/** A packer that reads the mesh's extensions. Give it only values that are plain or rewritten. */
export function createPackr(options: Options): Packr {
  msgpackr ??= loadMsgpackr();
  return new msgpackr.Packr({ ...OPTIONS, ...options });
}

/**
 * Options that disable shapes. `useRecords: false` would not do: it writes the numbers 64 to 127 as bytes that a
 * decoder with a shape table reads as shape ids.
 */
export const NO_SHAPES = { useRecords: () => false } as unknown as Options;

/**
 * Clears a packer's cache of keys that got no shape. msgpackr looks up shapes in a tree of every key it has seen, about
 * 190 bytes each, and prunes the tree only if the packer may have private shapes. This prunes it the same way, by
 * making msgpackr rebuild the tree from the shared shapes.
 */
export function forgetKeys(packr: Packr): void {
  const { structures } = packr as unknown as { structures: { transitions: unknown } };
  structures.transitions = null;
}
