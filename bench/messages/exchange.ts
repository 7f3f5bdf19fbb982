import type { MessagePort } from "node:worker_threads";
import { MessageChannel } from "node:worker_threads";
import { Thread } from "../harness/threads.ts";

/** Data passed to each worker of an exchange, in addition to the benchmark's own. */
export interface ExchangeData {
  readonly role: "producer" | "consumer";
  /** A channel to the other worker. */
  readonly port: MessagePort;
  /** Messages before the measurement begins: they warm both sides up. */
  readonly warm: number;
  /** Messages that are measured. */
  readonly measured: number;
}

export interface ExchangeSize {
  readonly warm: number;
  readonly measured: number;
}

/**
 * Runs a producer and a consumer thread from one worker file, and returns the consumer's result. The consumer times
 * only the messages after the warm-up, so thread start-up is excluded.
 */
export async function exchange<Answer>(
  file: string,
  size: ExchangeSize,
  data: object,
): Promise<Answer> {
  const { port1, port2 } = new MessageChannel();
  const told = { ...data, ...size };
  await using consumer = new Thread(file, { ...told, role: "consumer", port: port1 }, [port1]);
  await using producer = new Thread(file, { ...told, role: "producer", port: port2 }, [port2]);
  const [answer] = await Promise.all([consumer.answer<Answer>(), producer.answer()]);
  return answer;
}

/** Messages a second, when `count` of them took `ms`. */
export function perSecond(count: number, ms: number): number {
  return (count * 1_000) / ms;
}
