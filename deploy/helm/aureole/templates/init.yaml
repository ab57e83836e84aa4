{{- if .Values.init }}
{{- if .Release.IsUpgrade }}{{ fail "init is only for founding a cluster, and would remove its nodes" }}{{ end }}
# Creates the volume of the first node, and lets it found a cluster. Use this file once, by hand. A tool that applies it
# again and again would found a second, empty region after the loss of that volume.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-{{ .Release.Name }}-0
  annotations: {helm.sh/resource-policy: keep}
spec:
  {{- include "aureole.claim" . | nindent 2 }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .Release.Name }}-init
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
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
          image: {{ include "aureole.image" . }}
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
          persistentVolumeClaim: {claimName: data-{{ .Release.Name }}-0}
{{- end }}
