package controllers_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/testkit"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/kinds"
)

// countingSelector counts the pods that it is asked about.
type countingSelector struct {
	labels.Selector
	asked *int
}

func (s countingSelector) Matches(l labels.Labels) bool {
	*s.asked++
	return s.Selector.Matches(l)
}

func TestSelectedPodsAreThoseThatMatch(t *testing.T) {
	c := ct.New(t)
	random := rand.New(rand.NewPCG(1, 2))
	for i := range 200 {
		c.Create(&corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint("pod-", i), Labels: map[string]string{"all": "x", "half": fmt.Sprint(random.IntN(2)), "rare": fmt.Sprint(i / 3)}},
			Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: "c", Image: "none"}}}})
	}
	v := c.Store.View()
	for text, mostRead := range map[string]int{"": 200, "all": 200, "half in (0,1)": 200, "half=1,rare!=4": 150, "all=x,rare=1": 3, "all=x,rare in (7)": 3, "all=x,none=y": 0} {
		selector, err := labels.Parse(text)
		testkit.Must(t, err)
		want := slices.DeleteFunc(slices.Collect(v.List("pods", "default")), func(o *fsm.Object) bool { return !selector.Matches(labels.Set(o.Value.GetLabels())) })
		read := 0
		if got := slices.Collect(kinds.SelectedPods(v, "default", countingSelector{selector, &read})); !slices.Equal(got, want) || read > mostRead {
			t.Errorf("%q selects %d pods after reading %d, want %d after at most %d", text, len(got), read, len(want), mostRead)
		}
	}
}
