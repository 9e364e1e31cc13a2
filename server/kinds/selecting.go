package kinds

import (
	"iter"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/holt-project/holt/fsm"
)

const (
	// ByOrphan finds the pods, ReplicaSets or ControllerRevisions of a namespace that have no controller.
	ByOrphan = "orphan"
	// byLabel finds pods by the SelectorValue of each label.
	byLabel = "label"
)

func orphanIn(obj fsm.Value) []string {
	if metav1.GetControllerOfNoCopy(obj) != nil {
		return nil
	}
	return []string{obj.GetNamespace()}
}

func labelValues(obj fsm.Value) []string {
	values := make([]string, 0, len(obj.GetLabels()))
	for key, value := range obj.GetLabels() {
		values = append(values, SelectorValue(obj.GetNamespace(), key, value))
	}
	return values
}

// SelectedPods yields the pods of a namespace that a selector matches, ordered by name. If the selector requires exact
// label values, it uses the label index and reads only the pods with a rare one of those labels.
func SelectedPods(v fsm.View, namespace string, selector labels.Selector) iter.Seq[*fsm.Object] {
	var candidates []iter.Seq[*fsm.Object]
	requirements, _ := selector.Requirements()
	for _, r := range requirements {
		if value, exact := selector.RequiresExactMatch(r.Key()); exact {
			candidates = append(candidates, v.ByIndex("pods", byLabel, SelectorValue(namespace, r.Key(), value)))
		}
	}
	if len(candidates) == 0 {
		candidates = append(candidates, v.List("pods", namespace))
	}
	return func(yield func(*fsm.Object) bool) {
		for o := range shortest(candidates) {
			if selector.Matches(labels.Set(o.Value.GetLabels())) && !yield(o) {
				return
			}
		}
	}
}

// shortest returns a sequence that is at most four times as long as the shortest, and reads no more than that of each.
func shortest(all []iter.Seq[*fsm.Object]) iter.Seq[*fsm.Object] {
	for limit := 4; len(all) > 1; limit *= 4 {
		for _, objects := range all {
			n := 0
			for range objects {
				n++
				if n > limit {
					break
				}
			}
			if n <= limit {
				return objects
			}
		}
	}
	return all[0]
}
