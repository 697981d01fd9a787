# A sweep of `splay experiment` as an Indexed Job. Each of 40 pods executes one part of the runs. The claim
# `experiments` is a volume that all pods can write (ReadWriteMany); it holds gossip.toml and the program, and
# gets the results. Afterwards, `splay experiment show gossip.toml` in that folder writes the report.
# The Job outlives your terminal. `splay experiment run --on kubernetes` does not, but needs no image and no volume.
apiVersion: batch/v1
kind: Job
metadata:
  name: splay-experiment
spec:
  completionMode: Indexed
  completions: 40
  parallelism: 40
  # A pod that is killed, for its memory or with its machine, starts again and continues with the runs that are missing.
  # A run that takes three pods with it counts as failed, and the others go on.
  backoffLimitPerIndex: 10
  podFailurePolicy:
    rules:
      # An eviction is no failure.
      - action: Ignore
        onPodConditions: [{type: DisruptionTarget}]
      # A run of this index failed, or the experiment's file is wrong: another try would end the same way.
      - action: FailIndex
        onExitCodes: {operator: In, values: [1, 2, 3, 4, 6]}
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        fsGroup: 10001
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: splay
          image: splay:0.9.0
          imagePullPolicy: IfNotPresent
          workingDir: /experiments
          command: [sh, -c]
          args:
            - exec splay experiment run gossip.toml --part "$((JOB_COMPLETION_INDEX + 1))/40" --jobs 2 --no-progress
          resources:
            requests: {cpu: "2", memory: 2Gi}
            limits: {memory: 4Gi}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: experiments, mountPath: /experiments}
      volumes:
        - name: experiments
          persistentVolumeClaim: {claimName: experiments}
