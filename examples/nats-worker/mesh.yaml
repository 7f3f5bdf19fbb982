# All agents are worker.py, behind a nats-server on this machine (docs/adapters.md).
#   node runtime start --config examples/nats-worker/mesh.yaml
sectors: 2
clusters: 2
agents: 10
agent:
  nats:
    url: nats://127.0.0.1:4222
    presenceMs: 5000
    probe: true
    capabilities: [convert]
