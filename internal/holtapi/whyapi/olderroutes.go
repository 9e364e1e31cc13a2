package whyapi

// PathWhy, followed by a pod's namespace and name, explains why the pod is not scheduled. It needs the right to get the pod.
const PathWhy = "/holt/v1/why/"

// PathWhyIngress is PathWhy for an Ingress whose site does not answer.
const PathWhyIngress = "/holt/v1/why-ingress/"

// IngressExplanation is the answer at PathWhyIngress.
type IngressExplanation struct {
	Findings []IngressFinding `json:"findings,omitempty"`
	// A client can check the rest from outside. Addresses are of all serving nodes.
	Hosts     []string `json:"hosts,omitempty"`
	Addresses []string `json:"addresses,omitempty"`
	Port      uint16   `json:"port,omitempty"`
}

// TopicRoutes is the topic of the findings that come from the translation of an Ingress.
const TopicRoutes = "routes"

// TopicNodes is the topic of the findings about the nodes that serve a site.
const TopicNodes = "nodes"

// TopicCertificate is the topic of the findings about the certificates of an Ingress.
const TopicCertificate = "certificate"

// IngressFinding is one cause, with the next thing to do.
type IngressFinding struct {
	Topic   string `json:"topic"`
	Message string `json:"message"`
}
