{{/*
Takes a list of two maps, and merges the second into the first, in place. Helm's own `mergeOverwrite` replaces lists, so a further volume
would take the chart's away. Here, as in `kubectl patch`, the lists that Kubernetes identifies by a field are merged by that field.
*/}}
{{- define "engram.merge" -}}
{{- $target := first . -}}
{{- $idFields := dict "containers" "name" "initContainers" "name" "env" "name" "volumes" "name" "imagePullSecrets" "name" "volumeMounts" "mountPath" "ports" "containerPort" "topologySpreadConstraints" "topologyKey" -}}
{{- range $field, $new := last . -}}
  {{- $old := get $target $field -}}
  {{- if kindIs "invalid" $new -}}
    {{- $_ := unset $target $field -}}
  {{- else if and (kindIs "map" $old) (kindIs "map" $new) -}}
    {{- include "engram.merge" (list $old $new) -}}
  {{- else if and (kindIs "slice" $old) (hasKey $idFields $field) -}}
    {{- include "engram.mergeItems" (dict "target" $target "field" $field "idField" (get $idFields $field) "items" $new) -}}
  {{- else if and (kindIs "slice" $old) (has $field (list "envFrom" "tolerations")) -}}
    {{- $_ := set $target $field (concat $old $new) -}}
  {{- else -}}
    {{- $_ := set $target $field $new -}}
  {{- end -}}
{{- end -}}
{{- end }}

{{/* Merges each of `items` into the item with the same id in the list `field` of `target`, or else appends it. */}}
{{- define "engram.mergeItems" -}}
{{- range $item := .items -}}
  {{- $id := required (printf "Each item of %s in podTemplate needs the field %s." $.field $.idField) (get $item $.idField) -}}
  {{- $isNew := true -}}
  {{- range $old := get $.target $.field -}}
    {{- if eq (toString (get $old $.idField)) (toString $id) -}}
      {{- $isNew = false -}}
      {{- include "engram.merge" (list $old $item) -}}
    {{- end -}}
  {{- end -}}
  {{- if $isNew -}}
    {{- $_ := set $.target $.field (append (get $.target $.field) $item) -}}
  {{- end -}}
{{- end -}}
{{- end }}
