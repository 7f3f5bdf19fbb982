# A mesh and its store on one machine. Put two passwords in deploy/.env, readable only by you:
#   MESH_OWNER_PASSWORD=…   for the role that owns the tables
#   MESH_STORE_PASSWORD=…   for the mesh's role, which can only read and append
# Then, in deploy/: docker compose up -d --build --wait; docker compose exec mesh mesh-30k status
#
# Two nodes over NATS: run `mesh-30k certs init --hosts nats,localhost`, copy certs/ here (readable by user 1000), then
#   MESH_JOIN=tls://nats:4222 docker compose --profile nodes up -d --build
# with the nodes' shared secret in deploy/.env: MESH_JOIN_SECRET=…   (openssl rand -hex 32)
name: mesh-30k

x-mesh: &mesh
  image: mesh-30k
  init: true
  restart: unless-stopped
  stop_grace_period: 30s
  depends_on:
    postgres:
      condition: service_healthy
  read_only: true
  tmpfs:
    - /tmp
  cap_drop:
    - ALL
  security_opt:
    - no-new-privileges:true
  mem_limit: 2g
  # Ahead of other containers when the cores are busy, so that agents act at T. With cgroup v2, this is about CPUWeight=1000.
  cpu_shares: 26000

x-environment: &environment
  MESH_STORE: postgres://mesh_writer@postgres/mesh
  MESH_STORE_PASSWORD: ${MESH_STORE_PASSWORD:?in deploy/.env}
  MESH_SECTORS: "100"
  MESH_LOG: info
  MESH_JOIN: ${MESH_JOIN:-}
  MESH_NODES: ${MESH_JOIN:+2}
  MESH_JOIN_SECRET: ${MESH_JOIN_SECRET:-}
  MESH_JOIN_CA: ${MESH_JOIN:+/certs/ca.pem}

services:
  mesh:
    <<: *mesh
    build:
      context: ..
      dockerfile: deploy/Dockerfile
    environment:
      <<: *environment
      MESH_NODE: node-1
      MESH_JOIN_CERT: ${MESH_JOIN:+/certs/node-1.pem}
      MESH_JOIN_KEY: ${MESH_JOIN:+/certs/node-1.pem}
    ports:
      - 127.0.0.1:7300:7300
    volumes:
      - mesh:/data
      - ./certs:/certs:ro

  mesh-2:
    <<: *mesh
    profiles: [nodes]
    environment:
      <<: *environment
      MESH_NODE: node-2
      MESH_JOIN_CERT: ${MESH_JOIN:+/certs/node-2.pem}
      MESH_JOIN_KEY: ${MESH_JOIN:+/certs/node-2.pem}
    volumes:
      - mesh-2:/data
      - ./certs:/certs:ro

  postgres:
    cpu_shares: 26000 # as the nodes, whose leases depend on it
    image: postgres:17-bookworm
    restart: unless-stopped
    stop_grace_period: 60s
    environment:
      POSTGRES_USER: mesh_owner
      POSTGRES_DB: mesh
      POSTGRES_PASSWORD: ${MESH_OWNER_PASSWORD:?in deploy/.env}
      MESH_STORE_PASSWORD: ${MESH_STORE_PASSWORD:?in deploy/.env}
    volumes:
      - postgres:/var/lib/postgresql/data
      - ./postgres-init.sh:/docker-entrypoint-initdb.d/10-mesh.sh:ro
      - ./postgres-tables.sql:/mesh/postgres-tables.sql:ro
      - ./postgres-agents.sql:/mesh/postgres-agents.sql:ro
      - ./postgres-nodes.sql:/mesh/postgres-nodes.sql:ro
    healthcheck:
      test: [CMD-SHELL, pg_isready -h 127.0.0.1 -U mesh_owner -d mesh]
      interval: 5s
      timeout: 5s
      retries: 12

  nats:
    cpu_shares: 26000 # as the nodes, whose leases depend on it
    profiles: [nodes]
    image: nats:2.11-alpine
    restart: unless-stopped
    command: [-c, /etc/nats/nats.conf]
    ports:
      - 4222:4222
    volumes:
      - nats:/data
      - ./nats.conf:/etc/nats/nats.conf:ro
      - ./certs:/etc/nats/certs:ro

volumes:
  mesh:
  mesh-2:
  postgres:
  nats:
