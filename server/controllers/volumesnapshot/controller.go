package volumesnapshot

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

const name = "volume-snapshot-controller"

// ownFinalizer marks a volume snapshot as Holt's, even when its claim, class and content are gone.
// The other finalizers are those of Kubernetes' controller.
const (
	ownFinalizer     = "volumes.holt.dev/snapshot"
	sourceFinalizer  = "snapshot.storage.kubernetes.io/volumesnapshot-as-source-protection"
	boundFinalizer   = "snapshot.storage.kubernetes.io/volumesnapshot-bound-protection"
	contentFinalizer = "snapshot.storage.kubernetes.io/volumesnapshotcontent-bound-protection"
	claimFinalizer   = "snapshot.storage.kubernetes.io/pvc-as-source-protection"
)

// controller holds the state that is kept between plans.
type controller struct {
	readers readers
	// untaken maps each claim to its volume snapshots that have not been taken yet.
	untaken readers
	room    volumeutil.SharedRoom
	quotas  storageQuotas
}

// New returns the controller. Its keys are volume snapshots, contents, and the claims that have claimFinalizer.
func New() controllers.Controller {
	c := &controller{}
	readers := func(_ fsm.View, o *fsm.Object) []fsm.Key { return c.readers.of(o.Key) }
	withSelf := func(_ fsm.View, o *fsm.Object) []fsm.Key { return append(c.readers.of(o.Key), o.Key) }
	return controllers.Controller{
		Name:  name,
		Begin: func() { *c = controller{} },
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{
			volumeutil.Snapshots: func(v fsm.View, o *fsm.Object) []fsm.Key {
				c.noteUntaken(v, o.Key)
				return withSelf(v, o)
			},
			volumeutil.SnapshotContents: withSelf,
			volumeutil.SnapshotClasses:  readers,
			copies.Store:                readers,
			volumeutil.Claims: func(v fsm.View, o *fsm.Object) []fsm.Key {
				if slices.Contains(o.Value.GetFinalizers(), claimFinalizer) {
					return withSelf(v, o)
				}
				return readers(v, o)
			},
		},
		Plan: c.plan,
	}
}

// planner makes one plan.
type planner struct {
	*controller
	controllers.Plan
	view fsm.View
	key  fsm.Key
	now  time.Time
}

func (c *controller) plan(v fsm.View, key fsm.Key, now time.Time) controllers.Plan {
	c.readers.forget(key)
	p := &planner{controller: c, view: v, key: key, now: now.Truncate(time.Second)}
	switch key.Resource {
	case volumeutil.Snapshots:
		if s := volumeutil.Decode[snapshot](v, key); s != nil {
			p.snapshot(s)
		}
	case volumeutil.SnapshotContents:
		if c := volumeutil.Decode[content](v, key); c != nil && c.Spec.Driver == copies.Driver {
			p.content(c)
		}
	case volumeutil.Claims:
		if claim := volumeutil.Claim(v, key.Namespace, key.Name); claim != nil {
			p.releaseClaim(claim)
		}
	}
	return p.Plan
}

// watch makes a change of the key's object cause another plan. A key without a name stands for all objects of its resource.
func (p *planner) watch(key fsm.Key) fsm.Key {
	p.readers.add(key, p.key)
	return key
}

func claimKey(namespace, name string) fsm.Key {
	return fsm.Key{Resource: volumeutil.Claims, Namespace: namespace, Name: name}
}

// noteUntaken keeps controller.untaken current for one volume snapshot.
func (c *controller) noteUntaken(v fsm.View, key fsm.Key) {
	c.untaken.forget(key)
	if o, ok := v.Get(key); !ok || o.Value.GetDeletionTimestamp() != nil || !slices.Contains(o.Value.GetFinalizers(), ownFinalizer) {
		return
	}
	if s := volumeutil.Decode[snapshot](v, key); s != nil && claimOf(s) != "" && (s.Status == nil || s.Status.CreationTime == nil) {
		c.untaken.add(claimKey(key.Namespace, claimOf(s)), key)
	}
}

// releaseClaim removes the finalizer from a claim of Holt's driver once all its volume snapshots are taken.
func (p *planner) releaseClaim(claim *corev1.PersistentVolumeClaim) {
	untaken := p.untaken.of(p.key)
	for _, key := range untaken {
		p.watch(key)
	}
	if len(untaken) == 0 && p.driverOf(claim) == copies.Driver {
		p.removeFinalizers(p.key, claimFinalizer)
	}
}
