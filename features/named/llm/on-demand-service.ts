/** Lets a mesh without the option `llm` load the limits on model requests only when `durable` or a chat first needs them. */
import type { AgentModule } from "../../../base/api/mesh/agent-api.ts";
import type { LimitService } from "../../llm/limit/limit-service.ts";

/** Makes the module's `attend` hook, which passes all requests that are not about slots to `serve`. */
export function attendOnDemand(
  serve: (request: unknown) => Promise<unknown>,
): NonNullable<AgentModule["attend"]> {
  return (mesh, options, host): LimitService => {
    let loading: Promise<LimitService> | undefined;
    let loaded: LimitService | undefined;
    const load = async (): Promise<LimitService> => {
      const { attendWithModel } = await import("./thread-model.ts");
      loaded = attendWithModel(serve)(mesh, options, host) as LimitService;
      return loaded;
    };
    return {
      call(request) {
        const { slot } = request as { readonly slot?: string };
        if (slot === undefined) return serve(request);
        if (slot === "take") loading ??= load();
        return loading?.then((service) => service.call(request)) ?? Promise.resolve();
      },
      longPauses: () => loaded?.longPauses() ?? [],
      close: async () => (await loading)?.close(),
    };
  };
}
