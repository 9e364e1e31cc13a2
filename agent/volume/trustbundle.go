package volume

import (
	"context"
	"encoding/pem"
	"fmt"
	"strings"

	certificatesv1 "k8s.io/api/certificates/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"
)

// trustBundle adds one file with the certificates of the selected bundles, each once and without comments.
func (b *bundle) trustBundle(ctx context.Context, want *corev1.ClusterTrustBundleProjection, mode *int32) error {
	selected, err := selectBundles(ctx, b.set.node.Certificates, want)
	if err != nil {
		return err
	}
	anchors := sets.New[string]()
	for i := range selected {
		block, rest := pem.Decode([]byte(selected[i].Spec.TrustBundle))
		for block != nil {
			anchors.Insert(string(pem.EncodeToMemory(block)))
			block, rest = pem.Decode(rest)
		}
	}
	if len(anchors) == 0 && !ptr.Deref(want.Optional, false) {
		return fmt.Errorf("no ClusterTrustBundle matches the projected source for the file %q; create one, or make the source optional", want.Path)
	}
	return b.addPrivate(want.Path, []byte(strings.Join(sets.List(anchors), "")), mode)
}

func selectBundles(ctx context.Context, api Certificates, want *corev1.ClusterTrustBundleProjection) ([]certificatesv1.ClusterTrustBundle, error) {
	if want.Name != nil {
		return api.TrustBundles(ctx, fields.OneTermEqualSelector("metadata.name", *want.Name), labels.Everything())
	}
	if want.SignerName == nil || want.LabelSelector == nil { // an unset selector matches nothing
		return nil, nil
	}
	selector, err := metav1.LabelSelectorAsSelector(want.LabelSelector)
	if err != nil {
		return nil, err
	}
	return api.TrustBundles(ctx, fields.OneTermEqualSelector("spec.signerName", *want.SignerName), selector)
}
