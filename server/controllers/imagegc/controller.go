package imagegc

import (
	"regexp"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/images"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/kinds"
)

const (
	// gracePeriod is how long a manifest must be unused before it is deleted.
	gracePeriod = time.Hour
	// recheckInterval is how often a namespace with untagged images is searched. A watch would fire on every pod change.
	recheckInterval = 10 * time.Minute
	// minAge is how long a new manifest counts as used, because its tag usually follows shortly.
	minAge = time.Minute
)

// imageUsers are the resources that can refer to an image. A pod's status has the digest that its tag had at the pull.
var imageUsers = []string{"pods", "podtemplates", "replicationcontrollers", "replicasets.apps", "deployments.apps", "statefulsets.apps",
	"daemonsets.apps", "controllerrevisions.apps", "jobs.batch", "cronjobs.batch", kinds.CustomObjects}

var digestPattern = regexp.MustCompile(`sha(256:[0-9a-f]{64}|512:[0-9a-f]{128})`)

// New returns the controller. Its keys are namespaces.
func New() controllers.Controller {
	namespace := func(_ fsm.View, o *fsm.Object) []fsm.Key {
		return []fsm.Key{{Resource: "namespaces", Name: o.Namespace}}
	}
	return controllers.Controller{
		Name:    "image-garbage-collector",
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{images.TagStore: namespace, images.ManifestStore: namespace},
		Plan:    plan,
	}
}

func plan(v fsm.View, key fsm.Key, now time.Time) (p controllers.Plan) {
	used := marks{}
	for o := range v.List(images.TagStore, key.Name) {
		tag := o.Value.(*images.Tag)
		manifestExists := used.add(v, kinds.ManifestKey(key.Name, tag.Spec.Repository, tag.Spec.Digest))
		if !manifestExists && tag.DeletionTimestamp == nil {
			p.Delete(images.TagStore, tag) // a user deleted the manifest while the tag was pushed
		}
	}

	var referenced map[string]bool
	for o := range v.List(images.ManifestStore, key.Name) {
		if !used[o.Key] && referenced == nil {
			referenced = referencedDigests(v, key.Name)
			p.At(now.Add(recheckInterval))
		}
		if m := o.Value.(*images.Manifest); referenced[m.Spec.Digest] || now.Sub(m.CreationTimestamp.Time) < minAge {
			used.add(v, o.Key)
		}
	}
	for o := range v.List(images.ManifestStore, key.Name) {
		planManifest(&p, o.Value.(*images.Manifest), used[o.Key], now)
	}
	return p
}

// planManifest marks an unused manifest and deletes it after the grace period. It unmarks one that is in use again.
func planManifest(p *controllers.Plan, m *images.Manifest, used bool, now time.Time) {
	mark := func(since time.Time) {
		next := m.DeepCopy()
		next.Spec.UnusedSince = metav1.NewTime(since)
		p.Update(images.ManifestStore, next)
	}
	switch marked := !m.Spec.UnusedSince.IsZero(); {
	case used && marked:
		mark(time.Time{})
	case !used && !marked:
		mark(now)
	case !used && now.Sub(m.Spec.UnusedSince.Time) >= gracePeriod && m.DeletionTimestamp == nil:
		p.Delete(images.ManifestStore, m)
	}
}

// marks holds the manifests in use.
type marks map[fsm.Key]bool

// add marks a manifest, its members and its referrers. It reports whether the manifest exists.
func (used marks) add(v fsm.View, key fsm.Key) bool {
	o, found := v.Get(key)
	if !found || used[key] {
		return found
	}
	used[key] = true
	spec := o.Value.(*images.Manifest).Spec
	for _, member := range spec.Manifests {
		used.add(v, kinds.ManifestKey(key.Namespace, spec.Repository, member))
	}
	for referrer := range v.ByIndex(images.ManifestStore, kinds.ByReferred, kinds.ManifestID(key.Namespace, spec.Repository, spec.Digest)) {
		used.add(v, referrer.Key)
	}
	return true
}

// referencedDigests returns the digests that occur in the namespace's objects. It searches the stored bytes, because
// revisions and custom objects keep their templates in unknown fields.
func referencedDigests(v fsm.View, namespace string) map[string]bool {
	referenced := map[string]bool{}
	for _, resource := range imageUsers {
		for o := range v.List(resource, namespace) {
			for _, digest := range digestPattern.FindAll(o.Raw, -1) {
				referenced[string(digest)] = true
			}
		}
	}
	return referenced
}
