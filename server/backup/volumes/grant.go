package volumes

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/server/backup/volumes/catalog"
)

// A backup belongs to the namespace that it was taken in, which is identified by its UID. A tenant who gets a namespace with the
// same name later must not get the earlier owner's data. Anyone who can create a claim can write a request into it, so the
// exception that a cluster administrator makes is a grant, which only a server can compute, or a catalog.Lineage.

// grantFor returns the grant that lets the namespace with this UID restore an entry.
func grantFor(key encryption.Key, entry catalog.Entry, namespace types.UID) string {
	mac := hmac.New(sha256.New, key.Secret[:])
	fmt.Fprintf(mac, "holt restore grant %s %s %s", entry.Backup.ID, entry.Volume.Name, namespace)
	return hex.EncodeToString(mac.Sum(nil))
}

func isGrant(ring encryption.Ring, grant string, entry catalog.Entry, namespace types.UID) bool {
	return slices.ContainsFunc(ring.Keys(), func(key encryption.Key) bool {
		return hmac.Equal([]byte(grant), []byte(grantFor(key, entry, namespace)))
	})
}

// namespaceIn returns nil if the namespace does not exist.
func namespaceIn(v fsm.View, name string) *corev1.Namespace {
	o, exists := v.Get(fsm.Key{Resource: "namespaces", Name: name})
	if !exists {
		return nil
	}
	return o.Value.(*corev1.Namespace)
}

// namespaceUID is empty if the namespace does not exist.
func namespaceUID(v fsm.View, name string) types.UID {
	if namespace := namespaceIn(v, name); namespace != nil {
		return namespace.UID
	}
	return ""
}
