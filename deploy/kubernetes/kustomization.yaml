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
patches:
  # This file is missing on purpose, so that nothing is applied before you have read trusted-network.yaml.example.
  - path: trusted-network.yaml
    target: { kind: StatefulSet }
