# A cluster of three pods. docs/DEPLOYMENT.md explains how to create the secret and apply these files.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - services.yaml
  - statefulset.yaml
  - disruption-budget.yaml
# Sets KVS_ZONE on Kubernetes 1.35 or later. For a running cluster, first read "Zones" in docs/DEPLOYMENT.md.
#patches:
#  - path: zones.yaml
images:
  # Replace this with the image that you built from deploy/Dockerfile.
  - name: kvs
    newName: registry.example.com/kvs
    newTag: 0.1.0
