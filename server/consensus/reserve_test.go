package consensus_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/kinds"
)

func TestAFullStateStillHandlesALostNode(t *testing.T) {
	const bound = 4 << 20
	registry := kinds.Builtin()
	e := newNetwork().listen(t, freshAddress())
	store := fsm.New(registry.Schema().Bounded(bound), 0)
	s, err := consensus.Open(consensus.Config{Name: "s0", Address: e.address(), Cluster: "test", DataDir: t.TempDir(), Transport: e,
		Bootstrap: true, Log: testLog(t, "s0")}, store)
	if err != nil {
		t.Fatal(err)
	}
	c := &cluster{t: t, net: e.net, servers: []*server{{Server: s, store: store, up: true}}}
	t.Cleanup(c.close)
	op := func(verb fsm.Verb, resource string, v fsm.Value) fsm.Op {
		raw, err := registry.ByStore(resource).Encode(v)
		if err != nil {
			t.Fatal(err)
		}
		return fsm.Op{Verb: verb, Resource: resource, Namespace: v.GetNamespace(), Name: v.GetName(), Raw: raw}
	}
	named := func(name string) metav1.ObjectMeta { return metav1.ObjectMeta{Namespace: "default", Name: name} }
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n"}}
	set := &appsv1.ReplicaSet{ObjectMeta: named("web")}
	fill := []fsm.Op{op(fsm.Create, "nodes", node), op(fsm.Create, "replicasets.apps", set)}
	for i := range 4000 {
		fill = append(fill, op(fsm.Create, "configmaps", configMapOf(fmt.Sprint(i), "some value")))
	}
	if results := c.write(fill...); !errors.Is(results[len(fill)-1].Err, fsm.ErrFull) {
		t.Fatalf("the state is not full: %+v", store.Stats())
	}

	padding := map[string]string{"a": strings.Repeat("x", 500)} // more than is left below the limit
	node.Annotations = padding
	node.Spec.Taints = []corev1.Taint{{Key: corev1.TaintNodeUnreachable, Effect: corev1.TaintEffectNoExecute}}
	set.Annotations = padding
	replacement := &corev1.Pod{ObjectMeta: named("web-2")}
	marked := configMapOf("1", padding["a"])
	replacement.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(set, appsv1.SchemeGroupVersion.WithKind("ReplicaSet"))}
	marked.DeletionTimestamp = new(metav1.Now())
	for _, test := range []struct {
		op   fsm.Op
		want error
	}{
		{op(fsm.Update, "nodes", node), nil},
		{op(fsm.Create, "pods", replacement), nil},
		{op(fsm.Update, "replicasets.apps", set), nil},
		{op(fsm.Create, "endpointslices.discovery.k8s.io", &discoveryv1.EndpointSlice{ObjectMeta: named("web")}), nil},
		{op(fsm.Create, "configmaps", &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "holt-removed-1"}}), nil},
		{op(fsm.Update, "configmaps", marked), nil},
		{op(fsm.Update, "configmaps", configMapOf("2", "less")), nil},
		{op(fsm.Update, "configmaps", configMapOf("3", "a longer value")), fsm.ErrFull},
		{op(fsm.Create, "configmaps", configMapOf("4", "")), fsm.ErrExists},
		{op(fsm.Create, "pods", &corev1.Pod{ObjectMeta: named("bare")}), fsm.ErrFull},
		{op(fsm.Create, "replicasets.apps", &appsv1.ReplicaSet{ObjectMeta: named("new")}), fsm.ErrFull},
	} {
		if err := c.write(test.op)[0].Err; !errors.Is(err, test.want) {
			t.Errorf("%s: %v, want %v", test.op.Key(), err, test.want)
		}
	}
}
