import type { CargoKind } from "../messages/cargo.ts";
import { type ExchangeSize, exchange, perSecond } from "../messages/exchange.ts";
import type { RoundTripSize, RoundTrips } from "../messages/round-trips.ts";
import type { PostMessageAskData } from "./peer-post-message-ask-worker.ts";
import type { PostMessageData } from "./peer-post-message-worker.ts";

/** Messages a second through a MessageChannel from one worker to another. */
export async function throughputByPostMessage(
  cargo: CargoKind,
  size: ExchangeSize,
): Promise<number> {
  const data: PostMessageData = { cargo, credit: new SharedArrayBuffer(4) };
  return perSecond(size.measured, await exchange("peers/peer-post-message-worker", size, data));
}

/** Asks through a MessageChannel from one worker to another, by bare numbers. */
export function roundTripsByPostMessage(size: RoundTripSize): Promise<RoundTrips> {
  const data: PostMessageAskData = { size };
  return exchange("peers/peer-post-message-ask-worker", { warm: 0, measured: 0 }, data);
}
