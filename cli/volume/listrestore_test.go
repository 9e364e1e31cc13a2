package volume

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/testkit"
)

func TestTheListDoesNotMistakeARestoreForAnImport(t *testing.T) {
	w := newWorld(t, sized())
	claim := corev1.PersistentVolumeClaim{Spec: corev1.PersistentVolumeClaimSpec{VolumeName: "v"}}
	claim.Annotations = volumebackup.Restore{Backup: "b"}.Annotations()
	w.listedClaims = append(w.listedClaims, claim)
	rows, err := w.List(t.Context(), "")
	testkit.Must(t, err)
	if row := rows[0]; row.Health != volumebackup.RestoringHealth || strings.Contains(row.Note+row.Next, "import") {
		t.Errorf("got %+v", row)
	}
}
