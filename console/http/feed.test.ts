import { EventEmitter } from "node:events";
import { afterEach, assert, beforeEach, describe, test } from "vitest";
import { FakeMesh } from "../../test/support/fake-mesh.ts";
import { FRAME_DELTA, FRAME_FULL } from "../dashboard/wire.ts";
import { type FeedSocket, serveViewer } from "./feed.ts";
import { FeedSource, type FeedViewer } from "./feed-source.ts";

/** A WebSocket whose peer reads only on demand. */
class SlowSocket extends EventEmitter {
  readonly sent: (string | Uint8Array)[] = [];
  bufferedAmount = 0;
  readyState = 1;
  ended: string | undefined;

  send(data: string | Uint8Array): void {
    this.sent.push(data);
  }

  close(code: number): void {
    this.ended = `closed ${code}`;
  }

  terminate(): void {
    this.ended = "terminated";
  }

  ping(): void {}
}

let socket: SlowSocket;
let source: FeedSource;
let viewer: FeedViewer;
const delta = Uint8Array.of(FRAME_DELTA);
const whole = (): Uint8Array => Uint8Array.of(FRAME_FULL);

beforeEach(() => {
  socket = new SlowSocket();
  source = new FeedSource(new FakeMesh().mesh, () => 0);
  viewer = serveViewer(socket as unknown as FeedSocket, source, {});
});

afterEach(() => socket.emit("close"));

function frames(): number[] {
  return socket.sent.filter((data) => typeof data !== "string").map((data) => Number(data[0]));
}

describe("a viewer", () => {
  test("gets a full frame first, and then deltas", () => {
    for (let i = 0; i < 3; i++) viewer.frame("impedance", delta, whole);
    assert.deepEqual(frames(), [FRAME_FULL, FRAME_DELTA, FRAME_DELTA]);
  });

  test("that reads too slowly misses frames, and gets a full frame once it has caught up", () => {
    viewer.frame("impedance", delta, whole);
    socket.bufferedAmount = 2 * 1_048_576;
    viewer.frame("impedance", delta, whole);
    assert.deepEqual(frames(), [FRAME_FULL]);
    socket.bufferedAmount = 0;
    viewer.frame("impedance", delta, whole);
    viewer.frame("impedance", delta, whole);
    assert.deepEqual(frames(), [FRAME_FULL, FRAME_FULL, FRAME_DELTA]);
  });

  test("that cannot keep up even with text messages is disconnected", () => {
    socket.bufferedAmount = 2 * 1_048_576;
    viewer.message({ nowMs: 1 });
    assert.equal(socket.ended, "terminated");
  });

  test("gets no frames for a column that it has just switched away from", () => {
    socket.emit("message", '{"column":"class"}', false);
    viewer.frame("impedance", delta, whole);
    assert.deepEqual(frames(), []);
    viewer.frame("class", delta, whole);
    assert.deepEqual(frames(), [FRAME_FULL]);
  });

  test("stops data collection when its socket closes", () => {
    assert.isTrue(source.isLive);
    socket.emit("close");
    assert.isFalse(source.isLive);
  });
});
