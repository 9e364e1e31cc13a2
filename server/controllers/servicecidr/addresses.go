package servicecidr

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/kinds"
)

// NewAddresses returns the controller of IPAddresses.
func NewAddresses() controllers.Controller {
	return controllers.Controller{
		Name:    "ipallocator-repair-controller",
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{kinds.IPAddresses: controllers.Self, "services": addressesOf},
		Plan:    planAddress,
	}
}

func addressesOf(_ fsm.View, o *fsm.Object) (keys []fsm.Key) {
	for _, a := range kinds.ClusterIPs(o.Value.(*corev1.Service)) {
		keys = append(keys, fsm.Key{Resource: kinds.IPAddresses, Name: a.String()})
	}
	return keys
}

func planAddress(v fsm.View, key fsm.Key, _ time.Time) (p controllers.Plan) {
	var parent *networkingv1.ParentReference
	for o := range v.ByIndex("services", kinds.ByAllocated, key.Name) {
		parent = &networkingv1.ParentReference{Resource: "services", Namespace: o.Namespace, Name: o.Name}
	}
	if o, exists := v.Get(key); exists {
		have := o.Value.(*networkingv1.IPAddress)
		managedByHolt := have.Labels[networkingv1.LabelManagedBy] == kinds.IPAllocator
		if managedByHolt && have.DeletionTimestamp == nil && !ptr.Equal(have.Spec.ParentRef, parent) {
			p.Delete(kinds.IPAddresses, have.DeepCopy()) // parentRef is immutable, so a later plan creates it again if needed
		}
	} else if parent != nil {
		p.Create(kinds.IPAddresses, &networkingv1.IPAddress{
			ObjectMeta: metav1.ObjectMeta{Name: key.Name, Labels: map[string]string{networkingv1.LabelManagedBy: kinds.IPAllocator,
				networkingv1.LabelIPAddressFamily: string(kinds.FamiliesOf([]string{key.Name})[0])}},
			Spec: networkingv1.IPAddressSpec{ParentRef: parent},
		})
	}
	return p
}
