/** How the client reaches a mesh. The frames are those of docs/join-protocol.md. */

/** Opens connections to one mesh. A connection keeps the order of its frames, and may be lost at any time. */
export interface Transport {
  /** Names the mesh in error messages. */
  readonly name: string;
  /**
   * How long a working node takes to answer a new connection, ms. Set it if a new connection may reach a node that hangs.
   * After a connection has gone silent, the next five attempts are given up after this time instead of after 15 s.
   */
  readonly answerMs?: number | undefined;
  /** Starts a connection, and is called again for each reconnect. Must not call `events` before it has returned. */
  connect(events: ChannelEvents): Channel;
}

/** One connection. */
export interface Channel {
  send(frame: string | Uint8Array<ArrayBuffer>): void;
  /** `isLeaving`: the device leaves the mesh, instead of giving up on a broken connection. */
  close(isLeaving: boolean): void;
  /** All bytes so far, if that is known. With it, a frame that takes long to arrive is not taken for silence. */
  readonly receivedBytes?: number | undefined;
}

/** What a connection reports. Events after its end are ignored. */
export interface ChannelEvents {
  /** It can send. */
  open(): void;
  frame(text: string): void;
  /** It failed or ended. `isFinal`: another attempt would end the same way. */
  close(message: string, isFinal?: boolean): void;
}
