package kinds

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/network/podranges"
	"github.com/holt-project/holt/internal/dualstack"
)

// PodRangesKey is the key of the ConfigMap with the added pod ranges.
var PodRangesKey = fsm.Key{Resource: "configmaps", Namespace: metav1.NamespaceSystem, Name: podranges.ConfigMap}

// PodRanges returns the ranges with which the cluster began, and then the added ranges.
func PodRanges(v fsm.View, first dualstack.Prefixes) dualstack.Prefixes {
	o, ok := v.Get(PodRangesKey)
	if !ok {
		return first
	}
	added, _ := podranges.Parse(o.Value.(*corev1.ConfigMap).Data, first) // admission reports the errors
	return slices.Concat(first, added)
}
