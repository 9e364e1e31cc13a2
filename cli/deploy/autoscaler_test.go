package deploy

import (
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/testkit"
)

func TestANewAutoscalerStartsFromThePresentReplicas(t *testing.T) {
	fixed := edited(webAndWorker, "  web: {", "  web: {scale: 3, ")
	autoscaled := edited(webAndWorker, "port: 8080", "port: 8080, autoscale: {min: 3, max: 9}")
	// The API sets replicas to 1 if an apply leaves them out, unless another manager has set them.
	appliedReplicas := func(s *shop, files string) any {
		s.deploy(s.compose(files))
		return field[any](s.applied[keyOf(s.deployment("web"))], "spec.replicas")
	}
	s := serving(t, fixed)
	expect(t, appliedReplicas(s, autoscaled), "3")
	expect(t, s.deploy(s.compose(autoscaled)), "No service changes")
	expect(t, s.deploy(s.compose(edited(autoscaled, "max: 9", "max: 8"), "web")), "change web: autoscaling")

	s.deployment("web").SetManagedFields([]metav1.ManagedFieldsEntry{{Manager: manager}}) // the autoscaler has scaled it
	expect(t, appliedReplicas(s, edited(autoscaled, "app:1", "app:2")), "<nil>")

	expect(t, appliedReplicas(serving(t, fixed), webAndWorker), "<nil>")
	expect(t, appliedReplicas(serving(t, edited(fixed, "scale: 3", "scale: 0")), autoscaled), "<nil>")
}

func TestAServiceWithoutItsAutoscalerGetsTheReplicasOfItsFiles(t *testing.T) {
	for files, want := range map[string]string{
		webAndWorker: "deployment/web is scaled to 1,",
		edited(webAndWorker, "  web: {", "  web: {scale: 2, "): "deployment/web is scaled to 2,",
		edited(webAndWorker, "  web: {", "  web: {scale: 7, "): "! is scaled",
	} {
		s := serving(t, edited(webAndWorker, "port: 8080", "port: 8080, autoscale: {max: 9}"))
		s.patch(patch{s.deployment("web"), map[string]any{"spec": map[string]any{"replicas": 7}}})
		p := s.planOf(files)
		var out strings.Builder
		e := s.connect(&out, nil).newExecutor(&p.plan, "")
		testkit.Must(t, e.endAutoscaling(t.Context(), p.toPrune()))
		expect(t, &out, want)
	}
}
