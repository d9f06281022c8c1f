# For clients: any node answers. A follower sends writes on to the leader.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "engram.name" . }}
  labels:
    {{- include "engram.labels" . | nindent 4 }}
    app.kubernetes.io/component: clients
spec:
  ipFamilyPolicy: PreferDualStack
  selector: {{- include "engram.selector" . | nindent 4 }}
  ports:
    - {name: http, port: 3000, targetPort: http}
    {{- if .Values.tls.secret }}
    - {name: https, port: 3443, targetPort: https}
    {{- end }}
---
# For the nodes: each has a name of its own, before it is ready, too.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "engram.name" . }}-nodes
  labels: {{- include "engram.labels" . | nindent 4 }}
spec:
  clusterIP: None
  ipFamilyPolicy: PreferDualStack
  publishNotReadyAddresses: true
  selector: {{- include "engram.selector" . | nindent 4 }}
  ports:
    - {name: http, port: 3000, targetPort: http}
    - {name: raft, port: 9001, targetPort: raft}
---
# Only the nodes reach port 9001, which takes connections without a certificate while a cluster changes over to TLS.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "engram.name" . }}
  labels: {{- include "engram.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "engram.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {{- include "engram.selector" . | nindent 14 }}
      ports:
        - {port: raft}
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/instance: {{ .Release.Name }}
        # Without a selector of pods some networks leave out those on their machine's own network, as many Ingress controllers are.
        - namespaceSelector:
            matchLabels: {{- toYaml .Values.clients.namespaceLabels | nindent 14 }}
          podSelector: {}
        {{- range .Values.clients.addresses }}
        - ipBlock: {cidr: {{ . | quote }}}
        {{- end }}
      ports:
        - {port: http}
        {{- if .Values.tls.secret }}
        - {port: https}
        {{- end }}
