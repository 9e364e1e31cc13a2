package recovery

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/server/backup/amend/totalloss"
)

func TestADrillFailsIfAnAwaitedBackupIsGone(t *testing.T) {
	claim := totalloss.Claim{PersistentVolumeClaim: &corev1.PersistentVolumeClaim{}, Outcome: totalloss.Unprovisioned}
	if checked := judgeWithoutBackup(claim); checked.Problem != "" {
		t.Errorf("a PVC without a volume fails the drill: %s", checked.Problem)
	}
	claim.Annotations = volumebackup.Restore{Backup: "gone"}.Annotations()
	if checked := judgeWithoutBackup(claim); !strings.Contains(checked.Problem, "waiting for a backup") {
		t.Errorf("a PVC whose backup is gone gets %+v", checked)
	}
}
