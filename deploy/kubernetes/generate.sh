#!/bin/sh
# Regenerates the manifests in this directory from the Helm chart's defaults.
set -eu
cd "$(dirname "$0")"

for file in services.yaml statefulset.yaml disruption-budget.yaml restart.yaml; do
  manifest=$(helm template kvs ../helm/kvs --set image.repository=kvs --show-only "templates/$file")
  printf '# Generated from deploy/helm/kvs by generate.sh. Do not edit.\n%s\n' "$manifest" > "$file"
done
