package simulate

import (
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
)

// object is the kind of object that clients write. Its encoding in the log is its UID and the unique ID of the op that
// wrote it.
type object struct {
	metav1.TypeMeta
	metav1.ObjectMeta
	id string
}

// DeepCopyObject implements runtime.Object.
func (o *object) DeepCopyObject() runtime.Object {
	return &object{o.TypeMeta, *o.ObjectMeta.DeepCopy(), o.id}
}

func encode(uid, id string) []byte { return []byte(uid + " " + id) }

func decode(raw []byte) (uid, id string) {
	uid, id, _ = strings.Cut(string(raw), " ")
	return uid, id
}

// resources are the kinds that the clusters know. There are two, so that a watch on one is tested while the other changes.
// They use the names of released kinds, so writes do not wait for members that are down.
var resources = []string{"pods", "secrets"}

// eventsKept is small, so that slow watchers fall behind.
const eventsKept = 64

func newStore() *fsm.Store {
	decodeObject := func(raw []byte) (fsm.Value, error) {
		uid, id := decode(raw)
		return &object{ObjectMeta: metav1.ObjectMeta{UID: types.UID(uid)}, id: id}, nil
	}
	byUID := map[string]fsm.IndexFunc{"uid": func(v fsm.Value) []string { return []string{string(v.GetUID())} }}
	var known []fsm.Resource
	for _, name := range resources {
		known = append(known, fsm.Resource{Name: name, Decode: decodeObject})
	}
	return fsm.New(fsm.NewSchema(byUID, known...), eventsKept)
}
