package composepod

// The marks on the workloads of a Compose project that the leader reads too. Package compose explains them.
const (
	ServiceLabel       = "app.kubernetes.io/name"
	StageAnnotation    = "holt.dev/stage"
	BackendsAnnotation = "holt.dev/backends"
)
