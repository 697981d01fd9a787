# Many splayds in pods, each with an address of its own and many instances: as many as the cluster has
# room for (`kubectl -n splay scale deployment splayd-pods --replicas=20`). A pod that is replaced is a
# new splayd; the secret's token must be good for all of them. See splayd-daemonset.yaml for the secret.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: splayd-pods
  namespace: splay
spec:
  replicas: 5
  selector:
    matchLabels: {app: splayd-pods}
  template:
    metadata:
      labels: {app: splayd-pods}
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        fsGroup: 10001
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: splayd-pods}
      containers:
        - name: splayd
          image: splay:0.3.0
          imagePullPolicy: IfNotPresent
          args:
            - splayd
            - run
            - --data-directory=/var/lib/splay
            - --join=@/run/splay/token
            - --name=$(POD)
            - --address=$(ADDRESS)
            - --label=node=$(NODE)
            - --max-instances=500
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NODE
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
            - name: ADDRESS
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
          resources:
            requests: {cpu: 500m, memory: 512Mi}
            limits: {memory: 2Gi}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/splay}
            - {name: join, mountPath: /run/splay, readOnly: true}
      volumes:
        - name: data
          emptyDir: {sizeLimit: 10Gi}
        - name: join
          secret: {secretName: splay-join, defaultMode: 0444}
