package deploy

import (
	"fmt"
	"strings"
	"testing"

	"github.com/holt-project/holt/cli/apply"
)

func TestAServiceLeadsToBothVersionsWhileItsLabelsChange(t *testing.T) {
	const (
		app = `{apiVersion: apps/v1, kind: Deployment, metadata: {name: %s},
  spec: {template: {metadata: {labels: {app: web, version: %s}}, spec: {containers: [{name: c}]}}}}`
		service = "{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {selector: {app: web, version: %s}}}"
	)
	selectors := func(others ...string) string {
		s := newShop(t)
		files := func(version string) *version {
			return s.manifests(append([]string{fmt.Sprintf(service, version), fmt.Sprintf(app, "web", version)}, others...)...)
		}
		s.deploy(files("v1"))
		s.addPod("web", "phase: Running")
		s.objects[key{apply.Pod, "shop", "web-1"}].SetLabels(map[string]string{"app": "web", "version": "v1"})
		step := s.plan(files("v2")).steps()[0]
		if step.appliesLast == nil {
			return "only " + selectorOf(step.applies).String()
		}
		return selectorOf(step.applies).String() + " and then " + selectorOf(step.appliesLast).String()
	}
	expect(t, selectors(), "app=web and then app=web,version=v2")
	expect(t, selectors(fmt.Sprintf(app, "canary", "beta")), "only app=web,version=v2")
	job := strings.NewReplacer("apps/v1", "batch/v1", "Deployment", "Job").Replace(app)
	expect(t, selectors(fmt.Sprintf(job, "migrate", "none")), "only app=web,version=v2")
}
