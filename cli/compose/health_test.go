package compose

import (
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/holtapi"
)

func TestAnImagesHealthCheckCountsWhereTheFileAsksForIt(t *testing.T) {
	dir := shop(t, `services:
  awaited: {image: x}
  tuned: {image: x, healthcheck: {interval: 7s}}
  plain: {image: x, depends_on: {awaited: {condition: service_healthy}}}`)
	withCheck := func(check *holtapi.HealthCheck) (*Project, error) {
		settings := holtapi.ImageSettings{HealthCheck: check}
		images := map[string]holtapi.ImageSettings{"awaited": settings, "tuned": settings, "plain": settings}
		return load(t, Options{Dir: dir}).WithImages(t.Context(), images)
	}
	p, err := withCheck(&holtapi.HealthCheck{Test: []string{"CMD", "ping"}, Interval: time.Minute, StartPeriod: time.Minute, Retries: 5})
	must(t, err)
	const probed = "Deployment awaited ...progressDeadlineSeconds:660...readinessProbe:{exec:{command:[ping]},failureThreshold:5,periodSeconds:60,"
	expect(t, objects(t, p), probed+"\nDeployment tuned ...failureThreshold:5,periodSeconds:7,\n! Deployment plain ...Probe\n! Secret")

	if !p.Services()[0].MustBecomeHealthy {
		t.Error("the awaited service need not become healthy")
	}

	deployed := &appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Name: "awaited", Annotations: p.workloads[0].annotations}}
	cluster := func(string) (Cluster, error) { return Cluster{Deployments: []*appsv1.Deployment{deployed}}, nil }
	expect(t, objects(t, load(t, Options{Dir: dir, Cluster: cluster})), probed)

	p, err = withCheck(nil)
	must(t, err)
	expectMessages(t, p.Notes, []string{"could not be read...add a healthcheck to awaited", "tuned.healthcheck...could not be read"})

	_, err = withCheck(&holtapi.HealthCheck{})
	if err == nil {
		t.Fatal("a dependency without any health check is accepted")
	}
	expect(t, err.Error(), "compose.yaml:4: ...awaited has no health check")
}

func TestATaskStaysAJobOnlyIfItWouldRunAgain(t *testing.T) {
	dir := shop(t, `services: {seed: {image: x, restart: "no"}}`)
	running := &batchv1.Job{ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{ServiceLabel: "seed"}}}
	completed := running.DeepCopy()
	completed.Status.Conditions = []batchv1.JobCondition{{Type: batchv1.JobComplete, Status: corev1.ConditionTrue}}
	scheduled := completed.DeepCopy()
	scheduled.OwnerReferences = []metav1.OwnerReference{{Kind: cronJob, Controller: new(true)}}
	for _, c := range []struct {
		cluster Cluster
		want    string
	}{
		{Cluster{LacksRules: true}, "1 Job seed-"},
		{Cluster{Jobs: []*batchv1.Job{completed}}, "1 Job seed-"},
		{Cluster{Jobs: []*batchv1.Job{running, scheduled}}, "1 Deployment seed "},
	} {
		p := load(t, Options{Dir: dir, Cluster: func(string) (Cluster, error) { return c.cluster, nil }})
		expect(t, objects(t, p), c.want)
	}
}
