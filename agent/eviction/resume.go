package eviction

import (
	"context"
	"errors"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/overflow"
	"github.com/holt-project/holt/internal/podrules"
)

// AdmitVolume returns an error if the pods of a volume are stopped, and its owner has not resumed them.
func (m *Manager) AdmitVolume(ctx context.Context, claim *corev1.PersistentVolumeClaim, pv *corev1.PersistentVolume) error {
	if localvolume.NodeOf(pv) == "" {
		return nil
	}
	if !m.parts.VolumeRecords.AwaitRecords(ctx) {
		return ctx.Err()
	}
	if _, isStopped := m.stops.all()[pv.Name]; !isStopped {
		return nil
	}
	var refusal error
	m.stops.change(func(stops overflow.Stops) {
		stop, isStopped := stops[pv.Name]
		switch {
		case isStopped && stop.IsResumedBy(claim):
			stop.Resumed = true
			stops[pv.Name] = stop
		case isStopped:
			refusal = errors.New(stopMessage(stop, pv))
		}
	})
	return refusal
}

// resumedVolumes returns the stopped volumes that pods are using again.
func (m *Manager) resumedVolumes() []*corev1.PersistentVolume {
	stops := m.stops.all()
	if len(stops) == 0 {
		return nil
	}
	isActive := func(pod *corev1.Pod) bool { return !podrules.HasEnded(pod) }
	return slices.DeleteFunc(m.stoppableVolumes(), func(pv *corev1.PersistentVolume) bool {
		return !stops[pv.Name].Resumed || !slices.ContainsFunc(m.usersOf(pv), isActive)
	})
}

// watchResumed stops the resumed volumes again once the disk has lost a quarter of its room, and reports whether it did. It does
// not ask who has written that much, because a walk would give a writer the time to take the rest.
func (m *Manager) watchResumed(ctx context.Context, disk Disk) (hasStopped bool) {
	resumed := m.resumedVolumes()
	if len(resumed) == 0 {
		m.mostFree = disk.Free
		return false
	}
	m.mostFree = mostOf(m.mostFree, disk.Free)
	var hasShrunk, isFinal bool
	for _, resource := range diskResources {
		free := partOf(disk.Free, resource)
		most := partOf(m.mostFree, resource)
		headroom := partOf(m.headroom(disk), resource)
		if free < headroom && most-free > max(most/4, partOf(idlePodUsage, resource)) {
			hasShrunk = true
			isFinal = isFinal || free < headroom/2
		}
	}
	if !hasShrunk {
		return false
	}
	for _, pv := range resumed {
		m.stop(ctx, pv, overflow.Stop{Used: m.stops.all()[pv.Name].Used, Final: isFinal}, 0)
	}
	return true
}
