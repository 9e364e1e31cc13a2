package autoscale

// The built-in metrics of the type Pods. Kubernetes allows no slash in the name of a metric, so the domain is a suffix.
const (
	// OpenRequests counts the requests that sites have sent to a pod, and that have not ended.
	OpenRequests = "open-requests.holt.dev"
	// OpenConnections counts the TCP connections that reach a pod through a Service or a host port.
	OpenConnections = "open-connections.holt.dev"
)

// SupportAnnotation of a Node has the version of an agent that reports both metrics.
const SupportAnnotation = "holt.dev/autoscale-support"

// IsBuiltIn reports whether Holt measures a metric of the type Pods itself.
func IsBuiltIn(metric string) bool { return metric == OpenRequests || metric == OpenConnections }
