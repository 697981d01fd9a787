# A splayd on every node, with the node's own address and ports: for measuring the nodes' network.
# It uses the node's network and a folder of the node, so its namespace needs Pod Security `privileged`.
# It also needs the secret of the join token:
#   kubectl create secret generic splay-join --from-file=token=join-token
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: splayd
spec:
  selector:
    matchLabels: {app: splayd}
  template:
    metadata:
      labels: {app: splayd}
    spec:
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        fsGroup: 10001
        seccompProfile: {type: RuntimeDefault}
      initContainers:
        # The folder on the node belongs to root when it is made.
        - name: folder
          image: splay:0.9.0
          imagePullPolicy: IfNotPresent
          command: [chown, "10001", /var/lib/splay]
          securityContext:
            runAsUser: 0
            runAsNonRoot: false
          volumeMounts:
            - {name: data, mountPath: /var/lib/splay}
      containers:
        - name: splayd
          image: splay:0.9.0
          imagePullPolicy: IfNotPresent
          args:
            - splayd
            - run
            - --data-directory=/var/lib/splay
            - --join=@/run/splay/token
            - --name=$(NODE)
            - --address=$(ADDRESS)
            - --max-instances=200
          env:
            - name: NODE
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
            - name: ADDRESS
              valueFrom: {fieldRef: {fieldPath: status.hostIP}}
          resources:
            requests: {cpu: 250m, memory: 256Mi}
            limits: {memory: 4Gi}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/splay}
            - {name: join, mountPath: /run/splay, readOnly: true}
      volumes:
        - name: data
          hostPath: {path: /var/lib/splayd-pod, type: DirectoryOrCreate}
        - name: join
          secret: {secretName: splay-join, defaultMode: 0444}
