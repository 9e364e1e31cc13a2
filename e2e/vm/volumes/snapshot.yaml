apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshot
metadata: {name: $NAME}
spec:
  source: {persistentVolumeClaimName: $NAME}
