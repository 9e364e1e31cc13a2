package whyapi

import (
	"strings"

	"github.com/holt-project/holt/internal/contract/problem"
)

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

// IngressFinding is one cause, with the next thing to do.
type IngressFinding struct {
	Topic   string `json:"topic"`
	Message string `json:"message"`
	// Partial is set if the site answers all the same. OfSecret is set if the cause is a missing or unusable certificate.
	Partial  bool `json:"-"`
	OfSecret bool `json:"-"`
	// Problem and ResolvesItself are copied to the Finding.
	Problem        problem.Reason `json:"-"`
	ResolvesItself bool           `json:"-"`
}

// Split splits the message at a colon into the cause and the next step. For TopicRoutes it uses the first colon, because the
// advice may quote text with colons. For other topics it uses the last, because there the cause may.
func (f IngressFinding) Split() (cause, next string) {
	at := strings.LastIndex(f.Message, ": ")
	if f.Topic == TopicRoutes {
		at = strings.Index(f.Message, ": ")
	}
	if at < 0 {
		return f.Message, "correct the Ingress"
	}
	return f.Message[:at], f.Message[at+2:]
}
