package overview

import (
	"strings"
	"testing"

	"github.com/holt-project/holt/cli/clusterstatus"
)

func TestSleepingAppsAndTheirSitesAreHealthy(t *testing.T) {
	const (
		template = `template: {metadata: {labels: {app: web}}}`
		asleep   = `status: {conditions: [{type: holt.dev/Asleep, status: "True", reason: Asleep}]}`
	)
	in := input(cluster(t, `serviceaccounts default secrets: []`,
		`deployments.apps web spec: {replicas: 1, `+template+`}, `+asleep,
		`statefulsets.apps db spec: {replicas: 1, `+template+`}, `+asleep,
		`deployments.apps off spec: {replicas: 0}, `+asleep,
		`poddisruptionbudgets.policy web spec: {minAvailable: 1, selector: {matchLabels: {app: web}}}, status: {desiredHealthy: 1}`,
		`services web spec: {type: LoadBalancer, clusterIP: 10.0.0.1, selector: {app: web}, ports: [{port: 80}]}, `+hasAddress,
		site+", "+hasAddress))
	wantProblems(t, in)
	screen := clusterstatus.Text(&Build(t.Context(), in).Overview, false)
	if !strings.Contains(screen, "3/3 healthy; 2 asleep") {
		t.Error(screen)
	}
	in.Leader = ""
	screen = clusterstatus.Text(&Build(t.Context(), in).Overview, false)
	if !strings.Contains(screen, "1/3 healthy; 2 asleep") || !strings.Contains(screen, "cannot wake until") {
		t.Error(screen)
	}
}
