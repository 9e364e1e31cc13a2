package selectednode

// Annotation of a PersistentVolumeClaim is the node where its first pod is to run.
const Annotation = "volume.kubernetes.io/selected-node"
