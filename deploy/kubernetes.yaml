# A mesh in Kubernetes. Set the password in the secret and an image name that your cluster can pull, then run
# kubectl apply -f deploy/kubernetes.yaml. kubernetes-servers.yaml adds a database; for your own, run deploy/postgres-*.sql.
apiVersion: v1
kind: Namespace
metadata:
  name: mesh-30k
---
apiVersion: v1
kind: Secret
metadata:
  name: mesh-store
  namespace: mesh-30k
type: Opaque
stringData:
  password: replace-me
  # The shared secret that authenticates nodes to each other: openssl rand -hex 32
  join: replace-me
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: mesh-config
  namespace: mesh-30k
data:
  # Environment variables override this file, including the image's: MESH_DATA, MESH_HTTP, MESH_HTTP_NAME,
  # MESH_HTTP_PLAIN and MESH_HTTP_TOKEN_FILE. Change those under env in the StatefulSet.
  mesh.yaml: |
    sectors: 100
    workers: 2
    token-role: observe
    store: postgres://mesh_writer@postgres.mesh-30k.svc/mesh
    drain: 20s
    # For several nodes: raise replicas below, and apply kubernetes-servers.yaml.
    # join: nats://nats.mesh-30k.svc:4222
    # nodes: 2
    # For a NATS server with TLS: join tls://…, and put the certificates in the secret mesh-certs.
    # join-ca: /certs/ca.pem
    # join-cert: /certs/node.pem
    # join-key: /certs/node.pem
    # To serve TLS from the pod: put both files in the secret mesh-certs, and add scheme: HTTPS to the three probes.
    # tls-cert: /certs/tls.crt
    # tls-key: /certs/tls.key
---
apiVersion: v1
kind: Service
metadata:
  name: mesh
  namespace: mesh-30k
  labels:
    app: mesh-30k
spec:
  # Gives each ready pod its own DNS name: mesh-0.mesh.mesh-30k.svc. Nodes reach each other through NATS.
  clusterIP: None
  selector:
    app: mesh-30k
  ports:
    - name: http
      port: 7300
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: mesh
  namespace: mesh-30k
spec:
  serviceName: mesh
  # Nodes wait for each other at startup to divide the sectors.
  podManagementPolicy: Parallel
  replicas: 1
  selector:
    matchLabels:
      app: mesh-30k
  template:
    metadata:
      labels:
        app: mesh-30k
    spec:
      terminationGracePeriodSeconds: 45
      automountServiceAccountToken: false
      # Kubernetes would turn a service named mesh into MESH_* variables.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: mesh
          image: mesh-30k:latest
          args: [start, --no-repl, --config, /etc/mesh/mesh.yaml]
          env:
            # The host name of your ingress, which terminates TLS. With kubectl port-forward it is localhost.
            - name: MESH_HTTP_NAME
              value: localhost
            # A pod keeps its name with its volume, and so keeps its chain in the conflict log.
            - name: MESH_NODE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: MESH_STORE_PASSWORD
              valueFrom:
                secretKeyRef:
                  name: mesh-store
                  key: password
            - name: MESH_JOIN_SECRET
              valueFrom:
                secretKeyRef:
                  name: mesh-store
                  key: join
          ports:
            - name: http
              containerPort: 7300
          startupProbe:
            httpGet:
              path: /healthz
              port: http
            periodSeconds: 2
            failureThreshold: 60
          livenessProbe:
            httpGet:
              path: /healthz
              port: http
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 3
          readinessProbe:
            httpGet:
              path: /readyz
              port: http
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            requests:
              # The request is also the pod's CPU weight, which keeps agents punctual next to busy pods. A CPU limit
              # would throttle the burst at T.
              cpu: "2"
              memory: 1Gi
            limits:
              memory: 2Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: data
              mountPath: /data
            - name: config
              mountPath: /etc/mesh
              readOnly: true
            - name: certs
              mountPath: /certs
              readOnly: true
            - name: tmp
              mountPath: /tmp
      volumes:
        - name: config
          configMap:
            name: mesh-config
        - name: certs
          secret:
            secretName: mesh-certs
            optional: true
            # Mode 0440. A private key with the default, 0644, is refused.
            defaultMode: 288
        - name: tmp
          emptyDir: {}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 10Gi
