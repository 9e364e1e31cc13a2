package copies

import (
	"encoding/json"

	corev1 "k8s.io/api/core/v1"
)

// OfferAnnotation of a Node holds its Offer as JSON.
const OfferAnnotation = "volumes.holt.dev/offer"

// Offer is what a node can do for images.
type Offer struct {
	// Bytes is the room for all images of the node, including the images that exist.
	Bytes int64 `json:"bytes"`
	// NoSized, NoXFS and NoReplicated say why the node cannot have such volumes, and what to install.
	NoSized      string `json:"noSized,omitempty"`
	NoXFS        string `json:"noXFS,omitempty"`
	NoReplicated string `json:"noReplicated,omitempty"`
}

// OfferOf returns a node's offer. The node of an older agent offers nothing.
func OfferOf(node *corev1.Node) Offer {
	var offer Offer
	if json.Unmarshal([]byte(node.Annotations[OfferAnnotation]), &offer) != nil {
		return Offer{NoSized: "its agent is too old for this class; upgrade it"}
	}
	return offer
}
