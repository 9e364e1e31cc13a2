package configkeeper

import (
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/objects/keptconfig"
	"github.com/holt-project/holt/server/objects/owners"
)

const (
	deployments = "deployments.apps"
	// updateTimeout is how long after the deletion of an object a Deployment may stop naming it, and still get a copy.
	updateTimeout = 30 * time.Second
)

// keeper plans for the key of an original.
type keeper struct {
	deleted map[fsm.Key]*deletion
}

// deletion is an object that a guarded Deployment was using when it was deleted.
type deletion struct {
	object *fsm.Object
	// deadline is zero until the first plan.
	deadline time.Time
}

// New returns the controller for one term of a leader.
func New() controllers.Controller {
	k := keeper{deleted: map[fsm.Key]*deletion{}}
	return controllers.Controller{
		Name: "config-keeper",
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{
			keptconfig.ConfigMaps: k.observe,
			keptconfig.Secrets:    k.observe,
			deployments:           k.keysOfDeployment,
			"replicasets.apps":    k.keysOfReplicaSet,
		},
		Plan: k.plan,
	}
}

// observe remembers the deleted objects that may need a copy.
func (k keeper) observe(v fsm.View, o *fsm.Object) []fsm.Key {
	_, exists := v.Get(o.Key)
	if original, isCopy := keptconfig.OriginalKey(o); isCopy {
		remembered := k.deleted[original]
		if !exists && remembered != nil && !keptconfig.IsOlder(o, remembered.object) {
			delete(k.deleted, original) // a copy that the user has deleted must not come back
		}
		return []fsm.Key{original}
	}
	delete(k.deleted, o.Key)
	if !exists && keptconfig.MayKeep(v, o) && len(keptconfig.Users(v, o.Key)) > 0 {
		k.deleted[o.Key] = &deletion{object: o}
		return []fsm.Key{o.Key}
	}
	if keptconfig.CopyOf(v, o.Key) != nil {
		return []fsm.Key{o.Key}
	}
	return nil
}

func (k keeper) keysOfDeployment(v fsm.View, o *fsm.Object) []fsm.Key {
	return k.keysNamedBy(v, o.Namespace, owners.Controlled[*appsv1.ReplicaSet](v, o.Value))
}

// keysOfReplicaSet includes the Deployment's other ReplicaSets, because the state of one decides whether the others are in use.
func (k keeper) keysOfReplicaSet(v fsm.View, o *fsm.Object) []fsm.Key {
	changed := o.Value.(*appsv1.ReplicaSet)
	sets := []*appsv1.ReplicaSet{changed}
	if d := owners.DeploymentOfSet(v, changed); d != nil {
		sets = append(sets, owners.Controlled[*appsv1.ReplicaSet](v, d)...)
	}
	return k.keysNamedBy(v, o.Namespace, sets)
}

// keysNamedBy returns the originals that have a copy or may get one, and that one of the ReplicaSets names. It leaves out the others,
// because each plan reads all Deployments of the namespace.
func (k keeper) keysNamedBy(v fsm.View, namespace string, sets []*appsv1.ReplicaSet) (keys []fsm.Key) {
	keys = slices.AppendSeq(keys, keptconfig.Originals(v, keptconfig.ConfigMaps, namespace))
	keys = slices.AppendSeq(keys, keptconfig.Originals(v, keptconfig.Secrets, namespace))
	for key := range k.deleted {
		if key.Namespace == namespace {
			keys = append(keys, key)
		}
	}
	return slices.DeleteFunc(keys, func(key fsm.Key) bool { return !keptconfig.IsNamedBy(sets, key) })
}

func (k keeper) plan(v fsm.View, key fsm.Key, now time.Time) (p controllers.Plan) {
	holders := keptconfig.Holders(v, key)
	kept := keptconfig.CopyOf(v, key)
	_, isRemembered := k.deleted[key]
	switch {
	case kept == nil && isRemembered:
		k.createCopy(v, &p, key, holders, now)
	case kept == nil, kept.Value.GetDeletionTimestamp() != nil:
	case k.isOutdated(v, key, kept), len(holders) == 0 && !hasOwnerAmong(kept, keptconfig.Dependents(v, key)...):
		p.Delete(key.Resource, kept.Value.DeepCopyObject().(fsm.Value))
	default:
		addOwners(&p, kept, holders)
		if isRemembered {
			announce(&p, key, holders)
			delete(k.deleted, key)
		}
	}
	return p
}

// createCopy copies a deleted object if it has holders, and otherwise waits for one until the deadline.
func (k keeper) createCopy(v fsm.View, p *controllers.Plan, key fsm.Key, holders []*appsv1.Deployment, now time.Time) {
	remembered := k.deleted[key]
	if remembered.deadline.IsZero() {
		remembered.deadline = now.Add(updateTimeout)
	}
	_, nameIsTaken := v.Get(keptconfig.CopyKey(key))
	switch {
	case len(holders) > 0 && !nameIsTaken:
		p.Create(key.Resource, keptconfig.NewCopy(remembered.object, holders))
	case now.Before(remembered.deadline):
		p.At(remembered.deadline)
	default:
		delete(k.deleted, key)
	}
}

// isOutdated reports whether the original has been written since it was copied. That it exists is not enough, because the API
// stores the copy before it removes the original.
func (k keeper) isOutdated(v fsm.View, key fsm.Key, kept *fsm.Object) bool {
	if original, exists := v.Get(key); exists {
		return keptconfig.IsOlder(kept, original)
	}
	remembered := k.deleted[key]
	return remembered != nil && keptconfig.IsOlder(kept, remembered.object)
}

func hasOwnerAmong(kept *fsm.Object, candidates ...*appsv1.Deployment) bool {
	return slices.ContainsFunc(kept.Value.GetOwnerReferences(), func(ref metav1.OwnerReference) bool {
		return slices.ContainsFunc(candidates, func(d *appsv1.Deployment) bool { return d.UID == ref.UID })
	})
}

// addOwners records the Deployments that have become holders since the copy was made. An owner keeps the copy even if its
// template names the original again, because kubectl rollout undo restores a template, but no ConfigMap.
func addOwners(p *controllers.Plan, kept *fsm.Object, holders []*appsv1.Deployment) {
	var added []metav1.OwnerReference
	for _, d := range holders {
		if !hasOwnerAmong(kept, d) {
			added = append(added, keptconfig.OwnerReference(d))
		}
	}
	if len(added) == 0 {
		return
	}
	next := kept.Value.DeepCopyObject().(fsm.Value)
	next.SetOwnerReferences(append(next.GetOwnerReferences(), added...))
	p.Update(kept.Resource, next)
}

// announce records Events, because nobody sees the warning that a GitOps controller gets.
func announce(p *controllers.Plan, key fsm.Key, holders []*appsv1.Deployment) {
	for _, d := range holders {
		p.Record(deployments, d, corev1.EventTypeNormal, "ConfigKept", keptconfig.Explain(key, d))
	}
}
