/** Makes each call of a tool a step, so that a finished one does not run again after a crash. */
import { isGenerator } from "../../base/api/named/kind.ts";
import type { StepContext } from "../../base/api/named/steps.ts";
import { toolResultJson } from "../../base/api/secrets/tool-result.ts";
import { TOO_LARGE } from "./error-text.ts";
import { isModelFailure, publicTextOf } from "./failures.ts";
import type { ModelSteps } from "./model-steps.ts";
import type { ToolSet } from "./sdk.ts";
import { either, type StepRunner } from "./step-runner.ts";
import { type Transcript, toolStepName } from "./transcript.ts";

/** What a step can store, less room for its encoding. */
const MAX_RESULT_BYTES = 15 * 1024 * 1024 - 1024;

interface CallOptions {
  readonly toolCallId: string;
  readonly abortSignal?: AbortSignal | undefined;
}
type Execute = (input: unknown, options: CallOptions) => unknown;

/** The tool calls of one loop. */
export class ToolSteps {
  readonly #runner: StepRunner;
  readonly #requests: ModelSteps;
  readonly #transcript: Transcript | undefined;

  constructor(runner: StepRunner, requests: ModelSteps, transcript: Transcript | undefined) {
    this.#runner = runner;
    this.#requests = requests;
    this.#transcript = transcript;
  }

  /** The same tools, with each `execute` in a step. */
  wrap(tools: ToolSet): ToolSet {
    const entries = Object.entries(tools).map(([name, tool]) => {
      if (tool.execute === undefined) return [name, tool];
      const own = tool.execute.bind(tool) as Execute;
      const execute: Execute = isGenerator(tool.execute)
        ? (input, options) => this.#stream(name, own, input, options)
        : (input, options) => this.#call(name, own, input, options);
      return [name, { ...tool, execute }];
    });
    return Object.fromEntries(entries);
  }

  async #call(
    name: string,
    execute: Execute,
    input: unknown,
    options: CallOptions,
    onPreliminary?: (output: unknown) => void,
  ): Promise<unknown> {
    const { toolCallId, abortSignal } = options;
    const run = async ({ signal }: StepContext): Promise<unknown> => {
      let output = await execute(input, { ...options, abortSignal: either(signal, abortSignal) });
      if (Symbol.asyncIterator in Object(output)) {
        const outputs = output as AsyncIterable<unknown>;
        output = undefined;
        for await (output of outputs) onPreliminary?.(asJson(output));
      }
      return asJson(output);
    };
    const runOrReport = (step: StepContext): Promise<unknown> =>
      run(step).catch((error) => {
        if (!isModelFailure(error)) throw error;
        // A tool's error goes to the model and the page.
        this.#runner.logFailure(error, `a model request of the tool ${name} failed`);
        throw new Error(publicTextOf("The tool's request to a model", error));
      });
    const response = this.#requests.responseWith(toolCallId);
    await response;
    // Only an approved call has no response in this loop. A stop must not leave it open whether that has paid.
    const cancellable = response !== undefined;
    const step = toolStepName(name, toolCallId);
    const call = this.#transcript?.addCall(step, () => this.#runner.port.hasBegun(step));
    try {
      const value = await this.#runner.step(step, runOrReport, { cancellable });
      if (call !== undefined) call.outcome = { value };
      return value;
    } catch (error) {
      if (call !== undefined && !this.#runner.isInterruption(error)) call.outcome = { error };
      throw error;
    }
  }

  /** For a tool that yields preliminary results. A replay has only the last. */
  #stream(name: string, execute: Execute, input: unknown, options: CallOptions): unknown {
    return new ReadableStream({
      start: (controller) => {
        const show = (output: unknown): void => controller.enqueue(output);
        const finish = (output: unknown): void => {
          show(output);
          controller.close();
        };
        this.#call(name, execute, input, options, show)
          .then(finish)
          .catch((error) => controller.error(error));
      },
    });
  }
}

/** What a model and a browser get of a result. */
function asJson(output: unknown): unknown {
  const json = toolResultJson(output) ?? "null";
  return Buffer.byteLength(json) > MAX_RESULT_BYTES ? TOO_LARGE : JSON.parse(json);
}
