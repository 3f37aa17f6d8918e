# Generated from deploy/helm/kvs by generate.sh. Do not edit.
---
# Source: kvs/templates/disruption-budget.yaml
# The quorum 3,2,2 tolerates one missing node.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: kvs
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: kvs
