// What docs/api.md shows, in the order in which an app with kinds meets it.

const WHOLE = undefined;

/**
 * The sections. Each name maps to the part to show: WHOLE, "description" for the doc comment alone, "first overload",
 * or a list of an interface's members.
 */
export const SELECTION = [
  {
    heading: "Start a mesh",
    text: "Import from `mesh-30k`. [Getting started](first-mesh.md) is the guide.",
    names: {
      createMesh: "first overload",
      MeshOptions: ["kinds", "dataDir", "store", "maxActive", "llm", "watch"],
      Mesh: ["status", "stop"],
    },
  },
  {
    heading: "Define a kind",
    text: "Import from `mesh-30k`. [Named agents](named-agents.md) is the guide.",
    names: {
      defineKind: "description",
      Kind: [
        "state",
        "actions",
        "allow",
        "tables",
        "index",
        "events",
        "signals",
        "version",
        "migrate",
      ],
      ValidatedAction: WHOLE,
      refuse: WHOLE,
      event: WHOLE,
      signal: WHOLE,
      table: WHOLE,
    },
  },
  {
    heading: "Use ctx in an action",
    text: "The guides are [Tables and queries](tables.md), [Workflows](workflows.md) and [Language models](language-models.md).",
    names: {
      KindContext: [
        ...["key", "state", "caller", "get", "emit", "schedule", "tables"],
        ...["step", "sleep", "receive", "now", "progress", "llm", "destroy"],
      ],
      Schedule: WHOLE,
      ReadonlyTable: WHOLE,
      Table: WHOLE,
      StepOptions: WHOLE,
      Llm: WHOLE,
    },
  },
  {
    heading: "Call agents through handles",
    text: "A mesh with kinds has these methods. A handle has one method for each action of its kind. [Acting at T](timed-operations.md) explains `all`.",
    names: {
      NamedAccess: WHOLE,
      CallOptions: ["timeoutMs", "signal", "idempotencyKey", "user"],
      WatchAccess: WHOLE,
      Watch: WHOLE,
      EventAccess: WHOLE,
    },
  },
  {
    heading: "Serve clients",
    text: "Import from `mesh-30k`. The guides are [Web apps](web-apps.md) and [Logins and permissions](permissions.md).",
    names: { attachMesh: WHOLE, AttachOptions: WHOLE, ClientPolicy: "description" },
  },
  {
    heading: "Connect a client",
    text: "Import from `mesh-30k/client`, in a browser or another process.",
    names: { connectMesh: WHOLE, ConnectOptions: ["url", "token", "onStatus"], MeshClient: WHOLE },
  },
  {
    heading: "Use React hooks",
    text: "Import from `mesh-30k/react`. [React](react.md) is the guide.",
    names: { meshHooks: WHOLE, MeshHooks: WHOLE, WatchState: WHOLE },
  },
  {
    heading: "Test in virtual time",
    text: "Import from `mesh-30k/testing`. [Testing agents](testing.md) is the guide.",
    names: {
      testMesh: "first overload",
      TestControls: ["nowMs", "advance", "settle", "crash", "crashWorker", "redeploy"],
    },
  },
  {
    heading: "Build a chat",
    text: "Import `defineChat` from `mesh-30k/ai`, and `chatHooks` from `mesh-30k/ai/react`. [Chats](chats.md) is the guide.",
    names: {
      defineChat: "description",
      ChatDefinition: WHOLE,
      chatHooks: WHOLE,
      ChatHelpers: "description",
    },
  },
];
