#!/bin/sh
# Regenerates the manifests in this directory from the Helm chart's defaults.
set -eu
cd "$(dirname "$0")"

for file in services.yaml statefulset.yaml disruption-budget.yaml restart.yaml; do
  manifest=$(helm template kvs ../helm/kvs --set image.repository=kvs,trustedNetwork=true --show-only "templates/$file")
  # Only the operator can vouch for the network, with trusted-network.yaml.
  manifest=$(printf '%s\n' "$manifest" | sed '/- --trusted-network$/d')
  printf '# Generated from deploy/helm/kvs by generate.sh. Do not edit.\n%s\n' "$manifest" > "$file"
done
