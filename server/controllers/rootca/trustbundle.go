package rootca

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	certificatesv1 "k8s.io/api/certificates/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/objects/clusterkeys"
)

const (
	bundles       = "clustertrustbundles.certificates.k8s.io"
	servingSigner = "kubernetes.io/kube-apiserver-serving"
)

// NewTrustBundle returns the controller that publishes the CA as the ClusterTrustBundle of the API's serving certificates.
// It waits until the cluster uses trust bundles.
func NewTrustBundle() controllers.Controller {
	dirty := func(fsm.View, *fsm.Object) []fsm.Key { return []fsm.Key{{Resource: bundles}} }
	return controllers.Controller{
		Name: "kube-apiserver-serving-clustertrustbundle-publisher-controller",
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{
			bundles: dirty,
			clusterkeys.Key.Resource: func(v fsm.View, o *fsm.Object) []fsm.Key {
				if len(controllers.AllOnChange(clusterkeys.Key, bundles)(v, o)) == 0 {
					return nil
				}
				return dirty(v, o)
			},
			"pods": func(v fsm.View, o *fsm.Object) []fsm.Key {
				if !mountsBundle(o.Value.(*corev1.Pod)) {
					return nil
				}
				return dirty(v, o)
			},
		},
		Plan: func(v fsm.View, _ fsm.Key, _ time.Time) (p controllers.Plan) {
			ca := clusterkeys.Bundle(v, clusterkeys.Key)
			if len(ca) == 0 { // the cluster's keys are missing, so keep the bundle that is published
				return p
			}
			sum := sha256.Sum256(ca)
			own := fsm.Key{Resource: bundles, Name: fmt.Sprintf("%s:%x", strings.ReplaceAll(servingSigner, "/", ":"), sum[:12])}
			spec := certificatesv1.ClusterTrustBundleSpec{SignerName: servingSigner, TrustBundle: string(ca)}
			if _, found := v.Get(own); !found {
				p.Create(bundles, &certificatesv1.ClusterTrustBundle{ObjectMeta: metav1.ObjectMeta{Name: own.Name}, Spec: spec})
			}
			for o := range v.List(bundles, "") {
				switch b := o.Value.(*certificatesv1.ClusterTrustBundle); {
				case b.Spec.SignerName != servingSigner || b.DeletionTimestamp != nil:
				case o.Key != own: // such as the bundle in another cluster's backup
					p.Delete(bundles, b)
				case b.Spec != spec:
					b = b.DeepCopy()
					b.Spec = spec
					p.Update(bundles, b)
				}
			}
			return p
		},
	}
}

func mountsBundle(pod *corev1.Pod) bool {
	return slices.ContainsFunc(pod.Spec.Volumes, func(v corev1.Volume) bool {
		return v.Projected != nil &&
			slices.ContainsFunc(v.Projected.Sources, func(s corev1.VolumeProjection) bool { return s.ClusterTrustBundle != nil })
	})
}
