package persistentvolume

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/network/ports"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/selectednode"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// reservation is the key of the only plan that creates records and raises their requests. All plans of a step read the
// same view, so separate plans for each claim could hand out the same space or port twice.
var reservation = fsm.Key{Resource: copies.Store}

// reserve allocates disk space, first to the volumes that are growing and then to new claims, oldest first.
func (p provisioner) reserve() {
	room := volumeutil.NewRoom(p.view)
	free := mirrorPorts{used: map[int32]bool{}, next: ports.FirstMirror}
	for o := range p.view.List(copies.Store, "") {
		record := o.Value.(*copies.VolumeCopies)
		if m := record.Spec.Mirror; m != nil {
			free.used[m.Port] = true
		}
		pv := volumeutil.Volume(p.view, record.Name)
		if c := volumeutil.BoundClaim(p.view, pv); c != nil && volumeutil.RecordOf(p.view, pv) != nil {
			if grown := p.grown(room, c, record); grown != nil {
				room.TakeFor(c.Namespace, record.Name, &grown.Spec)
				p.plan.Update(copies.Store, grown)
			}
		}
	}
	waiting := p.waiting()
	for _, c := range waiting {
		p.createRecord(room, &free, c) // a claim that cannot be placed gets an Event and keeps waiting
	}
	// This runs later, if one of the planned writes is rejected, and warns each claim that still has no record.
	p.plan.Refused = func(v fsm.View, err error) (after controllers.Plan) {
		for _, c := range waiting {
			if volumeutil.Record(v, volumeutil.VolumeName(c)) == nil {
				recorder{&after, v}.recordOnClaim(c, corev1.EventTypeWarning, "ProvisioningFailed", err.Error())
			}
		}
		return after
	}
}

// waiting returns the claims that are ready for a record, the oldest first.
func (p provisioner) waiting() (claims []*corev1.PersistentVolumeClaim) {
	for o := range p.view.ByIndex(volumeutil.Claims, kinds.ByVolume, "") {
		c := o.Value.(*corev1.PersistentVolumeClaim)
		class := volumeutil.Class(p.view, volumeutil.ClassName(c))
		delayed := volumeutil.Delayed(p.view, c)
		switch {
		case class == nil || class.Provisioner != copies.Driver || c.DeletionTimestamp != nil || volumeutil.Has(c, volumeutil.BindCompleted):
		case delayed && c.Annotations[selectednode.Annotation] == "":
		case volumeutil.Record(p.view, volumeutil.VolumeName(c)) == nil && volumeutil.Best(c, volumeutil.All(p.view), delayed) == nil:
			if HoldOf(p.view, c, p.now) == nil { // the claim's own plan reports a hold
				claims = append(claims, c)
			}
		}
	}
	slices.SortStableFunc(claims, func(a, b *corev1.PersistentVolumeClaim) int {
		return a.CreationTimestamp.Compare(b.CreationTimestamp.Time)
	})
	return claims
}

func (p provisioner) createRecord(room *volumeutil.Room, free *mirrorPorts, c *corev1.PersistentVolumeClaim) {
	class := volumeutil.Class(p.view, volumeutil.ClassName(c))
	order, node := p.order(room, c, class)
	if order == nil {
		return
	}
	spec := order.Place(room, node)
	if spec.Mirror != nil {
		spec.Mirror.Port = free.take()
		if spec.Mirror.Port > ports.LastMirror {
			p.reportFailure(c, fmt.Errorf("all ports from %d to %d are in use by replicated volumes; "+
				"use another storage class, or delete a replicated volume whose data you no longer need", ports.FirstMirror, ports.LastMirror))
			p.plan.At(p.now.Add(retryInterval))
			return
		}
	}
	record := &copies.VolumeCopies{
		ObjectMeta: metav1.ObjectMeta{
			Name:        volumeutil.VolumeName(c),
			Annotations: map[string]string{volumeutil.PendingClaim: c.Namespace + "/" + c.Name},
		},
		Spec: *spec,
	}
	volumeutil.ChooseEncryption(p.view, record)
	record.Annotations[volumedata.LabelAnnotation] = volumedata.LabelOf(p.imageFor(c, class, record)).Encode()
	p.plan.Create(copies.Store, record)
}

// mirrorPorts hands out the free ports of replicated volumes in ascending order.
type mirrorPorts struct {
	used map[int32]bool
	next int32
}

func (m *mirrorPorts) take() int32 {
	for m.used[m.next] {
		m.next++
	}
	m.used[m.next] = true
	return m.next
}
