package recovery

import (
	"io"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/api/customresources"
	"github.com/holt-project/holt/server/cluster/bootstrap"
	"github.com/holt-project/holt/server/kinds"
)

// StoredObject describes one object of a backup.
type StoredObject struct {
	Key fsm.Key
	UID types.UID
	// Size is the length of the stored form, in bytes.
	Size int64
	// Resource is where the API serves the object. It is empty if the API does not serve the object's version.
	Resource schema.GroupVersionResource
}

// ListBackup decodes every object in the decrypted body of a backup, as a server of this build would. It needs no cluster.
func ListBackup(body io.Reader) ([]StoredObject, error) {
	reg := kinds.Builtin()
	store := fsm.New(reg.Schema(), 0)
	if err := store.Restore(body); err != nil {
		return nil, err
	}
	reg.Extend(customresources.NewCatalog(store, nil).Kinds)
	var objects []StoredObject
	for stored := range store.View().All() {
		o := StoredObject{Key: stored.Key, UID: stored.Value.GetUID(), Size: int64(len(stored.Raw))}
		k := reg.ByStore(stored.Resource)
		if custom, ok := stored.Value.(*kinds.CustomObject); ok {
			k = reg.Of(custom) // its own version needs no conversion webhook
		}
		if k != nil {
			o.Resource = k.GVR()
		}
		objects = append(objects, o)
	}
	return objects, nil
}

// KeptByRestore reports whether a restore into a running cluster keeps that cluster's object with this key.
func KeptByRestore(k fsm.Key) bool {
	return slices.ContainsFunc(bootstrap.ClusterIdentity, func(s fsm.Selection) bool {
		return s.Resource == k.Resource && s.Namespace == k.Namespace &&
			(s.Name == k.Name || s.Prefix && strings.HasPrefix(k.Name, s.Name))
	})
}
