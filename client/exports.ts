/** What both entry points of `mesh-30k/client` export unchanged. */
export { InvalidOptionError, MeshError } from "../api/actor/errors.ts";
export { type ConflictDetail, conflict } from "../api/actor/result.ts";
export type { DeviceKind } from "../api/named/devices.ts";
export type { SubscribeOptions, Subscription } from "../api/named/events.ts";
export type { Kind } from "../api/named/kind.ts";
export type { Watch, WatchFindOptions, WatchOptions } from "../api/named/watches.ts";
export type * from "./api.ts";
export { JoinError } from "./errors.ts";
export { type KeyStore, type WebStorage, webKeyStore } from "./key-store.ts";
export type * from "./mesh/api.ts";
export type { Channel, ChannelEvents, Transport } from "./transport.ts";
