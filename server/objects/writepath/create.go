package writepath

import (
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds"
)

// BeforeCreate applies the defaults to a new object, and sets the metadata and status that the server decides.
// track, unless nil, updates managedFields. It sees the defaults, but not the fields that the server decides.
func BeforeCreate(k *kinds.Kind, obj fsm.Value, uid types.UID, now time.Time, track func()) {
	obj.SetResourceVersion("")
	obj.SetSelfLink("")
	obj.SetDeletionTimestamp(nil)
	obj.SetDeletionGracePeriodSeconds(nil)
	obj.SetGeneration(0)
	if k.Default != nil {
		k.Default(obj)
	}
	if track != nil {
		track()
	}
	obj.SetUID(uid)
	obj.SetCreationTimestamp(metav1.NewTime(now.Truncate(time.Second)))
	if k.Prepare != nil {
		k.Prepare(obj, nil)
	}
}
