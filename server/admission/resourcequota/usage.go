package resourcequota

import (
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/objects/quota"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// classesOf has the kinds whose charge depends on a class, each with the kind of that class.
var classesOf = map[string]string{quota.ResourceClaims: quota.DeviceClasses, volumeutil.Claims: volumeutil.Classes}

// usage holds the amounts that count against one quota. The ledger's lock guards it.
type usage struct {
	store Store
	uid   types.UID
	spec  corev1.ResourceQuotaSpec
	// at is when the usage was last updated.
	at time.Time
	// watches follow the kinds of objects that count.
	watches map[string]*fsm.Watch
	// used is the usage of the stored objects that the watches have delivered, without expired objects.
	used corev1.ResourceList
	// classes follows the classes of the kinds of claims that count.
	classes []*fsm.Watch
	// claims has the share of each claim in used. It depends on other objects, so it cannot be computed again.
	claims map[fsm.Key]corev1.ResourceList
	// terminating holds the pods that are being deleted. They stop counting at a certain time, without any event.
	terminating map[fsm.Key]*terminatingPod
	// pending are the reservations that are not in used yet; reserved is their sum.
	pending  map[fsm.Key]map[*reservation]bool
	reserved corev1.ResourceList
}

// terminatingPod is a pod whose share of used expires at a certain time. After that it only counts as an object.
type terminatingPod struct {
	at      time.Time
	share   corev1.ResourceList
	expired bool // the share is no longer in used
}

// open counts the objects that the quota limits, and returns the view in which it counted them. A watch needs no closing, so
// a failure leaves nothing to clean up.
func open(store Store, q *corev1.ResourceQuota, now time.Time) (*usage, fsm.View, error) {
	v := store.View()
	t := &usage{
		store:       store,
		uid:         q.UID,
		spec:        *q.Spec.DeepCopy(),
		watches:     map[string]*fsm.Watch{},
		used:        corev1.ResourceList{},
		claims:      map[fsm.Key]corev1.ResourceList{},
		terminating: map[fsm.Key]*terminatingPod{},
		pending:     map[fsm.Key]map[*reservation]bool{},
		reserved:    corev1.ResourceList{},
	}
	for name, hard := range q.Spec.Hard {
		t.used[name] = resource.Quantity{Format: hard.Format}
	}
	for _, kind := range quota.Resources(&t.spec) {
		w, err := store.Watch(kind, q.Namespace, v.Revision())
		if err != nil { // the state has just been replaced
			return nil, v, fmt.Errorf("watch the objects that quota %s limits: %w", q.Name, err)
		}
		t.watches[kind] = w
		for o := range v.List(kind, q.Namespace) {
			t.add(o)
		}
	}
	for kind, classes := range classesOf {
		if t.watches[kind] == nil {
			continue
		}
		w, err := store.Watch(classes, "", v.Revision())
		if err != nil {
			return nil, v, fmt.Errorf("watch the %s for quota %s: %w", classes, q.Name, err)
		}
		t.classes = append(t.classes, w)
	}
	t.expire(now)
	return t, v, nil
}

// reclassified reports whether a class may have changed since the last call. The usage must then be rebuilt.
func (t *usage) reclassified() bool {
	for _, w := range t.classes {
		events, err := w.Poll()
		if err != nil || len(events) > 0 {
			return true
		}
	}
	return false
}

// charge returns what an object of the kind counts at a time.
func (t *usage) charge(kind string, obj fsm.Value, at time.Time) corev1.ResourceList {
	return quota.Charge(t.store.View(), &t.spec, kind, obj, at)
}

// catchUp applies the events since the last call. After an error the usage must be rebuilt.
func (t *usage) catchUp(now time.Time) error {
	for _, w := range t.watches {
		events, err := w.Poll()
		if err != nil {
			return err
		}
		for _, e := range events {
			if e.Prev != nil {
				t.remove(e.Prev)
			}
			if e.Type != fsm.Deleted {
				t.add(e.Object)
			}
			for c := range t.pending[e.Object.Key] {
				t.release(c)
			}
		}
	}
	t.expire(now)
	return nil
}

// add counts a stored object.
func (t *usage) add(o *fsm.Object) {
	charge := t.charge(o.Resource, o.Value, time.Time{})
	quota.Add(t.used, charge)
	if classesOf[o.Resource] != "" {
		t.claims[o.Key] = charge
	}
	if at, expires := quota.Expires(o.Value); expires {
		share := charge.DeepCopy()
		quota.Sub(share, t.charge(o.Resource, o.Value, at.Add(1)))
		t.terminating[o.Key] = &terminatingPod{at: at, share: share}
	}
}

// remove undoes add.
func (t *usage) remove(o *fsm.Object) {
	if charge, ok := t.claims[o.Key]; ok {
		quota.Sub(t.used, charge)
		delete(t.claims, o.Key)
		return
	}
	quota.Sub(t.used, t.charge(o.Resource, o.Value, time.Time{}))
	if e := t.terminating[o.Key]; e != nil {
		if e.expired {
			quota.Add(t.used, e.share)
		}
		delete(t.terminating, o.Key)
	}
}

// expire releases the shares of terminating pods whose time has passed.
func (t *usage) expire(now time.Time) {
	t.at = now
	for _, e := range t.terminating {
		if !e.expired && now.After(e.at) {
			quota.Sub(t.used, e.share)
			e.expired = true
		}
	}
}

// total returns the used plus the reserved amount of one resource.
func (t *usage) total(name corev1.ResourceName) resource.Quantity {
	sum := t.used[name].DeepCopy()
	sum.Add(t.reserved[name])
	return sum
}

// reserve counts the reservation as if its write had been committed.
func (t *usage) reserve(c *reservation, more corev1.ResourceList) {
	if len(more) == 0 {
		return
	}
	quota.Add(t.reserved, more)
	if t.pending[c.key] == nil {
		t.pending[c.key] = map[*reservation]bool{}
	}
	t.pending[c.key][c] = true
	if c.charges == nil {
		c.charges = map[*usage]corev1.ResourceList{}
	}
	c.charges[t] = more
}

// release undoes reserve.
func (t *usage) release(c *reservation) {
	more, reserved := c.charges[t]
	if !reserved {
		return
	}
	quota.Sub(t.reserved, more)
	delete(c.charges, t)
	delete(t.pending[c.key], c)
	if len(t.pending[c.key]) == 0 {
		delete(t.pending, c.key)
	}
}
