# The mesh's edge agents call the worker; the others replay measured latencies.
#   SECRET='any text of 16 bytes and more' node examples/http-worker/serve.js 8787
#   MESH_WORKER_SECRET='any text of 16 bytes and more' node runtime start --config examples/http-worker/mesh.yaml
sectors: 2
clusters: 2
agents: 10
agent:
  CLASS_A_EDGE:
    http:
      url: http://127.0.0.1:8787/ # where you have deployed worker.js
      probeUrl: http://127.0.0.1:8787/
      secret: { env: MESH_WORKER_SECRET }
      capabilities: [convert]
  default:
    trace: {}
