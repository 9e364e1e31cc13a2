package savednamespace

import (
	"encoding/json"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/testkit"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/kinds"
)

func TestCaptureHasOnlyTheNamespacesOwnLastingObjects(t *testing.T) {
	c := ct.New(t)
	in := func(namespace, name string) metav1.ObjectMeta {
		return metav1.ObjectMeta{Namespace: namespace, Name: name}
	}
	c.Put(&corev1.Namespace{ObjectMeta: in("", "shop")})
	c.Put(&corev1.Secret{ObjectMeta: in("shop", "password")})
	c.Put(&corev1.Secret{ObjectMeta: in("shop-2", "other")})
	c.Put(&corev1.Event{ObjectMeta: in("shop", "event")})
	c.Put(&corev1.Pod{ObjectMeta: in("shop", "bare")})
	owned := &corev1.Pod{ObjectMeta: in("shop", "owned")}
	owned.OwnerReferences = []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: "ReplicaSet", Name: "web", UID: "1", Controller: new(true)}}
	c.Put(owned)
	c.Put(&corev1.PersistentVolume{ObjectMeta: in("", "foreign"), Spec: corev1.PersistentVolumeSpec{ClaimRef: &corev1.ObjectReference{UID: "2"}}})
	c.Put(&corev1.PersistentVolumeClaim{ObjectMeta: in("shop", "data"), Spec: corev1.PersistentVolumeClaimSpec{VolumeName: "foreign"}})

	captured, err := Capture(c.Store.View(), kinds.Builtin(), "shop", time.Now())
	testkit.Must(t, err)
	encoded, err := json.Marshal(captured)
	testkit.Must(t, err)
	var saved holtapi.SavedNamespace
	testkit.Must(t, json.Unmarshal(encoded, &saved))
	var got []string
	for _, u := range saved.Objects {
		got = append(got, u.GetKind()+"/"+u.GetName())
	}
	if want := []string{"PersistentVolumeClaim/data", "Pod/bare", "Secret/password"}; !slices.Equal(got, want) || len(saved.Volumes) > 0 {
		t.Errorf("got %v and %d volumes, want %v and none", got, len(saved.Volumes), want)
	}
}
