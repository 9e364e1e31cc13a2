# The pod makes its node pull the pushed image.
apiVersion: v1
kind: Pod
metadata: {name: reader}
spec:
  restartPolicy: Never
  volumes: [{name: note, image: {reference: "holt.local/default/note:1"}}]
  containers:
  - name: main
    image: holt.local/toolbox:1
    args: [cat, /note/note]
    volumeMounts: [{name: note, mountPath: /note}]
