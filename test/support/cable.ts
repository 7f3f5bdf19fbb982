// A connection from a process to a server that a test can cut.
import { connect, createServer, type Server, type Socket } from "node:net";

export class Cable {
  readonly #port: number;
  readonly #server: Server;
  readonly #sockets = new Set<Socket>();
  /** The delay in each direction, ms. */
  delayMs: number;
  #isCut = false;
  #uploadBytesPerMs: number | undefined;
  /** By direction, while it is stalled: the writes that wait. */
  readonly #stalled = new Map<"up" | "down", (() => void)[]>();

  private constructor(port: number, delayMs: number) {
    this.delayMs = delayMs;
    this.#port = port;
    this.#server = createServer((near) => this.#join(near));
  }

  /** Connects to a local port, with a delay of `delayMs` in each direction. */
  static async to(port: number, delayMs = 0): Promise<Cable> {
    const cable = new Cable(port, delayMs);
    await new Promise<void>((resolve) => cable.#server.listen(0, "127.0.0.1", resolve));
    return cable;
  }

  get port(): number {
    return (this.#server.address() as { port: number }).port;
  }

  #join(near: Socket): void {
    if (this.#isCut) {
      near.destroy();
      return;
    }
    const far = connect(this.#port, "127.0.0.1");
    this.#carry(near, far, "up");
    this.#carry(far, near, "down");
    for (const socket of [near, far]) {
      this.#sockets.add(socket);
      socket.on("error", () => {});
      socket.on("close", () => {
        this.#sockets.delete(socket);
        near.destroy();
        far.destroy();
      });
    }
  }

  #carry(from: Socket, to: Socket, direction: "up" | "down"): void {
    to.setNoDelay();
    let delayed = Promise.resolve();
    let waiting = 0;
    from.on("data", (bytes) => {
      const write = (): unknown => to.write(bytes);
      if (direction === "up" && this.#uploadBytesPerMs !== undefined) {
        from.pause();
        setTimeout(() => from.resume(), bytes.length / this.#uploadBytesPerMs);
      }
      if (this.#stalled.get(direction)?.push(write) !== undefined) return;
      if (this.delayMs === 0 && waiting === 0) return void write();
      // Bytes keep their order when the delay changes.
      const due = new Promise((resolve) => setTimeout(resolve, this.delayMs));
      waiting++;
      delayed = Promise.all([delayed, due]).then(() => {
        waiting--;
        write();
      });
    });
  }

  /** Passes nothing to the server (`up`) or from it, without closing a connection, until `reconnect`. */
  stall(direction: "up" | "down"): void {
    this.#stalled.set(direction, []);
  }

  /** Limits each connection's rate to the server. */
  throttle(bytesPerMs: number): void {
    this.#uploadBytesPerMs = bytesPerMs;
  }

  cut(): void {
    this.#isCut = true;
    for (const socket of this.#sockets) socket.destroy();
  }

  /** The open connections lose all bytes from now on, and neither end is told. New ones work. */
  blackHole(): void {
    for (const socket of this.#sockets) socket.unpipe().removeAllListeners("data").resume();
  }

  reconnect(): void {
    this.#isCut = false;
    for (const write of [...this.#stalled.values()].flat()) write();
    this.#stalled.clear();
  }

  async close(): Promise<void> {
    this.cut();
    await new Promise((resolve) => this.#server.close(resolve));
  }
}
