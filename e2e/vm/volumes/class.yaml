apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: $NAME}
provisioner: volumes.holt.dev
volumeBindingMode: WaitForFirstConsumer
allowVolumeExpansion: true
parameters: {copies: "$COPIES", fsType: $FS, mayPause: "true"}
