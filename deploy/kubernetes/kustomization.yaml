# A cluster of three pods. docs/operating/kubernetes.md explains how to create the secret and apply these files.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - services.yaml
  - statefulset.yaml
  - disruption-budget.yaml
  - restart.yaml
images:
  # Replace this with the image that you built from deploy/Dockerfile.
  - name: kvs
    newName: registry.example.com/kvs
# These manifests have no TLS, so the nodes refuse to start. If passwords may cross your cluster's network in clear text, uncomment
# this patch. Otherwise use the Helm chart with tls.clients.secret.
#patches:
#  - target: { kind: StatefulSet }
#    patch: '[{ "op": "add", "path": "/spec/template/spec/containers/0/args/-", "value": "--trusted-network" }]'
