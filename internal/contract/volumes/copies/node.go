package copies

import (
	"encoding/json"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
)

// OfferAnnotation of a Node holds its Offer as JSON.
const OfferAnnotation = "volumes.holt.dev/offer"

// Offer describes a node's capacity and support for disk images.
type Offer struct {
	// Bytes is the room for all images of the node, including the images that exist.
	Bytes int64 `json:"bytes"`
	// NoSized, NoXFS and NoReplicated say why the node cannot have such volumes, and what to install.
	NoSized      string `json:"noSized,omitempty"`
	NoXFS        string `json:"noXFS,omitempty"`
	NoReplicated string `json:"noReplicated,omitempty"`
}

// OfferOf returns a node's offer. A node offers nothing until its agent has written the offer.
func OfferOf(node *corev1.Node) Offer {
	var offer Offer
	if json.Unmarshal([]byte(node.Annotations[OfferAnnotation]), &offer) != nil {
		return Offer{NoSized: "its agent has not offered any yet; unless it has only just joined, check its log"}
	}
	return offer
}

// Refusal explains why the node cannot take a new copy of the volume, given that Bytes is its free space. It is empty if the
// node can. The text is meant to follow the words "node NAME".
func (o Offer) Refusal(spec *Spec) string {
	switch {
	case o.NoSized != "":
		return "cannot have disk images: " + o.NoSized
	case o.NoXFS != "" && spec.FSType == "xfs":
		return "cannot have XFS volumes: " + o.NoXFS
	case o.NoReplicated != "" && spec.Mirror != nil:
		return "cannot have replicated volumes: " + o.NoReplicated
	case o.Bytes < spec.Request:
		return fmt.Sprintf("cannot reserve %s for the volume", resource.NewQuantity(spec.Request, resource.BinarySI))
	}
	return ""
}

// ReservedOn returns the bytes that the volume's disk image on a node has, or is about to get.
func (s *Spec) ReservedOn(node string) int64 {
	switch c := s.On(node); {
	case c == nil:
		return 0
	case c.State == Retired:
		return c.Size
	default:
		return max(s.Request, c.Size)
	}
}
