package consensus

import (
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/kinds"
)

func TestWhichWritesMayUseTheReserve(t *testing.T) {
	const (
		never = iota
		firstHalf
		always
	)
	registry := kinds.Builtin()
	plain := metav1.ObjectMeta{Namespace: "default", Name: "a"}
	deleted := metav1.ObjectMeta{Namespace: "default", Name: "a", DeletionTimestamp: new(metav1.Now())}
	finalized := metav1.ObjectMeta{Namespace: "default", Name: "a", Finalizers: []string{"example.com/keep"}}
	owned := metav1.ObjectMeta{Namespace: "default", Name: "a", OwnerReferences: []metav1.OwnerReference{{Controller: new(true)}}}
	system := metav1.ObjectMeta{Namespace: "kube-system", Name: "holt-a"}
	global := metav1.ObjectMeta{Name: "a"}
	pod := &corev1.Pod{ObjectMeta: plain}
	evicted := &corev1.Pod{ObjectMeta: plain, Status: corev1.PodStatus{Phase: corev1.PodFailed}}
	configMap := &corev1.ConfigMap{ObjectMeta: plain}
	deployment := &appsv1.Deployment{ObjectMeta: plain}
	volume := &corev1.PersistentVolume{ObjectMeta: global}
	lease := &coordinationv1.Lease{ObjectMeta: plain}

	for _, test := range []struct {
		name      string
		verb      fsm.Verb
		old, next fsm.Value
		want      int
	}{
		{"deletion", fsm.Delete, configMap, configMap, always},
		{"mark for deletion", fsm.Update, configMap, &corev1.ConfigMap{ObjectMeta: deleted}, always},
		{"finalizer removal", fsm.Update, &corev1.ConfigMap{ObjectMeta: finalized}, configMap, always},
		{"orphaning", fsm.Update, &corev1.ConfigMap{ObjectMeta: owned}, configMap, always},
		{"scaling", fsm.Update, deployment, deployment, always},
		{"eviction", fsm.Update, pod, evicted, always},
		{"release of a volume", fsm.Update, volume, volume, always},
		{"node", fsm.Create, nil, &corev1.Node{ObjectMeta: global}, always},
		{"role", fsm.Create, nil, &rbacv1.ClusterRole{ObjectMeta: global}, always},
		{"record of Holt", fsm.Create, nil, &corev1.Secret{ObjectMeta: system}, always},
		{"pod status", fsm.Update, pod, pod, firstHalf},
		{"replacement pod", fsm.Create, nil, &corev1.Pod{ObjectMeta: owned}, firstHalf},
		{"lease", fsm.Update, lease, lease, firstHalf},
		{"existing object", fsm.Create, configMap, configMap, firstHalf},
		{"new object", fsm.Create, nil, configMap, never},
		{"update of the same size", fsm.Update, configMap, configMap, never},
		{"new workload", fsm.Create, nil, deployment, never},
		{"bare pod", fsm.Create, nil, pod, never},
		{"event", fsm.Create, nil, &corev1.Event{ObjectMeta: system}, never},
	} {
		kind := registry.Of(test.next)
		opOf := func(verb fsm.Verb, v fsm.Value) fsm.Op {
			raw, err := kind.Encode(v)
			testkit.Must(t, err)
			return fsm.Op{Verb: verb, Resource: kind.StoredAs(), Namespace: v.GetNamespace(), Name: v.GetName(), Raw: raw}
		}
		store := fsm.New(registry.Schema(), 0)
		if test.old != nil {
			command, err := fsm.Command{Ops: []fsm.Op{opOf(fsm.Create, test.old)}}.Encode()
			testkit.Must(t, err)
			results, err := store.Apply(1, command)
			testkit.Must(t, err)
			testkit.Must(t, results[0].Err)
		}
		rule := reserveRule{view: store.View(), decode: func(op fsm.Op) (fsm.Value, error) { return kind.Decode(op.Raw) }}
		op := opOf(test.verb, test.next)
		if got := rule.accepts(op); got != (test.want != never) {
			t.Errorf("%s on a full disk: accepted is %t", test.name, got)
		}
		rule.reserveIsLow = true
		if got := rule.accepts(op); got != (test.want == always) {
			t.Errorf("%s with a low reserve: accepted is %t", test.name, got)
		}
	}
}
