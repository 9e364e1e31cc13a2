package podrules_test

import (
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/holt-project/holt/internal/podrules"
)

func parse[T any](t *testing.T, text string) *T {
	t.Helper()
	out := new(T)
	if err := yaml.UnmarshalStrict([]byte(text), out); err != nil {
		t.Fatal(err)
	}
	return out
}

func TestContainersAndSidecars(t *testing.T) {
	spec := parse[corev1.PodSpec](t, `{containers: [{name: a}, {name: b}], initContainers: [{name: init},
		{name: s, restartPolicy: Always}, {name: retried, restartPolicy: OnFailure}, {name: t, restartPolicy: Always}]}`)
	all := []string{"a", "b", "s", "t"}
	for n := 1; n <= len(all); n++ {
		var got []string
		for c := range podrules.ContainersAndSidecars(spec) {
			got = append(got, c.Name)
			if len(got) == n {
				break
			}
		}
		if !slices.Equal(got, all[:n]) {
			t.Errorf("got %v, want %v", got, all[:n])
		}
	}
}

func TestHasEnded(t *testing.T) {
	for phase, want := range map[corev1.PodPhase]bool{
		"": false, "Pending": false, "Running": false, "Unknown": false, "Succeeded": true, "Failed": true,
	} {
		if got := podrules.HasEnded(&corev1.Pod{Status: corev1.PodStatus{Phase: phase}}); got != want {
			t.Errorf("%q: %t", phase, got)
		}
	}
}

func TestNodeReady(t *testing.T) {
	for conditions, want := range map[string]bool{
		``:                                     false,
		`{type: DiskPressure, status: "True"}`: false,
		`{type: Ready, status: "False"}`:       false,
		`{type: Ready, status: Unknown}`:       false,
		`{type: DiskPressure, status: "False"}, {type: Ready, status: "True"}`: true,
	} {
		if got := podrules.NodeReady(parse[corev1.Node](t, "status: {conditions: ["+conditions+"]}")); got != want {
			t.Errorf("%s: %t", conditions, got)
		}
	}
}
