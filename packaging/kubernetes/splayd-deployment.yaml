# Many splayds in pods, each with an address of its own and many instances: as many as the cluster has
# room for (`kubectl scale deployment splayd-pods --replicas=20`). It works under Pod Security `restricted`.
# A pod that ends gives its use of the join token back. The token must stay valid while pods start:
#   splay join-tokens add --uses 20 --for 365d > token
#   kubectl create secret generic splay-join --from-file=token
apiVersion: apps/v1
kind: Deployment
metadata:
  name: splayd-pods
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
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: splayd-pods}
      containers:
        - name: splayd
          image: splay:0.9.0
          imagePullPolicy: IfNotPresent
          args:
            - splayd
            - run
            - --data-directory=/var/lib/splay
            - --join=@/run/splay/token
            - --ephemeral
            - --name=$(POD)
            - --address=$(ADDRESS)
            - --label=node=$(NODE)
            # Placement spreads a group's instances over the values of this label.
            - --label=host=$(NODE)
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
