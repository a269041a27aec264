# Three nodes of the key-value store in examples/kv. README.md explains how to operate them.

# It gives the nodes the names kv-0.kv to kv-2.kv, by which they find each other.
apiVersion: v1
kind: Service
metadata:
  name: kv
spec:
  clusterIP: None
  publishNotReadyAddresses: true # they must find each other before they are ready
  selector:
    app: kv
  ports:
    - name: peers
      port: 7001
---
# Clients use this name. Only nodes that are ready answer.
apiVersion: v1
kind: Service
metadata:
  name: kv-clients
spec:
  selector:
    app: kv
  ports:
    - name: http
      port: 8001
---
# A drain of machines waits until all nodes are ready before it stops the next one.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: kv
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app: kv
---
# Nodes admit only those who have a certificate. This also keeps other pods from using up their connections.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: kv
spec:
  podSelector:
    matchLabels:
      app: kv
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app: kv
    - from:
        - podSelector:
            matchLabels:
              kv-client: "true"
      ports:
        - port: http
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kv
spec:
  serviceName: kv
  replicas: 3
  podManagementPolicy: Parallel # a new cluster needs all of them at once
  # A rolling update ignores the disruption budget, and with Parallel it stops a pod while another one is down. So changes of the template
  # take effect only when a pod is deleted; see "Upgrade" in README.md.
  updateStrategy:
    type: OnDelete
    rollingUpdate: null # removes the default from a StatefulSet that was created without OnDelete
  persistentVolumeClaimRetentionPolicy: # even if someone scales to zero for a moment
    whenScaled: Retain
    whenDeleted: Retain
  selector:
    matchLabels:
      app: kv
  template:
    metadata:
      labels:
        app: kv
    spec:
      automountServiceAccountToken: false # it doesn't use the API of Kubernetes
      terminationGracePeriodSeconds: 60 # usually it takes less than one: a leader hands over, and the log is closed
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints: # not two nodes on one machine, if there are enough
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app: kv
      containers:
        - name: kv
          image: kv:1 # built by the Containerfile beside this file
          args:
            - serve
            - -cluster=$(CLUSTER)
            - -dir=/data/$(CLUSTER)
            - -listen=:7001
            - -advertise=$(POD).kv:7001
            - -http=:8001
            - -probes=:9001 # the kubelet has no certificate
            - -names=kv,kv-clients
            - -join=kv-0.kv:7001,kv-1.kv:7001,kv-2.kv:7001 # add the names of further replicas
            - -expect=3 # keep it when you add or remove replicas
            - -cert=/tls/node.pem # with its key and the authority
          env:
            - name: CLUSTER
              value: kv # the name of the cluster, and of its directory in the volume
            - name: POD
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
          ports:
            - name: peers
              containerPort: 7001
            - name: http
              containerPort: 8001
            - name: probes
              containerPort: 9001
          startupProbe: # a node reads its log before it answers
            httpGet:
              path: /livez
              port: probes
            periodSeconds: 2
            failureThreshold: 900
          readinessProbe:
            httpGet:
              path: /readyz
              port: probes
            periodSeconds: 2
          livenessProbe:
            httpGet:
              path: /livez
              port: probes
            periodSeconds: 10
          lifecycle:
            preStop:
              sleep:
                seconds: 3 # until the services send no more clients here
          resources:
            requests:
              cpu: 500m
              memory: 512Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: data
              mountPath: /data
            - name: tls
              mountPath: /tls
              readOnly: true
      volumes:
        - name: tls
          secret:
            secretName: kv-node # from certificates.sh
            defaultMode: 0440
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOncePod] # or ReadWriteOnce, if your volumes offer only that, as local ones often do
        resources:
          requests:
            storage: 10Gi
