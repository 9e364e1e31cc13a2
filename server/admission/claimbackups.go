package admission

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
)

// ClaimBackups returns the step that keeps clients from changing what the leader notes on a claim about its backups. The schedule
// and a recovery rely on those annotations. The step ignores a change instead of rejecting it, because an exported manifest
// carries the annotations and must still apply.
func ClaimBackups() Step {
	return func(_ context.Context, a *Attributes) error {
		claim, isClaim := a.Object.(*corev1.PersistentVolumeClaim)
		if !isClaim || a.Verb == "" {
			return nil
		}
		var stored map[string]string
		if old, ok := a.Old.(*corev1.PersistentVolumeClaim); ok {
			stored = old.Annotations
		}
		for _, key := range []string{volumebackup.StatusAnnotation, volumebackup.RestoredAnnotation} {
			if value, isSet := stored[key]; isSet {
				metav1.SetMetaDataAnnotation(&claim.ObjectMeta, key, value)
			} else {
				delete(claim.Annotations, key)
			}
		}
		return nil
	}
}
