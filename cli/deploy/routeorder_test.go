package deploy

import (
	"slices"
	"testing"

	"github.com/holt-project/holt/cli/apply"
)

func TestASiteTakesOverRequestsOnlyOnceItsNewBackendIsReady(t *testing.T) {
	for host, wantsToWait := range map[string]bool{"shop.test": true, "other.test": false} {
		s := serving(t, webAndWorker)
		api := "  api: {image: a, depends_on: [web], x-holt: {host: " + host + ", path: /api, port: 80}}\n"
		p := s.planOf(edited(webAndWorker, "volumes: {data", api+"volumes: {data"))
		stageOf := func(isIt func(*step) bool) int {
			return slices.IndexFunc(p.plan.stages, func(stage []*step) bool { return slices.ContainsFunc(stage, isIt) })
		}
		site := stageOf(func(s *step) bool { return is(s.object, ingressKind) && s.action != leavesAlone })
		backend := stageOf(func(s *step) bool { return apply.Name(s.object) == "deployment/api" })
		if waits := site > backend; waits != wantsToWait {
			t.Errorf("the site for %s is in the stage %d, and its backend in %d", host, site, backend)
		}
	}
}
