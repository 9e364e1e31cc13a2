# Holt recovers from failures automatically. It restarts a container that exits, and replaces the pods of a failed node on
# other nodes. heal-0 belongs to a StatefulSet, so two copies of it must never run at once. Its node stops it when no
# server responds, and only then does a replacement start. Try it in the cluster that `make run` starts:
#
#   kubectl apply -f examples/heal/heal.yaml
#   kubectl rollout status statefulset/heal
#   kubectl exec heal-0 -- toolbox end 1            # stops its main process
#   kubectl get pod heal-0                          # RESTARTS is 1
#   node=$(kubectl get pod heal-0 -o jsonpath='{.spec.nodeName}')
#   holt host kill $node                            # simulates a power cut on its node
#   kubectl get pod heal-0 -o wide --watch          # about 15 seconds later, it runs on another node
#   holt host start $node
#
# To keep a pod running through a longer outage of all servers, give it a longer toleration for unreachable nodes.
# Its replacement is then delayed by the same amount.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: heal
spec:
  serviceName: heal
  selector:
    matchLabels:
      app: heal
  template:
    metadata:
      labels:
        app: heal
    spec:
      containers:
      - name: toolbox
        image: holt.local/toolbox:1
        imagePullPolicy: IfNotPresent
        args: [tick]
