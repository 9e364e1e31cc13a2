package admission_test

import (
	"maps"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/server/admission"
)

func TestOnlyTheLeaderWritesAClaimsBackupAnnotations(t *testing.T) {
	type annotations = map[string]string
	const status = volumebackup.StatusAnnotation
	const restored = volumebackup.RestoredAnnotation
	for name, c := range map[string]struct {
		verb            string
		old, sent, want annotations
	}{
		"an exported manifest": {"create", nil, annotations{status: "a", restored: "b", "own": "c"}, annotations{"own": "c"}},
		"a change":             {"patch", annotations{status: "a"}, annotations{status: "x", restored: "x"}, annotations{status: "a"}},
		"a removal":            {"update", annotations{restored: "b", "own": "c"}, nil, annotations{restored: "b"}},
		"the leader":           {"", annotations{status: "a"}, annotations{restored: "b"}, annotations{restored: "b"}},
	} {
		claim := &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Annotations: c.sent}}
		a := &admission.Attributes{Verb: c.verb, Object: claim}
		if c.old != nil {
			a.Old = &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Annotations: c.old}}
		}
		if err := admission.ClaimBackups()(t.Context(), a); err != nil || !maps.Equal(claim.Annotations, c.want) {
			t.Errorf("%s: got %v and %v", name, claim.Annotations, err)
		}
	}
}
