# PostgreSQL and NATS for several nodes of kubernetes.yaml, which has their namespace and password. Apply that first.
# The database has one instance and no backups: in production, prefer a managed one.
apiVersion: v1
kind: Service
metadata: { name: postgres, namespace: mesh-30k }
spec:
  selector: { app: postgres }
  ports: [{ port: 5432 }]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: postgres, namespace: mesh-30k }
spec:
  serviceName: postgres
  selector:
    matchLabels: { app: postgres }
  template:
    metadata:
      labels: { app: postgres }
    spec:
      automountServiceAccountToken: false
      containers:
        - name: postgres
          image: postgres:17-bookworm
          env:
            # This role owns the database, so the first node creates the tables.
            - { name: POSTGRES_USER, value: mesh_writer }
            - { name: POSTGRES_DB, value: mesh }
            - { name: PGDATA, value: /var/lib/postgresql/data/mesh }
            - name: POSTGRES_PASSWORD
              valueFrom:
                secretKeyRef: { name: mesh-store, key: password }
          readinessProbe:
            exec:
              command: [pg_isready, -h, 127.0.0.1]
          volumeMounts: [{ name: data, mountPath: /var/lib/postgresql/data }]
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }
---
apiVersion: v1
kind: Service
metadata: { name: nats, namespace: mesh-30k }
spec:
  selector: { app: nats }
  ports: [{ port: 4222 }]
---
# It only carries messages, so it needs neither JetStream nor a volume.
apiVersion: apps/v1
kind: Deployment
metadata: { name: nats, namespace: mesh-30k }
spec:
  strategy: { type: Recreate }
  selector:
    matchLabels: { app: nats }
  template:
    metadata:
      labels: { app: nats }
    spec:
      automountServiceAccountToken: false
      containers:
        - name: nats
          image: nats:2.11-alpine
          readinessProbe:
            tcpSocket: { port: 4222 }
---
# NATS has no login here, so only the nodes may connect.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: { name: servers, namespace: mesh-30k }
spec:
  podSelector:
    matchExpressions: [{ key: app, operator: In, values: [nats, postgres] }]
  ingress:
    - from:
        - podSelector:
            matchLabels: { app: mesh-30k }
