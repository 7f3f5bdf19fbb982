/** The page's live feed: one WebSocket that reconnects when it is lost and pauses while the page is hidden. */
import {
  applyFrame,
  CELL_COLUMNS,
  type CellColumnName,
  FEED_PROTOCOL,
  type FeedMessage,
  type FeedRequest,
  FRAME_HEAD,
  sequenceOf,
  TOKEN_PROTOCOL_PREFIX,
} from "./wire.ts";

/** Reconnect delay, ms; it doubles each time. */
const FIRST_WAIT_MS = 500;
const LONGEST_WAIT_MS = 4_000;
/** The status comes once a second. After this long without one, the figures are no longer current, ms. */
const SILENT_MS = 3_500;
/** A connection that is silent for this much longer is replaced, because a broken one may never close, ms. */
const DEAD_MS = 15_000;

/** Receives the feed's events. */
export interface FeedListener {
  message(message: FeedMessage): void;
  /** The cells of `column` have changed. */
  cells(column: CellColumnName, cells: Uint8Array): void;
  /** The connection is open, but no status arrives. The next status ends that. */
  silent(): void;
  /** The connection has closed. Resolves to whether another attempt can succeed. */
  lost(): Promise<boolean>;
}

/** Keeps the feed open. Returns a function that switches it to another column. */
export function openFeed(token: string, listener: FeedListener): (column: CellColumnName) => void {
  let socket: WebSocket;
  let column: CellColumnName = "impedance";
  let cells = new Uint8Array(0);
  let sequence = 0;
  let waitMs = FIRST_WAIT_MS;
  let watchdog = 0;

  function connect(): void {
    const url = new URL("/v1/feed", location.href);
    url.protocol = url.protocol.replace("http", "ws");
    // A logged-in user has no token; the browser sends the session cookie.
    const offered = token === "" ? [] : [TOKEN_PROTOCOL_PREFIX + token];
    socket = new WebSocket(url, [FEED_PROTOCOL, ...offered]);
    socket.binaryType = "arraybuffer";
    socket.onopen = () => {
      waitMs = FIRST_WAIT_MS;
      ask({ column, paused: document.hidden });
    };
    socket.onmessage = ({ data }) => {
      if (typeof data === "string") onText(JSON.parse(data) as FeedMessage);
      else onFrame(new Uint8Array(data as ArrayBuffer));
    };
    socket.onclose = onLost;
    watch();
  }

  async function onLost(): Promise<void> {
    clearTimeout(watchdog);
    socket.onopen = socket.onmessage = socket.onclose = null;
    socket.close();
    if (!(await listener.lost())) return;
    setTimeout(connect, waitMs);
    waitMs = Math.min(LONGEST_WAIT_MS, waitMs * 2);
  }

  /** Starts the wait for the next status. A hidden page gets none. */
  function watch(): void {
    clearTimeout(watchdog);
    if (document.hidden || socket.onclose === null) return;
    watchdog = window.setTimeout(() => {
      listener.silent();
      watchdog = window.setTimeout(onLost, DEAD_MS);
    }, SILENT_MS);
  }

  function onText(message: FeedMessage): void {
    if (message.hello !== undefined) cells = new Uint8Array(message.hello.agents);
    if (message.status !== undefined) watch();
    listener.message(message);
  }

  function onFrame(frame: Uint8Array): void {
    // Ignore frames of the previous column that were still in transit.
    if (frame.length < FRAME_HEAD || CELL_COLUMNS[frame[1]] !== column) return;
    if (applyFrame(frame, cells, sequence)) {
      sequence = sequenceOf(frame);
      listener.cells(column, cells);
    } else {
      // A frame is missing. Requesting the column again gets a full frame.
      ask({ column });
    }
  }

  function ask(request: FeedRequest): void {
    if (socket.readyState === WebSocket.OPEN) socket.send(JSON.stringify(request));
  }

  document.addEventListener("visibilitychange", () => {
    ask({ paused: document.hidden });
    watch();
  });
  connect();
  return (next) => {
    if (next !== column) ask({ column: next });
    column = next;
  };
}
