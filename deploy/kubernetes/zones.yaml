# A patch that tells each node its zone. From 1.35 on, Kubernetes copies this label from the machine to the pod.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kvs
spec:
  template:
    spec:
      containers:
        - name: kvs
          env:
            - name: KVS_ZONE
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } }
