{{- define "aureole.labels" -}}
{app.kubernetes.io/name: aureole, app.kubernetes.io/instance: {{ quote .Release.Name }}}
{{- end }}

{{- define "aureole.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{- define "aureole.claim" -}}
accessModes: [ReadWriteOnce]
resources:
  requests: {storage: {{ .Values.storage.size }}}
{{- with .Values.storage.className }}
storageClassName: {{ quote . }}
{{- end }}
{{- end }}
