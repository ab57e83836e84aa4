# Creates the volume of the first node, and lets it found a cluster. Use this file once, by hand. A tool that applies it
# again and again would found a second, empty region after the loss of that volume. "kubectl delete -f" on this file
# deletes the volume.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-aureole-0
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 100Gi}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: aureole-init
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: init
          image: localhost/aureole:latest
          imagePullPolicy: IfNotPresent
          args: [cluster, init, --data, /var/lib/aureole/data]
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/aureole}
      volumes:
        - name: data
          persistentVolumeClaim: {claimName: data-aureole-0}
