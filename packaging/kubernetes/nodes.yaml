# Clients connect here, and reach only ready nodes: https://kvnode.NAMESPACE.svc:7070 or rediss://kvnode.NAMESPACE.svc:6379,
# with ca.crt and a user of their own.
apiVersion: v1
kind: Service
metadata:
  name: kvnode
spec:
  selector:
    app.kubernetes.io/name: kvnode
    app.kubernetes.io/component: node
  ports:
    - {name: https, port: 7070, targetPort: https}
    - {name: redis, port: 6379, targetPort: redis}
---
# This gives each node a stable name. Nodes must find each other before they can become ready.
apiVersion: v1
kind: Service
metadata:
  name: kvnode-nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: kvnode
    app.kubernetes.io/component: node
  ports:
    - {name: https, port: 7070, targetPort: https}
    - {name: route, port: 6222, targetPort: route}
---
# Keep this at one in a larger cluster too: any two nodes may be the majority of a shard.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: kvnode
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: kvnode
      app.kubernetes.io/component: node
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kvnode
spec:
  # Read packaging/kubernetes/README.md#scale-down before you lower this number.
  replicas: 3
  serviceName: kvnode-nodes
  # Nodes start together, so that none serves without the others' data. Updates still go one by one.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: kvnode
      app.kubernetes.io/component: node
  template:
    metadata:
      labels:
        app.kubernetes.io/name: kvnode
        app.kubernetes.io/component: node
    spec:
      automountServiceAccountToken: false
      # Settings are read from KVNODE_*, so keep out variables such as KVNODE_PORT.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: kvnode
              app.kubernetes.io/component: node
        # Only a preference, because DoNotSchedule would rule out every machine that has no zone.
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: kvnode
              app.kubernetes.io/component: node
      containers:
        - name: kvnode
          image: kvnode:local
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            # From 1.35, Kubernetes copies this label from the machine to the pod. Without it the value is empty, which means no site.
            - name: KVNODE_SITE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            - {name: DOMAIN, value: kvnode-nodes.$(NAMESPACE).svc}
            # These two are for the preStop hook and kubectl exec. The token gives no access to data.
            - {name: KVNODE_CACERT, value: /etc/kvnode/ca.crt}
            - {name: KVNODE_TOKEN_FILE, value: /etc/kvnode/health.token}
          args:
            - start
            - --name=$(POD)
            - --http=0.0.0.0:7070
            - --resp=0.0.0.0:6379
            - --route=0.0.0.0:6222
            - --advertise=$(POD).$(DOMAIN):6222
            # Further pods join through these three, so scaling does not change the list.
            - --join=kvnode-0.$(DOMAIN):6222,kvnode-1.$(DOMAIN):6222,kvnode-2.$(DOMAIN):6222
            # Outlast DNS caches. With the default of 3s, a pod could become ready alone, with outdated data.
            - --ready-wait=1m
            # Keep serving until the Service has stopped sending new connections here.
            - --shutdown-delay=5s
            - --data=/data
            - --cluster-secret-file=/etc/kvnode/cluster.secret
            - --users=/etc/kvnode/users.yaml
            - --tls-cert=/etc/kvnode/tls.crt
            - --tls-key=/etc/kvnode/tls.key
            - --tls-ca=/etc/kvnode/ca.crt
          ports:
            - {name: https, containerPort: 7070}
            - {name: redis, containerPort: 6379}
            - {name: route, containerPort: 6222}
          # A node answers only after it has loaded its tables and looked for the others.
          startupProbe:
            httpGet: {scheme: HTTPS, port: https, path: /healthz}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 900
          readinessProbe:
            httpGet: {scheme: HTTPS, port: https, path: /readyz}
            periodSeconds: 2
            timeoutSeconds: 2
          livenessProbe:
            httpGet: {scheme: HTTPS, port: https, path: /healthz}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
            # A node that hangs need not wait for its preStop hook.
            terminationGracePeriodSeconds: 30
          lifecycle:
            # A ready pod may not be voting yet, so the next one waits until the cluster can spare it.
            # Cluster health as a readiness probe would take all pods out of service when one fails, and a fixed
            # delay would not cover evictions. The hook delays only the pod that is about to stop.
            # The hook does not wait if its login fails, so keep the user "health".
            preStop:
              exec:
                command: [kvnode, cluster, health, --wait=5m]
          resources:
            requests: {cpu: 500m, memory: 2Gi}
            # The node stays within this limit, and gives half of it to eventual tables; see docs/operations/memory.md#size-a-node.
            limits: {memory: 2Gi}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: tmp, mountPath: /tmp}
            - {name: secret, mountPath: /etc/kvnode, readOnly: true}
      # Five minutes for the preStop hook, and one to stop. With --forget-on-leave, set --leave-timeout and add it here.
      terminationGracePeriodSeconds: 360
      volumes:
        - name: tmp
          emptyDir: {}
        - name: secret
          secret:
            secretName: kvnode
            defaultMode: 288 # 0440
            items:
              - {key: users.yaml, path: users.yaml}
              - {key: ca.crt, path: ca.crt}
              - {key: tls.crt, path: tls.crt}
              - {key: tls.key, path: tls.key}
              - {key: cluster.secret, path: cluster.secret}
              - {key: health.token, path: health.token}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
