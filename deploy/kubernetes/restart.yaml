# Generated from deploy/helm/kvs by generate.sh. Do not edit.
---
# Source: kvs/templates/restart.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: kvs-restart
---
# Source: kvs/templates/restart.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: kvs-restart
rules:
  - { apiGroups: [""], resources: [pods], verbs: [list] }
  - apiGroups: [""]
    resources: [pods]
    verbs: [delete]
    resourceNames:
      - kvs-0
      - kvs-1
      - kvs-2
---
# Source: kvs/templates/restart.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: kvs-restart
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: kvs-restart }
subjects:
  - { kind: ServiceAccount, name: kvs-restart }
---
# Source: kvs/templates/restart.yaml
# Nodes of different node protocols refuse each other, so a rolling update to another protocol would stop at its first pod. This
# job deletes all pods of other protocols at once, and the StatefulSet replaces them together. Otherwise it does nothing.
#
# It is no Helm hook: one before the upgrade would get the old pods back, and one after it would not run until they are ready.
apiVersion: batch/v1
kind: Job
metadata:
  # A job can't be changed, so each version has its own name.
  name: kvs-restart-fecb13
spec:
  # Without Helm the name stays the same for another image, so the old job must be gone by then.
  ttlSecondsAfterFinished: 600
  template:
    spec:
      # Service links would add variables that start with KVS_, like the node's settings.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        # Lets the image's user write the volume and read the secret.
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      serviceAccountName: kvs-restart
      restartPolicy: OnFailure
      initContainers:
        # No pod is deleted unless its new image can be pulled, and has this chart's release.
        - name: check-image
          image: "kvs:0.2.0"
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          command: [sh, -c, 'kvs --version | grep -F "kvs 0.2."']
          resources:
            requests: { cpu: 100m, memory: 128Mi }
            limits: { memory: 128Mi }
      containers:
        - name: restart
          image: "registry.k8s.io/kubectl:v1.34.0"
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          command:
            - kubectl
            - delete
            - pods
            - --selector=app.kubernetes.io/name=kvs,kvs/node-protocol!=10
            # Cuts the preStop hooks short, which would wait for each other.
            - --now
            - --wait=false
          resources:
            requests: { cpu: 100m, memory: 128Mi }
            limits: { memory: 128Mi }
