package nodepeer

import (
	"slices"

	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/contract/network/nodenet"
)

// OfSlice returns the view of an EndpointSlice. It lacks the references to pods and owners, and the conditions of a ready endpoint,
// which are the defaults. That is a third of the bytes.
func OfSlice(s *discoveryv1.EndpointSlice) *discoveryv1.EndpointSlice {
	view := &discoveryv1.EndpointSlice{
		ObjectMeta:  metav1.ObjectMeta{Namespace: s.Namespace, Name: s.Name, UID: s.UID, ResourceVersion: s.ResourceVersion, Labels: s.Labels},
		AddressType: s.AddressType, Ports: s.Ports, Endpoints: slices.Clone(s.Endpoints),
	}
	if servers, ok := s.Annotations[nodenet.ServersAnnotation]; ok {
		view.Annotations = map[string]string{nodenet.ServersAnnotation: servers}
	}
	for i := range view.Endpoints {
		e := &view.Endpoints[i]
		e.TargetRef = nil
		if c := e.Conditions; ptr.Deref(c.Ready, true) && ptr.Deref(c.Serving, true) && !ptr.Deref(c.Terminating, false) {
			e.Conditions = discoveryv1.EndpointConditions{}
		}
	}
	return view
}
