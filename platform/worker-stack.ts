import { Session, url } from "node:inspector";
import { SerialTasks } from "./promises.ts";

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
export function stackOfThread(threadId: number): Promise<readonly string[] | undefined> {
  return inSession((session) => paused(session, threadId));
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
  isPaused: (threadId) => inSession((session) => isPaused(session, threadId)).catch(() => false),
};

const sessions = new SerialTasks();

function inSession<T>(use: (session: Session) => Promise<T>): Promise<T> {
  return sessions.run(async () => {
    const session = new Session();
    session.connect();
    try {
      return await use(session);
    } finally {
      session.disconnect();
    }
  });
}

/** A paused thread reports that to every session that enables its debugger, and stays paused when the session ends. */
function isPaused(session: Session, threadId: number): Promise<boolean> {
  return new Promise((resolve) => {
    let saidPaused = false;
    const end = (): void => {
      clearTimeout(timer);
      session.post("NodeWorker.disable", () => resolve(saidPaused));
    };
    const timer = setTimeout(end, STACK_MS);
    session.on("NodeWorker.attachedToWorker", ({ params: { sessionId, workerInfo } }) => {
      if (workerInfo.title !== `[worker ${threadId}]`) return;
      for (const [id, method] of ["Debugger.enable", "Debugger.disable"].entries())
        session.post("NodeWorker.sendMessageToWorker", {
          sessionId,
          message: JSON.stringify({ id, method }),
        });
    });
    session.on("NodeWorker.receivedMessageFromWorker", ({ params }) => {
      const reported = JSON.parse(params.message) as InspectorMessage;
      if (reported.method === "Debugger.paused") saidPaused = true;
      if (reported.id === 1) end();
    });
    session.post("NodeWorker.enable", { waitForDebuggerOnStart: false });
  });
}

function paused(session: Session, threadId: number): Promise<readonly string[] | undefined> {
  return new Promise((resolve, reject) => {
    let sessionId = "";
    const urls = new Map<string, string>();
    const timer = setTimeout(() => end(undefined), STACK_MS);
    const tell = (method: string, params: object = {}): void => {
      const message = JSON.stringify({ id: 1, method, params });
      session.post("NodeWorker.sendMessageToWorker", { sessionId, message });
    };
    const end = (stack: readonly string[] | undefined): void => {
      clearTimeout(timer);
      if (sessionId !== "") tell("Debugger.disable");
      session.post("NodeWorker.disable", () => resolve(stack));
    };
    session.on("NodeWorker.attachedToWorker", ({ params }) => {
      // `workerId` numbers the attached workers; the real thread id is in the title.
      if (params.workerInfo.title !== `[worker ${threadId}]`) return;
      sessionId = params.sessionId;
      tell("Debugger.enable");
      tell("Debugger.pause");
    });
    session.on("NodeWorker.receivedMessageFromWorker", ({ params }) => {
      if (params.sessionId !== sessionId) return;
      const reported = JSON.parse(params.message) as InspectorMessage;
      if (reported.method === "Debugger.scriptParsed")
        urls.set(reported.params?.scriptId ?? "", reported.params?.url ?? "");
      if (reported.method !== "Debugger.paused") return;
      tell("Debugger.resume");
      end(
        (reported.params?.callFrames ?? [])
          .slice(0, MAX_CALLS)
          .map((frame) => written(frame, urls)),
      );
    });
    session.post("NodeWorker.enable", { waitForDebuggerOnStart: false }, (error) => {
      if (error === null) return;
      clearTimeout(timer);
      reject(error);
    });
  });
}

function written({ functionName, location }: Frame, urls: ReadonlyMap<string, string>): string {
  const file = urls.get(location.scriptId);
  const place = `${file || "(no file)"}:${location.lineNumber + 1}:${location.columnNumber + 1}`;
  return functionName === "" ? `at ${place}` : `at ${functionName} (${place})`;
}
