/** What both entry points of `mesh-30k/client` export unchanged. */
export { InvalidOptionError, MeshError } from "../../base/api/actor/errors.ts";
export { type ConflictDetail, conflict } from "../../base/api/actor/result.ts";
export type { DeviceKind } from "../../base/api/named/devices.ts";
export type { SubscribeOptions, Subscription } from "../../base/api/named/events.ts";
export type { Kind } from "../../base/api/named/kind.ts";
export type { Watch, WatchFindOptions, WatchOptions } from "../../base/api/named/watches.ts";
export type * from "./api.ts";
export { JoinError } from "./errors.ts";
export { type KeyStore, type WebStorage, webKeyStore } from "./key-store.ts";
export type * from "./mesh/api.ts";
export type { Channel, ChannelEvents, Transport } from "./transport.ts";
