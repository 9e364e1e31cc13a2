package volumebackup

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
)

// NewestOf returns the newest good backup that a claim's status shows, or the zero Backup. claim may be nil.
func NewestOf(claim *corev1.PersistentVolumeClaim) volumedata.Backup {
	if claim == nil {
		return volumedata.Backup{}
	}
	status := StatusOf(claim)
	return volumedata.Backup{Taken: status.LastGood, Dump: status.Dump}
}
