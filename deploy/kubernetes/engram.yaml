# What the Helm chart makes with its defaults (tools/manifests.py): change it there, but for the image.
#
# It has no secret: create the namespace and the Secrets engram-operator and engram-certificates first, as "Without Helm" in
# deploy/helm/engram/README.md says. That page also has the steps for nodes that run without them. Then:
#
#   kubectl apply -f deploy/kubernetes/engram.yaml
---
apiVersion: batch/v1
kind: CronJob
metadata:
  namespace: engram
  name: engram-backup
  labels:
    app.kubernetes.io/name: engram
    app.kubernetes.io/instance: engram
    app.kubernetes.io/version: "0.9.0"
    app.kubernetes.io/managed-by: kubectl
spec:
  schedule: "17 3 * * *"
  concurrencyPolicy: Forbid
  successfulJobsHistoryLimit: 1
  failedJobsHistoryLimit: 3
  jobTemplate:
    spec:
      backoffLimit: 5
      template:
        metadata:
          labels:
            app.kubernetes.io/name: engram-job
            app.kubernetes.io/instance: engram
        spec:
          restartPolicy: OnFailure
          automountServiceAccountToken: false
          enableServiceLinks: false
          securityContext:
            runAsNonRoot: true
            runAsUser: 10001
            runAsGroup: 10001
            fsGroup: 10001
            fsGroupChangePolicy: OnRootMismatch
            seccompProfile: {type: RuntimeDefault}
          containers:
            - name: backup
              image: engram:0.9.0
              imagePullPolicy: IfNotPresent
              # Old copies go only after a new one was made and checked.
              command:
                - bash
                - -ec
                - |
                  export ENGRAM_KEY=${ENGRAM_KEY:-$ENGRAM_OPERATOR_KEY}
                  engram backup --url http://engram:3000 /backups
                  find /backups -name 'engram-*.backup*' -mtime +14 -delete
              env:
                - name: ENGRAM_OPERATOR_KEY
                  valueFrom: {secretKeyRef: {name: engram-operator, key: ENGRAM_OPERATOR_KEY}}
              resources:
                requests: {cpu: 50m, memory: 128Mi}
                limits: {memory: 512Mi}
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: {drop: [ALL]}
              volumeMounts:
                - {name: backups, mountPath: /backups}
                - {name: tmp, mountPath: /tmp}
          volumes:
            - name: backups
              persistentVolumeClaim: {claimName: engram-backups}
            - {name: tmp, emptyDir: {}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  namespace: engram
  name: engram-backups
  labels:
    app.kubernetes.io/name: engram
    app.kubernetes.io/instance: engram
    app.kubernetes.io/version: "0.9.0"
    app.kubernetes.io/managed-by: kubectl
  annotations:
    helm.sh/resource-policy: keep
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 20Gi}}
---
# Forms the cluster once all nodes are there. It is no hook, since hooks run after the wait for ready pods.
apiVersion: batch/v1
kind: Job
metadata:
  namespace: engram
  # A job cannot be changed, so another pod needs another name.
  name: engram-init-5891ca35
  labels:
    app.kubernetes.io/name: engram
    app.kubernetes.io/instance: engram
    app.kubernetes.io/version: "0.9.0"
    app.kubernetes.io/managed-by: kubectl
spec:
  template:
    metadata:
      labels:
        app.kubernetes.io/name: engram-job
        app.kubernetes.io/instance: engram
    spec:
      restartPolicy: OnFailure
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: init
          image: engram:0.9.0
          imagePullPolicy: IfNotPresent
          # A formed cluster may ask for a key that this job lacks; /ready never does.
          command:
            - bash
            - -c
            - |
              export ENGRAM_KEY=${ENGRAM_KEY:-$ENGRAM_OPERATOR_KEY}
              until python -c 'import sys, urllib.request as r; r.urlopen(sys.argv[1], timeout=5)' http://engram-0.engram-nodes.engram.svc.cluster.local:3000/ready 2>/dev/null; do
                engram cluster init --url http://engram-0.engram-nodes.engram.svc.cluster.local:3000 || sleep 2
              done
          env:
            - name: ENGRAM_OPERATOR_KEY
              valueFrom: {secretKeyRef: {name: engram-operator, key: ENGRAM_OPERATOR_KEY}}
          resources:
            requests: {cpu: 50m, memory: 128Mi}
            limits: {memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts: [{name: backups, mountPath: /backups, readOnly: true}]
      # Most clusters make a volume only for its first pod, and `helm install --wait` waits for it.
      volumes:
        - name: backups
          persistentVolumeClaim: {claimName: engram-backups}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  namespace: engram
  name: engram
  labels:
    app.kubernetes.io/name: engram
    app.kubernetes.io/instance: engram
    app.kubernetes.io/version: "0.9.0"
    app.kubernetes.io/managed-by: kubectl
spec:
  serviceName: engram-nodes
  replicas: 3
  # All at once: a cluster forms only when all are there. An upgrade still takes one after the other.
  podManagementPolicy: Parallel
  updateStrategy: {type: RollingUpdate}
  selector:
    matchLabels:
      app.kubernetes.io/name: engram
      app.kubernetes.io/instance: engram
  template:
    metadata:
      labels:
        app.kubernetes.io/name: engram
        app.kubernetes.io/instance: engram
        app.kubernetes.io/version: "0.9.0"
        app.kubernetes.io/managed-by: kubectl
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "3000"
    spec:
      # A leader hands over, and what is in flight is finished; that takes seconds.
      terminationGracePeriodSeconds: 30
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      # Not a second constraint below: the scheduler ignores all of them on machines that have no zone.
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: engram
                    app.kubernetes.io/instance: engram
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: engram
              app.kubernetes.io/instance: engram
      containers:
        - name: engram
          image: engram:0.9.0
          imagePullPolicy: IfNotPresent
          # Pod 0 is node 1, and so on.
          command: [bash, -c, 'export NODE_ID=$((${POD_NAME##*-} + 1)); RAFT_TLS_DIR=/run/engram/nodes/$NODE_ID exec engram serve']
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            # IPv4 and IPv6, or the one that the pod has.
            - {name: ENGRAM_BIND_ADDR, value: "[::]:3000"}
            # One address for all: a follower then passes writes on to the leader, so that clients outside get through, too.
            - {name: ENGRAM_ADVERTISE_ADDR, value: "engram.engram.svc.cluster.local:3000"}
            - {name: ENGRAM_HOSTS, value: "engram.engram,engram.engram.svc"}
            - {name: RAFT_ADDR, value: "[::]:9001"}
            - {name: RAFT_ADVERTISE_ADDR, value: "$(POD_NAME).engram-nodes.engram.svc.cluster.local:9001"}
            - {name: CLUSTER_PEERS, value: "1:engram-0.engram-nodes.engram.svc.cluster.local:9001,2:engram-1.engram-nodes.engram.svc.cluster.local:9001,3:engram-2.engram-nodes.engram.svc.cluster.local:9001"}
            - {name: ENGRAM_DATA_DIR, value: /data/engram}
            - {name: RAFT_TLS, value: required}
            - {name: ENGRAM_ELECTION_MS, value: "1000"}
          # The last one that has a setting wins.
          envFrom:
            - secretRef: {name: engram-operator}
          ports:
            - {name: http, containerPort: 3000}
            - {name: raft, containerPort: 9001}
          # It checks the whole log when it starts, and may build its read models anew.
          startupProbe:
            httpGet: {path: /health, port: http}
            periodSeconds: 2
            failureThreshold: 300
          # The leader finds a new pod only when its name resolves anew. Until then it gets no requests, and the next one keeps running.
          readinessProbe:
            httpGet: {path: /ready, port: http}
            periodSeconds: 2
            timeoutSeconds: 3
            failureThreshold: 2
          livenessProbe:
            httpGet: {path: /health, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # Meanwhile the Service learns that this pod goes.
          lifecycle: {preStop: {exec: {command: [sleep, "5"]}}}
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: "1"
              memory: 1600Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: tmp, mountPath: /tmp}
            - {name: nodes-tls, mountPath: /run/engram/nodes, readOnly: true}
      volumes:
        - {name: tmp, emptyDir: {}}
        - name: nodes-tls
          secret:
            secretName: engram-certificates
            defaultMode: 0440
            items:
              - {key: ca.crt, path: 1/ca.crt}
              - {key: node-1.crt, path: 1/node.crt}
              - {key: node-1.key, path: 1/node.key}
              - {key: ca.crt, path: 2/ca.crt}
              - {key: node-2.crt, path: 2/node.crt}
              - {key: node-2.key, path: 2/node.key}
              - {key: ca.crt, path: 3/ca.crt}
              - {key: node-3.crt, path: 3/node.crt}
              - {key: node-3.key, path: 3/node.key}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 20Gi}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  namespace: engram
  name: engram
  labels:
    app.kubernetes.io/name: engram
    app.kubernetes.io/instance: engram
    app.kubernetes.io/version: "0.9.0"
    app.kubernetes.io/managed-by: kubectl
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: engram
      app.kubernetes.io/instance: engram
---
# For clients: any node answers. A follower sends writes on to the leader.
apiVersion: v1
kind: Service
metadata:
  namespace: engram
  name: engram
  labels:
    app.kubernetes.io/name: engram
    app.kubernetes.io/instance: engram
    app.kubernetes.io/version: "0.9.0"
    app.kubernetes.io/managed-by: kubectl
    app.kubernetes.io/component: clients
spec:
  ipFamilyPolicy: PreferDualStack
  selector:
    app.kubernetes.io/name: engram
    app.kubernetes.io/instance: engram
  ports:
    - {name: http, port: 3000, targetPort: http}
---
# For the nodes: each has a name of its own, before it is ready, too.
apiVersion: v1
kind: Service
metadata:
  namespace: engram
  name: engram-nodes
  labels:
    app.kubernetes.io/name: engram
    app.kubernetes.io/instance: engram
    app.kubernetes.io/version: "0.9.0"
    app.kubernetes.io/managed-by: kubectl
spec:
  clusterIP: None
  ipFamilyPolicy: PreferDualStack
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: engram
    app.kubernetes.io/instance: engram
  ports:
    - {name: http, port: 3000, targetPort: http}
    - {name: raft, port: 9001, targetPort: raft}
---
# Only the nodes reach port 9001, which takes connections without a certificate while a cluster changes over to TLS.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  namespace: engram
  name: engram
  labels:
    app.kubernetes.io/name: engram
    app.kubernetes.io/instance: engram
    app.kubernetes.io/version: "0.9.0"
    app.kubernetes.io/managed-by: kubectl
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: engram
      app.kubernetes.io/instance: engram
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: engram
              app.kubernetes.io/instance: engram
      ports:
        - {port: raft}
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/instance: engram
        # Without a selector of pods some networks leave out those on their machine's own network, as many Ingress controllers are.
        - namespaceSelector:
            matchLabels:
              {}
          podSelector: {}
      ports:
        - {port: http}
