package replicatedvolume

import (
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/controllers/volumeevents"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

const name = "volume-mirror-controller"

// retryInterval is how often a blocked plan is retried, because free space, disruption budgets and other nodes are not
// watched.
const retryInterval = 10 * time.Second

// New returns the controller for one term.
func New() controllers.Controller {
	all := map[string]*timers{}
	var room volumeutil.SharedRoom // all copies of a lost node are replaced at once
	return controllers.Controller{
		Name:  name,
		Begin: func() { clear(all) },
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{
			copies.Store:       controllers.Self,
			volumeutil.Volumes: ofVolume,
			"pods":             ofPod,
			"nodes":            onNode,
		},
		Plan: func(v fsm.View, key fsm.Key, now time.Time) (p controllers.Plan) {
			o, ok := v.Get(key)
			if !ok || o.Value.GetDeletionTimestamp() != nil {
				delete(all, key.Name)
				return p
			}
			if all[key.Name] == nil {
				all[key.Name] = &timers{}
			}
			record := o.Value.(*copies.VolumeCopies).DeepCopy()
			vol := volume{view: v, room: room.In(v), now: now, plan: &p, timers: all[key.Name], record: record}
			vol.reconcile()
			return p
		},
	}
}

func ofVolume(_ fsm.View, o *fsm.Object) []fsm.Key {
	if !volumeutil.IsDiskImage(o.Value.(*corev1.PersistentVolume)) {
		return nil
	}
	return []fsm.Key{{Resource: copies.Store, Name: o.Name}}
}

func ofPod(v fsm.View, o *fsm.Object) (keys []fsm.Key) {
	for _, record := range volumeutil.Replicated(v, o.Value.(*corev1.Pod)) {
		keys = append(keys, fsm.Key{Resource: copies.Store, Name: record.Name})
	}
	return keys
}

func onNode(v fsm.View, node *fsm.Object) (keys []fsm.Key) {
	for o := range v.ByIndex(copies.Store, kinds.ByCopy, node.Name) {
		keys = append(keys, o.Key)
	}
	return keys
}

// timers are what the leader remembers of one volume. A new leader starts counting again.
type timers struct {
	// stalled is since when the primary has had the volume open without a pod, or has been waiting for its usable peer.
	stalled time.Time
	// replaced is when the leader last replaced a copy.
	replaced time.Time
}

// volume is one plan for one record.
type volume struct {
	view fsm.View
	room *volumeutil.Room
	now  time.Time
	plan *controllers.Plan
	*timers
	record *copies.VolumeCopies // the plan owns it
}

// reconcile changes the record at most once. That write leads to the next plan.
func (v volume) reconcile() {
	mirror := v.record.Spec.Mirror
	if mirror == nil {
		v.dropRetired()
		return
	}
	if mirror.Restored {
		return // a restored record must not change until its copies have connected
	}

	// Each step reports whether it changed the record, and the first change skips the remaining steps.
	changed := v.switchPrimary() || v.withdrawMove() || v.replaceStale() || v.dropRetired()
	if !changed {
		v.evictMisplaced()
	}
}

// dropRetired forgets the Retired copies that no agent is left to remove.
func (v volume) dropRetired() bool {
	s := &v.record.Spec
	i := slices.IndexFunc(s.Copies, func(c copies.Copy) bool {
		return c.State == copies.Retired && v.node(c.Node) == nil && (s.Mirror == nil || s.Mirror.Primary != c.Node)
	})
	if i < 0 {
		return false
	}
	node := s.Copies[i].Node
	s.Copies = slices.Delete(s.Copies, i, i+1)
	v.write(corev1.EventTypeNormal, "CopyDropped", "Dropped the Retired copy on node %s because the node was removed", node)
	return true
}

func (v volume) node(name string) *corev1.Node { return volumeutil.Node(v.view, name) }

func (v volume) ready(node string) bool { return volumeutil.NodesReady(v.view)(node) }

func (v volume) usable(node string) bool { return v.record.Spec.Usable(node, v.ready) }

// claim returns the volume's claim, or nil.
func (v volume) claim() *corev1.PersistentVolumeClaim {
	return volumeutil.BoundClaim(v.view, volumeutil.Volume(v.view, v.record.Name))
}

// note addresses an Event to the claim, where users look for it. A volume without a claim gets it on its record.
func (v volume) note(eventType, reason, format string, args ...any) volumeevents.Note {
	n := volumeevents.Note{Resource: copies.Store, About: v.record,
		Event: controllers.Event{Type: eventType, Reason: reason, Message: fmt.Sprintf(format, args...)}}
	if c := v.claim(); c != nil {
		n.Resource = volumeutil.Claims
		n.About = c
	}
	return n
}

// write plans the update of the record, with its Event.
func (v volume) write(eventType, reason, format string, args ...any) {
	n := v.note(eventType, reason, format, args...)
	v.plan.Update(copies.Store, v.record)
	v.plan.Report(n.Resource, n.About, n.Type, n.Reason, n.Message)
}

// blocked records an Event that explains why the leader cannot act, and schedules a retry.
func (v volume) blocked(reason, format string, args ...any) {
	volumeevents.Tell(v.view, v.plan, name, v.note(corev1.EventTypeWarning, reason, format, args...))
	v.plan.At(v.now.Add(retryInterval))
}

// reached reports whether a time has come, and otherwise asks for a plan at that time.
func (v volume) reached(t time.Time) bool {
	if v.now.Before(t) {
		v.plan.At(t)
	}
	return !v.now.Before(t)
}
