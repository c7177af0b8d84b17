#!/usr/bin/env bash
# Replaces the outdated pods of a StatefulSet, one at a time, and ends when all are current and available. Needs curl and jq.
#   update-pods.sh STATEFULSET LABEL_SELECTOR
# It evicts pods and never deletes them, so the API server checks the disruption budget at that moment.
set -euo pipefail
name=$1 selector=$2
account=${SERVICE_ACCOUNT_DIR:-/var/run/secrets/kubernetes.io/serviceaccount}
namespace=$(cat "$account/namespace")
host=$KUBERNETES_SERVICE_HOST
[[ $host != *:* ]] || host="[$host]"

# The token is read for each request, because Kubernetes rotates it.
api() {
  curl --silent --show-error --fail --max-time 30 --noproxy '*' --cacert "$account/ca.crt" \
    --header @<(echo "Authorization: Bearer $(cat "$account/token")") "https://$host:$KUBERNETES_SERVICE_PORT$1" "${@:2}"
}

# Prints `done`, `switch to OnDelete`, `evict POD` or `wait REASON`. An outdated pod that is down goes first: it may need the update to start.
next_step() {
  {
    api "/api/v1/namespaces/$namespace/pods" --get --data-urlencode "labelSelector=$selector" &&
      api "/apis/apps/v1/namespaces/$namespace/statefulsets/$name"
  } | jq --raw-output --slurp '
    def ready: .metadata.deletionTimestamp == null and any(.status.conditions[]?; .type == "Ready" and .status == "True");
    .[0].items as $pods | .[1] as $set
    | [$pods[] | select(.metadata.deletionTimestamp == null and .metadata.labels["controller-revision-hash"] != $set.status.updateRevision)] as $outdated
    | [$outdated[] | select(ready | not)] as $down
    | if $set.spec.updateStrategy.type != "OnDelete" then "switch to OnDelete"
      elif $set.status.observedGeneration != $set.metadata.generation then "wait for the StatefulSet controller"
      elif $down != [] then "evict \($down[-1].metadata.name)"
      elif ($pods | length) != $set.spec.replicas or any($pods[]; ready | not) or ($set.status.availableReplicas // 0) != $set.spec.replicas
        then "wait until all pods are available"
      elif $outdated != [] then "evict \($outdated[-1].metadata.name)"
      else "done" end'
}

evict() {
  api "/api/v1/namespaces/$namespace/pods/$1/eviction" --output /dev/null --header 'Content-Type: application/json' \
    --data "{\"apiVersion\": \"policy/v1\", \"kind\": \"Eviction\", \"metadata\": {\"name\": \"$1\"}}"
}

switch_strategy() {
  api "/apis/apps/v1/namespaces/$namespace/statefulsets/$name" --output /dev/null --request PATCH --header 'Content-Type: application/merge-patch+json' \
    --data '{"spec": {"updateStrategy": {"type": "OnDelete", "rollingUpdate": null}}}'
}

hash curl jq
last=
while true; do
  step=$(next_step) || step="wait for the API server"
  [ "$step" = "$last" ] || echo "$step"
  last=$step
  case $step in
    done) exit 0 ;;
    switch*) switch_strategy || echo "not switched" ;;
    evict*) evict "${step#evict }" || echo "not evicted; status 429 means that another pod is down" ;;
  esac
  sleep 5
done
