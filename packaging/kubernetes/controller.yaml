# The controller. One replica: its state is in the volume. The nodes need the image `splay:0.9.0`: load it into
# them, or push it to a registry and write its name there into `image`.
# It works in any namespace, under Pod Security `restricted`. docs/operating/permanent-testbed.md has the steps that follow.
apiVersion: v1
kind: ConfigMap
metadata:
  name: splay-controller
data:
  controller.toml: |
    data = "/var/lib/splay"
    listen = "0.0.0.0:8443"
    url = "https://splay-controller:8443"
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: splay-controller
spec:
  serviceName: splay-controller-pods
  replicas: 1
  selector:
    matchLabels: {app: splay-controller}
  template:
    metadata:
      labels: {app: splay-controller}
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        fsGroup: 10001
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: controller
          image: splay:0.9.0
          imagePullPolicy: IfNotPresent
          args: [splay-controller, serve, --config, /etc/splay/controller.toml]
          ports:
            - containerPort: 8443
          readinessProbe:
            httpGet: {path: /api/v1/health, port: 8443, scheme: HTTPS}
          # Not /health: a restart does not help if the database is away.
          livenessProbe:
            tcpSocket: {port: 8443}
            initialDelaySeconds: 10
            failureThreshold: 6
          resources:
            requests: {cpu: 100m, memory: 128Mi}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/splay}
            - {name: config, mountPath: /etc/splay}
      volumes:
        - name: config
          configMap: {name: splay-controller}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
---
apiVersion: v1
kind: Service
metadata:
  name: splay-controller
spec:
  selector: {app: splay-controller}
  ports:
    - port: 8443
---
# Names the pods of the StatefulSet, which needs a Service without an address for that.
apiVersion: v1
kind: Service
metadata:
  name: splay-controller-pods
spec:
  clusterIP: None
  selector: {app: splay-controller}
  ports:
    - port: 8443
