package changes_test

import (
	"encoding/base64"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/composepod"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/monitoring/history/changes"
)

func TestTheCommandOfAComposeServiceIsHidden(t *testing.T) {
	version := func(password string) *fsm.Object {
		d := shop()
		d.Annotations = map[string]string{composepod.StageAnnotation: "1"}
		d.Spec.Template.Spec.Containers[0].Args = []string{password}
		return &fsm.Object{Key: fsm.Key{Resource: "deployments.apps", Namespace: "default", Name: "shop"}, Value: d}
	}
	if _, summary, _ := changes.Describe(fsm.Event{Type: fsm.Modified, Prev: version("hunter1"), Object: version("hunter2")}); summary != "args changed" {
		t.Errorf("got %q", summary)
	}
}

// The edit is recorded with its values, as v0.4.0 did it, because the workload is marked as a Compose service only afterwards.
func TestARecordedCommandOfAComposeServiceIsHidden(t *testing.T) {
	withServer(t, func(t *testing.T, s *server) {
		s.Create(shop())
		s.settle()
		ct.Edit(s.Cluster, "shop", func(d *appsv1.Deployment) {
			d.Spec.Template.Spec.Containers[0].Image = "example.org/shop:2"
			d.Spec.Template.Spec.Containers[0].Args = []string{"hunter2"}
		})
		s.expect(admin, "type=rollout", `rollout shop: image shop:1 → shop:2, args set to ["hunter2"]`)
		ct.Edit(s.Cluster, "shop", func(d *appsv1.Deployment) { d.Annotations[composepod.StageAnnotation] = "1" })
		s.expect(admin, "type=rollout", "rollout shop: image shop:1 → shop:2, args added")
		if answer := s.ask(admin, "fields=true").Body.String(); strings.Contains(answer, "hunter2") || !strings.Contains(answer, "(hidden)") {
			t.Error(answer)
		}
	})
}

func TestTheSavedReleasesOfAProjectAreHidden(t *testing.T) {
	withServer(t, func(t *testing.T, s *server) {
		releases := &corev1.ConfigMap{BinaryData: map[string][]byte{"releases.json.gz": []byte("hunter1")}}
		releases.Name = "holt-deploy-shop.releases"
		s.Create(releases)
		s.settle()
		ct.Edit(s.Cluster, releases.Name, func(c *corev1.ConfigMap) { c.BinaryData["releases.json.gz"] = []byte("hunter2") })
		s.settle()
		encoded := base64.StdEncoding.EncodeToString([]byte("hunter"))
		if answer := s.ask(admin, "fields=true").Body.String(); strings.Contains(answer, encoded) || !strings.Contains(answer, "(hidden)") {
			t.Error(answer)
		}
	})
}
