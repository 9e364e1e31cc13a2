package eviction

import (
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/pods/oci"
	"github.com/holt-project/holt/agent/pods/status"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/overflow"
	"github.com/holt-project/holt/internal/podrules"
)

const (
	// surveyTimeout is how long a shortage waits for the volumes to be measured, before it is treated like any other.
	surveyTimeout = 30 * time.Second
	// surveyPollInterval is the time between checks during that wait, and while a resumed volume is in use.
	surveyPollInterval = 100 * time.Millisecond
	// spareInodes is enough for several pods to start.
	spareInodes = 1024
)

// VolumeRecords is what the cluster knows about the node's local volumes.
type VolumeRecords interface {
	// AwaitRecords waits until List and Node are known. It returns false if ctx ends first.
	AwaitRecords(ctx context.Context) bool
	// List returns the local volumes of this node, without a request.
	List() []*corev1.PersistentVolume
	// Node returns the agent's Node without a request, or nil.
	Node() *corev1.Node
	// Publish writes the Node's overflow.StopsAnnotation.
	Publish(ctx context.Context, stops overflow.Stops) error
}

// VolumeFiles measures the node's local volumes.
type VolumeFiles interface {
	// Disk reads the file system of the volumes.
	Disk() (Disk, error)
	// ShareDiskWith reports whether a signal is about that file system.
	ShareDiskWith(signal Signal) bool
	// Directories returns the names of the volumes that have data on the disk, including those in the trash.
	Directories() ([]string, error)
	// Measure walks the directory of a volume, which can take minutes.
	Measure(ctx context.Context, name string) (overflow.Amount, error)
}

func stopMessage(stop overflow.Stop, pv *corev1.PersistentVolume) string {
	claim := pv.Spec.ClaimRef
	next, command := stop.Advice(pv)
	if command != "" {
		next += ": " + command
	}
	return fmt.Sprintf("PVC %s/%s %s. Next: %s", claim.Namespace, claim.Name, stop.Cause(localvolume.NodeOf(pv), pv), next)
}

// guardVolumes stops the pods of a volume that is filling its disk. It reports true if it has acted or is waiting for a survey.
// Nothing else should be erased or evicted for a disk then, before the node has been measured again.
func (m *Manager) guardVolumes(ctx context.Context) (isBusy bool) {
	disk, err := m.parts.VolumeFiles.Disk()
	if err != nil {
		return false
	}
	m.releaseStops(disk)
	m.stops.raiseThresholds(disk.Free)
	if m.headroom(disk) == (overflow.Amount{}) { // eviction is off for disks
		return false
	}
	if m.watchResumed(ctx, disk) {
		return true
	}
	m.keepSpareInodes(disk)
	now := time.Now()
	m.pace.observe(disk, now)
	short := m.shortOf(disk)
	if len(short) == 0 {
		m.shortSince = time.Time{}
	} else if m.shortSince.IsZero() {
		m.shortSince = now
	}
	surveys, isRecent := m.surveyor.observe(disk, m.shortSince)
	switch {
	case len(short) == 0:
		return false
	case !isRecent && now.Sub(m.shortSince) < surveyTimeout:
		return true
	case isRecent && m.restrainFastest(ctx, disk, surveys):
		return true
	}
	m.emptyTrashOnOwnDisk(ctx)
	return false
}

// restrainFastest finds the volume that is filling a short disk, and stops it unless space can be reclaimed instead. It reports
// false if no volume is to blame.
func (m *Manager) restrainFastest(ctx context.Context, disk Disk, surveys history) bool {
	for _, resource := range m.shortOf(disk) {
		pv, used := surveys.fastestGrowing(m.stoppableVolumes(), resource)
		if pv == nil {
			continue
		}
		m.reclaimUnused(ctx, m.volumesHaveRoom)
		// A fast writer would soon use up whatever the trash frees, so other people's data would be erased for nothing.
		if m.parts.EmptyTrash != nil && !m.pace.isFast(disk, resource) {
			m.parts.EmptyTrash(ctx, LocalVolumeRequest, m.volumesHaveRoom)
		}
		m.stopIfShort(ctx, pv, used, resource)
		return true
	}
	return false
}

// emptyTrashOnOwnDisk erases trash if the volumes have a disk to themselves, which none of the node's signals is about. No pod is
// evicted for that disk, so the trash can stay until only half of the threshold is free.
func (m *Manager) emptyTrashOnOwnDisk(ctx context.Context) {
	files := m.parts.VolumeFiles
	isShared := files.ShareDiskWith(NodeFSAvailable) || files.ShareDiskWith(ImageFSAvailable)
	if isShared || m.parts.EmptyTrash == nil || time.Since(m.trashLastEmptied) < stuckDelay {
		return
	}
	m.parts.EmptyTrash(ctx, LocalVolumeRequest, func() bool {
		disk, err := files.Disk()
		return err != nil || disk.Free.Bytes >= m.thresholdOf(disk, corev1.ResourceEphemeralStorage)/2
	})
	m.trashLastEmptied = time.Now()
}

// keepSpareInodes sets inodes aside once half of them are used. A stop frees them, so that a pod can start to delete files even if
// the volume has taken all the others.
func (m *Manager) keepSpareInodes(disk Disk) {
	isFilling := disk.Free.Inodes < disk.Capacity.Inodes/2 && disk.Free.Inodes > m.headroom(disk).Inodes+spareInodes
	if m.hasSpareInodes || !isFilling || len(m.stops.all()) > 0 {
		return
	}
	m.hasSpareInodes = true
	if err := m.parts.HoldInodes(spareInodes); err != nil {
		m.log.Warn("cannot set spare inodes aside", "error", err)
	}
}

// headroom returns what the configured thresholds keep free on the disk.
func (m *Manager) headroom(disk Disk) (kept overflow.Amount) {
	for _, t := range m.pressure.thresholds {
		switch kinds[t.Signal].resource {
		case corev1.ResourceEphemeralStorage:
			kept.Bytes = max(kept.Bytes, t.Value.Of(disk.Capacity.Bytes))
		case inodes:
			kept.Inodes = max(kept.Inodes, min(t.Value.Of(disk.Capacity.Inodes), disk.Capacity.Inodes))
		}
	}
	return kept
}

// thresholdOf returns how much of a resource must be free on the disk, which is less than the headroom while a volume is stopped.
func (m *Manager) thresholdOf(disk Disk, resource corev1.ResourceName) int64 {
	return lowerThreshold(partOf(m.headroom(disk), resource), partOf(m.stops.threshold(), resource))
}

// shortOf returns the resources of which the disk has too little.
func (m *Manager) shortOf(disk Disk) (short []corev1.ResourceName) {
	for _, resource := range diskResources {
		if partOf(disk.Free, resource) < m.thresholdOf(disk, resource) {
			short = append(short, resource)
		}
	}
	return short
}

// volumesHaveRoom is also true if the disk cannot be measured.
func (m *Manager) volumesHaveRoom() bool {
	disk, err := m.parts.VolumeFiles.Disk()
	return err != nil || len(m.shortOf(disk)) == 0
}

// stoppableVolumes leaves out the volumes that a critical pod uses, and those without pods, which an import or a move has filled.
func (m *Manager) stoppableVolumes() []*corev1.PersistentVolume {
	return slices.DeleteFunc(slices.Clone(m.parts.VolumeRecords.List()), func(pv *corev1.PersistentVolume) bool {
		users := m.usersOf(pv)
		return len(users) == 0 || slices.ContainsFunc(users, oci.Critical)
	})
}

// usersOf includes the pods that have finished, because the next pod of a CronJob would go on writing.
func (m *Manager) usersOf(pv *corev1.PersistentVolume) []*corev1.Pod {
	claim := pv.Spec.ClaimRef
	if claim == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(m.parts.List()), func(pod *corev1.Pod) bool {
		return pod.Namespace != claim.Namespace || !slices.Contains(podrules.VolumeClaims(pod), claim.Name)
	})
}

// stopIfShort stops the pods of a volume, unless reclaiming space has ended the shortage.
func (m *Manager) stopIfShort(ctx context.Context, pv *corev1.PersistentVolume, used overflow.Amount, resource corev1.ResourceName) {
	disk, err := m.parts.VolumeFiles.Disk()
	if err != nil || !slices.Contains(m.shortOf(disk), resource) {
		return
	}
	// A resumed volume that has got this far has taken half of the room, and must not get another try.
	m.stop(ctx, pv, overflow.Stop{Used: used, Final: m.stops.all()[pv.Name].Resumed}, hardGrace)
}

// stop evicts the pods of a volume, and keeps their replacements waiting. It sets the time and the threshold of the record.
func (m *Manager) stop(ctx context.Context, pv *corev1.PersistentVolume, stop overflow.Stop, grace time.Duration) {
	// Record the stop before the pods terminate, or a replacement could mount the volume in between.
	stop.Time = time.Now().UTC().Truncate(time.Second)
	stop.Threshold = m.loweredThreshold()
	m.stops.change(func(stops overflow.Stops) { stops[pv.Name] = stop })
	message := stopMessage(stop, pv)
	m.parts.WarnOfClaim(*pv.Spec.ClaimRef, overflow.EventReason, message)
	running := slices.DeleteFunc(m.usersOf(pv), podrules.HasEnded)
	m.end(ctx, LocalVolumeRequest, grace, status.Failure{Reason: reason, Message: message}, running...)
	m.hasSpareInodes = false
	if err := m.parts.HoldInodes(0); err != nil {
		m.log.Warn("cannot free the spare inodes", "error", err)
	}
	// The pods have kept writing until they exited.
	if lowered := m.loweredThreshold(); lowered != (overflow.Amount{}) {
		stop.Threshold = lowered
		m.stops.change(func(stops overflow.Stops) { stops[pv.Name] = stop })
	}
	m.surveyor.restart() // what the volume has written so far must not get anybody else stopped
	m.shortSince = time.Time{}
}

// loweredThreshold returns the threshold for a new stop. The other pods may use half of what the volume has left them, so they
// keep running and can start. So can the pod with which the volume's owner deletes files.
func (m *Manager) loweredThreshold() overflow.Amount {
	disk, err := m.parts.VolumeFiles.Disk()
	if err != nil {
		return overflow.Amount{}
	}
	lower := func(free, headroom int64) int64 {
		if free >= headroom {
			return 0
		}
		return max(free/2, 1)
	}
	headroom := m.headroom(disk)
	return overflow.Amount{
		Bytes:  lower(disk.Free.Bytes, headroom.Bytes),
		Inodes: lower(disk.Free.Inodes, headroom.Inodes),
	}
}

// releaseStops ends the stops of volumes that have left the disk, and all stops once the disk has room.
func (m *Manager) releaseStops(disk Disk) {
	for name, stop := range m.stops.all() {
		directories, err := m.parts.VolumeFiles.Directories()
		isGone := err == nil && !slices.Contains(directories, name)
		if isGone || m.hasRecovered(disk, stop) {
			m.log.Info("the pods of a stopped volume may start again", "volume", name)
			m.stops.change(func(stops overflow.Stops) { delete(stops, name) })
		}
	}
	m.stops.sync()
}

// hasRecovered asks for a quarter more than the headroom, because the pods would otherwise be stopped again right away.
func (m *Manager) hasRecovered(disk Disk, stop overflow.Stop) bool {
	return !slices.ContainsFunc(diskResources, func(resource corev1.ResourceName) bool {
		headroom := partOf(m.headroom(disk), resource)
		return partOf(stop.Threshold, resource) > 0 && partOf(disk.Free, resource) < headroom+headroom/4
	})
}
