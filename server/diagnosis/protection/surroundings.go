package protection

import (
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/objects/trashed"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// Surroundings returns what the ranking of a claim's data needs from a view, as an administrator sees it.
func Surroundings(v fsm.View, now time.Time) volumedata.Surroundings {
	trash := sync.OnceValue(func() []holtapi.TrashedNamespace { return trashed.List(v) })
	return volumedata.Surroundings{
		Now: now,
		Claim: func(namespace, name string) *corev1.PersistentVolumeClaim {
			return volumeutil.Claim(v, namespace, name)
		},
		Volume: func(name string) volumedata.Volume { return volumeutil.RecordsNamed(v, name) },
		VolumesOf: func(namespace, name string) (all []volumedata.Volume) {
			for o := range v.ByIndex(volumeutil.Volumes, "claim", namespace+"/"+name) {
				all = append(all, volumeutil.RecordsOf(v, o.Value.(*corev1.PersistentVolume)))
			}
			return all
		},
		Namespace: func(name string) *corev1.Namespace { return volumeutil.Namespace(v, name) },
		Trashed: func(name string) ([]string, bool) {
			for _, namespace := range trash() {
				if namespace.Name == name {
					return namespace.Volumes, true
				}
			}
			return nil, false
		},
		Backup: func(namespace, name string) volumedata.Backup {
			return volumebackup.NewestOf(volumeutil.Claim(v, namespace, name))
		},
	}
}
