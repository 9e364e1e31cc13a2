package detail

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/plaintext"
	"github.com/holt-project/holt/server/diagnosis"
	"github.com/holt-project/holt/server/diagnosis/apps"
	"github.com/holt-project/holt/server/diagnosis/summary"
)

const (
	maxPods = 200
	maxUses = 100
	maxRuns = 50
	// maxHops bounds the hosts, the Services and the volumes.
	maxHops = 50
)

// urgency is the order of pods.
var urgency = []apps.State{apps.Failing, apps.Unknown, apps.Waiting, apps.Starting, apps.Ending, apps.Ready, apps.Done}

// builder makes one Detail.
type builder struct {
	*diagnosis.Examiner
	cfg    *Config
	ctx    context.Context
	app    *fsm.Object
	health apps.Health
	out    Detail
}

func (b *builder) build() Detail {
	b.out = Detail{Diagnosis: b.Examine(b.ctx, b.app), Hosts: []Hop{}, Services: []Hop{}, Volumes: []Hop{}, Pods: []PodDetail{}, Revisions: []Revision{}}
	b.health = apps.StatusOf(b.View, b.app, b.Now).Health
	var pods []*corev1.Pod
	if b.app.Resource == "pods" || b.lists("pods") {
		pods = apps.Pods(b.View, b.app)
	}
	revisionNumbers := b.addRevisions()
	b.addPods(pods, revisionNumbers)
	services := b.addServices()
	b.addHosts(services)
	b.addVolumes(pods)
	b.addUses(pods)
	b.addRuns()
	b.out.HelmRelease = plaintext.ShortLine(b.app.Value.GetAnnotations()[helmRelease], holtapi.MaxDiagnosisText)
	return b.out
}

// lists reports whether the user may list a resource in the app's namespace, and records it as omitted if not.
func (b *builder) lists(resource string) bool {
	allowed := b.May("list", b.key(resource, ""))
	if name := holtapi.GroupResource(resource).Resource; !allowed && !slices.Contains(b.out.Omitted, name) {
		b.out.Omitted = append(b.out.Omitted, name)
	}
	return allowed
}

func (b *builder) key(resource, name string) fsm.Key {
	return fsm.Key{Resource: resource, Namespace: b.app.Namespace, Name: name}
}

// addPods adds the pods, the most urgent first. numbers maps the hash of a revision to its number.
func (b *builder) addPods(pods []*corev1.Pod, numbers map[string]int64) {
	byState := map[apps.State][]*corev1.Pod{}
	for _, pod := range pods {
		state := apps.PodStatusOf(b.View, pod, b.Now).State
		byState[state] = append(byState[state], pod)
	}
	for _, state := range urgency {
		for _, pod := range byState[state][:min(len(byState[state]), maxPods-len(b.out.Pods))] {
			o, _ := b.View.Get(b.key("pods", pod.Name))
			b.out.Pods = append(b.out.Pods, PodDetail{Name: pod.Name, Summary: summary.PodOf(b.View, b.cfg.Kinds, o, state),
				Revision: numbers[hashOf(pod)]})
		}
	}
}
