package storagemigration

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	storagemigrationv1 "k8s.io/api/storagemigration/v1"
	"k8s.io/apiextensions-apiserver/pkg/apihelpers"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/kinds"
)

const (
	migrations = "storageversionmigrations.storagemigration.k8s.io"

	running   = string(storagemigrationv1.MigrationRunning)
	succeeded = string(storagemigrationv1.MigrationSucceeded)
	failed    = string(storagemigrationv1.MigrationFailed)

	// batch bounds the objects that one plan rewrites.
	batch = 200
	// definitionWait is how long a migration waits for its resource, whose CRD may be applied after it.
	definitionWait = time.Minute
)

type migration = storagemigrationv1.StorageVersionMigration

// New returns the controller. Its changes need a Writer. A key names a resource, and stands for all its migrations.
func New(registry *kinds.Registry) controllers.Controller {
	return controllers.Controller{
		Name: "storage-version-migrator-controller",
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{
			kinds.Definitions:   controllers.Self,
			kinds.CustomObjects: migratingDefinition,
			migrations: func(_ fsm.View, o *fsm.Object) []fsm.Key {
				return []fsm.Key{{Resource: kinds.Definitions, Name: o.Value.(*migration).Spec.Resource.String()}}
			},
		},
		Plan: func(v fsm.View, key fsm.Key, now time.Time) controllers.Plan { return plan(registry, v, key, now) },
	}
}

// migratingDefinition triggers the next batch when an object of a running migration is written.
func migratingDefinition(v fsm.View, o *fsm.Object) []fsm.Key {
	d, ok := v.Get(fsm.Key{Resource: kinds.Definitions, Name: kinds.PublicName(o.Resource)})
	if !ok || !apihelpers.IsCRDConditionTrue(d.Value.(*apiextensionsv1.CustomResourceDefinition), apiextensionsv1.StorageMigrating) {
		return nil
	}
	return []fsm.Key{d.Key}
}

func plan(registry *kinds.Registry, v fsm.View, key fsm.Key, now time.Time) (p controllers.Plan) {
	open := unfinished(v, key.Name)
	builtin := slices.ContainsFunc(registry.Served(), func(k *kinds.Kind) bool {
		return len(open) > 0 && !k.ReviewOnly && !k.Computed && k.GroupResource().String() == key.Name
	})
	stored, defined := v.Get(key)
	if defined && !builtin {
		planDefinition(&p, v, stored.Value.(*apiextensionsv1.CustomResourceDefinition), len(open) > 0, now)
	}
	busy := len(p.Changes) > 0
	for _, m := range open {
		switch end := m.CreationTimestamp.Add(definitionWait); {
		case busy:
			report(&p, v, m, running, "The objects are being rewritten", now)
		case builtin || defined:
			report(&p, v, m, succeeded, "All objects are stored in the current storage version", now)
		case now.Before(end):
			p.At(end)
		default:
			report(&p, v, m, failed, "The resource does not exist; see kubectl api-resources for the valid names", now)
		}
	}
	return p
}

func unfinished(v fsm.View, resource string) (open []*migration) {
	for o := range v.List(migrations, "") {
		m := o.Value.(*migration)
		if m.Spec.Resource.String() == resource &&
			!meta.IsStatusConditionTrue(m.Status.Conditions, succeeded) && !meta.IsStatusConditionTrue(m.Status.Conditions, failed) {
			open = append(open, m)
		}
	}
	return open
}

// planDefinition rewrites the next objects, and keeps the CRD's status current. It plans nothing once all are migrated.
func planDefinition(p *controllers.Plan, v fsm.View, d *apiextensionsv1.CustomResourceDefinition, wanted bool, now time.Time) {
	migrating := apihelpers.IsCRDConditionTrue(d, apiextensionsv1.StorageMigrating)
	// This fails only for a CRD without a storage version, which validation rejects.
	version, err := apihelpers.GetCRDStorageVersion(d)
	if err != nil || (!wanted && !migrating) {
		return
	}
	next := d.DeepCopy()
	c := apiextensionsv1.CustomResourceDefinitionCondition{Type: apiextensionsv1.StorageMigrating,
		Status: apiextensionsv1.ConditionFalse, LastTransitionTime: metav1.NewTime(now), ObservedGeneration: d.Generation}
	switch {
	case !wanted:
		c.Reason = "MigrationFailed"
		c.Message = "The migration was stopped before it finished"
	case rewrite(p, v, kinds.CustomObjects+d.Name, d.Spec.Group+"/"+version):
		c.Status = apiextensionsv1.ConditionTrue
		c.Reason = "MigrationRunning"
		c.Message = "The objects are being rewritten"
	default:
		c.Reason = "MigrationSucceeded"
		c.Message = "All objects are stored in the current storage version"
		next.Status.StoredVersions = []string{version}
	}
	if migrating != (c.Status == apiextensionsv1.ConditionTrue) || !slices.Equal(next.Status.StoredVersions, d.Status.StoredVersions) {
		apihelpers.RemoveCRDCondition(next, c.Type)
		next.Status.Conditions = append(next.Status.Conditions, c)
		p.UpdateStatus(kinds.Definitions, next)
	}
}

// rewrite adds a batch of the objects that have another apiVersion, and reports whether it found any.
func rewrite(p *controllers.Plan, v fsm.View, resource, apiVersion string) bool {
	found := 0
	for o := range v.List(resource, "") {
		if o.Value.(*kinds.CustomObject).APIVersion == apiVersion {
			continue
		}
		p.Changes = append(p.Changes, controllers.Change{Verb: controllers.Rewrite, Resource: resource, Object: o.Value.DeepCopyObject().(fsm.Value)})
		found++
		if found == batch {
			break
		}
	}
	return found > 0
}

// report sets the condition for the state to True. Any other state than Running also sets Running to False.
func report(p *controllers.Plan, v fsm.View, m *migration, state, message string, now time.Time) {
	if meta.IsStatusConditionTrue(m.Status.Conditions, state) {
		return
	}
	m = m.DeepCopy()
	m.Status.ResourceVersion = cmp.Or(m.Status.ResourceVersion, strconv.FormatUint(v.Revision(), 10))
	c := metav1.Condition{Type: running, Status: metav1.ConditionFalse, Reason: "StorageVersionMigration" + state,
		Message: message, LastTransitionTime: metav1.NewTime(now)}
	meta.SetStatusCondition(&m.Status.Conditions, c)
	c.Type = state
	c.Status = metav1.ConditionTrue
	meta.SetStatusCondition(&m.Status.Conditions, c)
	p.UpdateStatus(migrations, m)
}
