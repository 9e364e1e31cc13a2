package fence_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/contract/nodes/fence"
)

// nodeNamed returns a Node at revision 10. The name says whether the node is lost, or runs an older agent.
func nodeNamed(name string) *corev1.Node {
	n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, ResourceVersion: "10", Annotations: map[string]string{fence.Annotation: fence.Version}}}
	switch name {
	case "lost":
		n.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionUnknown}}
	case "old":
		n.Annotations[fence.Annotation] = "true"
	case "outside":
		n.Annotations[nodenet.OutsideAnnotation] = "true"
	case "unknown":
		return nil
	}
	return n
}

func choose(others string) (fence.Witnesses, bool) {
	nodes := []*corev1.Node{nodeNamed("self")}
	for name := range strings.FieldsSeq(others) {
		nodes = append(nodes, nodeNamed(name))
	}
	return fence.ChooseWitnesses("self", nodes)
}

func TestChooseWitnesses(t *testing.T) {
	for others, want := range map[string]string{"": "", "a b": "a b", "a lost old outside": "a", "lost old": "lost"} {
		got, usable := choose(others)
		slices.Sort(got)
		if !usable || strings.Join(got, " ") != want {
			t.Errorf("of %q: %v, usable %t", others, got, usable)
		}
	}
	if got, usable := choose("old"); usable {
		t.Errorf("%v are usable, although no leader could have a loss confirmed", got)
	}
	if got, usable := fence.ChooseWitnesses("outside", []*corev1.Node{nodeNamed("a"), nodeNamed("outside")}); usable {
		t.Errorf("%v are usable, although an outside node cannot ask them", got)
	}
	first, _ := choose("a b c d e f g h")
	if second, _ := choose("h g f e d c b a"); len(first) != 6 || !slices.Equal(first, second) {
		t.Errorf("%v, and in another order %v", first, second)
	}
}

// After a rollback the Node keeps the witnesses, and the older agent does not use them.
func TestWitnessesOf(t *testing.T) {
	for name, want := range map[string]bool{"self": true, "old": false} {
		n := nodeNamed(name)
		n.Annotations[fence.WitnessesAnnotation] = fence.Witnesses{"a", "b"}.Value(time.Now())
		if got, has := fence.WitnessesOf(n); has != want || has && !slices.Equal(got, fence.Witnesses{"a", "b"}) {
			t.Errorf("%s: %v, %t", name, got, has)
		}
	}
}

func TestTestify(t *testing.T) {
	for claim, want := range map[string]bool{
		"present a": true, "present lost": false, "present unknown": false,
		"lost lost 9": true, "lost lost 10": true, "lost lost 11": false, "lost a 9": false, "lost unknown 9": false,
		"lost lost": false, "gone lost 9": false,
	} {
		if got := fence.Testify(claim, nodeNamed); got != want {
			t.Errorf("%q: %t", claim, got)
		}
	}
}
