package feed

import (
	"encoding/json"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/sites/external"
)

// ReportAnnotation holds a Node's Report as JSON. A node without sites does not have it.
const ReportAnnotation = "holt.dev/sites"

// Report lists which ports of a node's addresses serve sites.
type Report struct {
	// Ports are open, and sorted.
	Ports []uint16 `json:"ports,omitempty"`
	// Blocked gives the reason for each port that sites need but that is not open.
	Blocked map[uint16]string `json:"blocked,omitempty"`
	// OwnAddresses is set if the node has listeners for addresses of Gateways.
	OwnAddresses bool `json:"ownAddresses,omitempty"`
	// Leaving is set by an agent that is about to stop.
	Leaving bool `json:"leaving,omitempty"`
	// External is what the node has learned about the hosts of ExternalNames and auth-urls.
	External external.Findings `json:"external,omitzero"`
}

// ReportOf returns the node's report. A missing or malformed report is empty.
func ReportOf(n *corev1.Node) Report {
	var r Report
	text, ok := n.Annotations[ReportAnnotation]
	if !ok {
		return Report{}
	}
	if err := json.Unmarshal([]byte(text), &r); err != nil {
		return Report{}
	}
	return r
}

// String returns the annotation's value, which is empty for an empty report.
func (r Report) String() string {
	if len(r.Ports)+len(r.Blocked) == 0 && !r.OwnAddresses {
		return ""
	}
	text, _ := json.Marshal(r) // numbers and strings always encode
	return string(text)
}
