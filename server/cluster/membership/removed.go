package membership

import (
	"fmt"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/consensus"
)

// removedPrefix begins the names of the ConfigMaps that record which servers were removed on purpose. They are ordinary
// objects, so they reach every server and survive snapshots. Deleting one lets its server rejoin.
const removedPrefix = "holt-removed-"

const (
	keyServer  = "server"
	keyAddress = "address"
	keyRemoved = "removed" // the time of the removal
)

func removedName(id string) string {
	_, diskID, _ := strings.Cut(id, "/")
	return removedPrefix + diskID
}

// RemovedServer is the object that remembers that a member was removed on purpose.
func RemovedServer(m consensus.Member, when time.Time) *corev1.ConfigMap {
	return &corev1.ConfigMap{
		ObjectMeta: metav1.ObjectMeta{Namespace: Namespace, Name: removedName(m.ID)},
		Data:       map[string]string{keyServer: m.ID, keyAddress: m.Address, keyRemoved: when.UTC().Format(time.RFC3339)},
	}
}

// Removed explains why the server with this ID may not join. It returns "" if the server was not removed.
func Removed(v fsm.View, id string) string {
	o, ok := v.Get(fsm.Key{Resource: "configmaps", Namespace: Namespace, Name: removedName(id)})
	if !ok {
		return ""
	}
	data := o.Value.(*corev1.ConfigMap).Data
	if data[keyServer] != id {
		return ""
	}
	name, _, _ := strings.Cut(id, "/")
	return fmt.Sprintf("the server %s was removed from the cluster at %s: move its data directory aside, and start it with --join and a "+
		"token from: holt token create --role server", name, data[keyRemoved])
}
