// A connection from a process to a server that a test can cut.
import { connect, createServer, type Server, type Socket } from "node:net";

export class Cable {
  readonly #port: number;
  readonly #server: Server;
  readonly #sockets = new Set<Socket>();
  readonly #delayMs: number;
  #isCut = false;

  private constructor(port: number, delayMs: number) {
    this.#delayMs = delayMs;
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
    this.#carry(near, far);
    this.#carry(far, near);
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

  #carry(from: Socket, to: Socket): void {
    if (this.#delayMs === 0) from.pipe(to);
    else from.on("data", (bytes) => setTimeout(() => to.write(bytes), this.#delayMs));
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
  }

  async close(): Promise<void> {
    this.cut();
    await new Promise((resolve) => this.#server.close(resolve));
  }
}
