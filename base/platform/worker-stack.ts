import { Session, url } from "node:inspector";
import { Deferred, SerialTasks } from "./promises.ts";
import { clearTimeout, setTimeout } from "./real-timers.ts";

/** Time that a thread has to report its stack, ms. */
const STACK_MS = 1500;
/** Maximum stack frames shown. */
const MAX_CALLS = 20;

interface Frame {
  readonly functionName: string;
  readonly location: {
    readonly scriptId: string;
    readonly lineNumber: number;
    readonly columnNumber: number;
  };
}

interface InspectorMessage {
  readonly id?: number;
  readonly method?: string;
  readonly params?: {
    readonly callFrames?: readonly Frame[];
    /** Of `Debugger.scriptParsed`. */
    readonly scriptId?: string;
    readonly url?: string;
  };
}

/**
 * Samples a worker thread's JavaScript stack, even if the thread never returns to its event loop: the inspector
 * interrupts it for some milliseconds. Frames read `at f (file:///…:12:3)`, innermost first. Resolves to undefined when
 * the thread is not running JavaScript or has exited. Calls run one at a time, because a session attaches to all
 * threads.
 */
export async function stackOfThread(threadId: number): Promise<readonly string[] | undefined> {
  const urls = new Map<string, string>();
  let frames: readonly Frame[] | undefined;
  await debugThread(threadId, ["Debugger.enable", "Debugger.pause"], ({ method, params }, tell) => {
    if (method === "Debugger.scriptParsed") urls.set(params?.scriptId ?? "", params?.url ?? "");
    if (method !== "Debugger.paused") return false;
    tell("Debugger.resume");
    frames = params?.callFrames ?? [];
    return true;
  });
  return frames?.slice(0, MAX_CALLS).map((frame) => written(frame, urls));
}

/** What the watchdog needs to know of a debugger. */
export interface DebuggerPort {
  /** Whether the process accepts a debugger, as with `--inspect`. */
  isOpen(): boolean;
  /** Whether a debugger holds this worker thread now. Never rejects. */
  isPaused(threadId: number): Promise<boolean>;
}

/** The inspector of this process. */
export const systemDebugger: DebuggerPort = {
  isOpen: () => process.features.inspector && url() !== undefined,
  isPaused: (threadId) => isPaused(threadId).catch(() => false),
};

/** A paused thread reports that to every session that enables its debugger, and stays paused when the session ends. */
async function isPaused(threadId: number): Promise<boolean> {
  let saidPaused = false;
  await debugThread(threadId, ["Debugger.enable", "Debugger.disable"], ({ id, method }) => {
    saidPaused ||= method === "Debugger.paused";
    return id === 1;
  });
  return saidPaused;
}

const sessions = new SerialTasks();

/** Sends commands, with ids from 0, and passes on the thread's messages until `hear` returns true or time is up. */
function debugThread(
  threadId: number,
  commands: readonly string[],
  hear: (message: InspectorMessage, tell: (method: string) => void) => boolean,
): Promise<void> {
  return sessions.run(() => {
    const session = new Session();
    session.connect();
    const { promise, resolve, reject } = new Deferred<void>();
    let sessionId = "";
    let nextId = 0;
    const tell = (method: string): void => {
      const message = JSON.stringify({ id: nextId++, method });
      session.post("NodeWorker.sendMessageToWorker", { sessionId, message });
    };
    const end = (): void => {
      if (sessionId !== "") tell("Debugger.disable");
      session.post("NodeWorker.disable", () => resolve());
    };
    const timer = setTimeout(end, STACK_MS);
    session.on("NodeWorker.attachedToWorker", ({ params }) => {
      // `workerId` numbers the attached workers; the real thread id is in the title, before the thread's name.
      if (!params.workerInfo.title.startsWith(`[worker ${threadId}]`)) return;
      sessionId = params.sessionId;
      for (const command of commands) tell(command);
    });
    session.on("NodeWorker.receivedMessageFromWorker", ({ params }) => {
      if (params.sessionId === sessionId && hear(JSON.parse(params.message), tell)) end();
    });
    session.post(
      "NodeWorker.enable",
      { waitForDebuggerOnStart: false },
      (error) => error && reject(error),
    );
    return promise.finally(() => {
      clearTimeout(timer);
      session.disconnect();
    });
  });
}

function written({ functionName, location }: Frame, urls: ReadonlyMap<string, string>): string {
  const file = urls.get(location.scriptId);
  const place = `${file || "(no file)"}:${location.lineNumber + 1}:${location.columnNumber + 1}`;
  return functionName === "" ? `at ${place}` : `at ${functionName} (${place})`;
}
