{{- if not .Values.init }}
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
spec:
  selector: {{ include "aureole.labels" . }}
  ports:
    - {name: endpoint, port: 9000, targetPort: endpoint}
    - {name: console, port: 9003, targetPort: console}
---
# Gives each node a name that stays when its pod gets another address.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true # a node becomes ready only after it has reached the others
  selector: {{ include "aureole.labels" . }}
  ports:
    - {name: admin, port: 9001, targetPort: admin}
    - {name: cluster, port: 9002, targetPort: cluster}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ include "aureole.labels" . }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .Release.Name }}
spec:
  podSelector:
    matchLabels: {{ include "aureole.labels" . }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: endpoint}, {port: console}]
    - ports: [{port: admin}]
      from:
        - namespaceSelector: {{ toJson .Values.metricsNamespaces }}
    - ports: [{port: cluster}]
      from:
        - podSelector:
            matchLabels: {{ include "aureole.labels" . }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
spec:
  # There is no "replicas": the set starts with one node, and an upgrade keeps the number that it has.
  serviceName: {{ .Release.Name }}-nodes
  podManagementPolicy: Parallel # after a stop of all nodes, none is ready until a majority runs
  minReadySeconds: 30
  selector:
    matchLabels: {{ include "aureole.labels" . }}
  template:
    metadata:
      labels: {{ include "aureole.labels" . }}
    spec:
      imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
      automountServiceAccountToken: false
      enableServiceLinks: false # they would set variables that begin with AUREOLE_
      terminationGracePeriodSeconds: 30 # requests in flight get 20s
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      {{- if .Values.antiAffinity }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{ include "aureole.labels" . }}
      {{- end }}
      containers:
        - name: aureole
          image: {{ include "aureole.image" . }}
          imagePullPolicy: IfNotPresent
          args: [serve]
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: AUREOLE_NODE_NAME
              value: $(POD)
            - name: AUREOLE_CLUSTER_ADDRESS
              value: $(POD).{{ .Release.Name }}-nodes.$(NAMESPACE).svc.{{ .Values.clusterDomain }}:9002
            - name: AUREOLE_DATA # below the volume's root, whose mode belongs to fsGroup
              value: /var/lib/aureole/data
            {{- if not (or (hasKey .Values.settings "domain") .Values.settingsSecret) }}
            {{- $service := printf "%s.$(NAMESPACE)" .Release.Name }}
            - name: AUREOLE_DOMAIN # the names of the Service
              value: {{ .Release.Name }},{{ $service }},{{ $service }}.svc,{{ $service }}.svc.{{ .Values.clusterDomain }}
            {{- end }}
            {{- range $name, $value := .Values.settings }}
            {{- if kindIs "float64" $value }}{{ $value = toJson $value }}{{ end }}{{/* or a million would be 1e+06 */}}
            - name: AUREOLE_{{ $name | upper | replace "-" "_" }}
              value: {{ $value | join "," | quote }}
            {{- end }}
            - name: AUREOLE_JOIN # exists only while a node joins
              valueFrom: {secretKeyRef: {name: {{ .Release.Name }}-join, key: token, optional: true}}
          {{- with .Values.settingsSecret }}
          envFrom: [{secretRef: {name: {{ quote . }}}}]
          {{- end }}
          ports:
            - {name: endpoint, containerPort: 9000}
            - {name: admin, containerPort: 9001}
            - {name: cluster, containerPort: 9002}
            - {name: console, containerPort: 9003}
          # No liveness probe: a restart does not help a node that waits for the others.
          readinessProbe:
            httpGet: {path: /readyz, port: admin}
            periodSeconds: 5
            timeoutSeconds: 5
          resources: {{ toJson .Values.resources }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/aureole}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        {{- include "aureole.claim" . | nindent 8 }}
{{- end }}
