package eviction_test

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/agent/eviction"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/overflow"
)

const (
	mib         = 1 << 20
	totalInodes = 1_000_000
)

// volumeDisk is the part of a machine that has its local volumes. Each volume requests 1Gi, and has the name of its claim.
type volumeDisk struct {
	volumes   map[string]overflow.Amount
	walks     int
	spare     int64 // inodes
	walkTime  time.Duration
	published string
	offline   bool
	isOwnDisk bool
	warnings  []string
}

func (d *volumeDisk) volumesUse() (sum overflow.Amount) {
	sum.Inodes = d.spare
	for _, used := range d.volumes {
		sum.Bytes += used.Bytes
		sum.Inodes += used.Inodes
	}
	return sum
}

// machineVolumes implements eviction.VolumeRecords and eviction.VolumeFiles.
type machineVolumes struct{ m *machine }

func localVolume(name string) *corev1.PersistentVolume {
	pv := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: name,
		Annotations: map[string]string{localvolume.ProvisionedBy: localvolume.Provisioner, localvolume.NodeAnnotation: "a"}}}
	pv.Spec.Local = &corev1.LocalVolumeSource{}
	pv.Spec.Capacity = corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("1Gi")}
	pv.Spec.ClaimRef = &corev1.ObjectReference{Namespace: "default", Name: name}
	return pv
}

func (v machineVolumes) AwaitRecords(context.Context) bool  { return true }
func (v machineVolumes) ShareDiskWith(eviction.Signal) bool { return !v.m.isOwnDisk }

func (v machineVolumes) List() (all []*corev1.PersistentVolume) {
	names, _ := v.Directories()
	for _, name := range names {
		all = append(all, localVolume(name))
	}
	return all
}

func (v machineVolumes) Node() *corev1.Node {
	node := &corev1.Node{}
	v.m.set(func() { node.Annotations = map[string]string{overflow.StopsAnnotation: v.m.published} })
	return node
}

func (v machineVolumes) Disk() (eviction.Disk, error) {
	fs := v.m.filledDisk()
	return eviction.Disk{Free: overflow.Amount{Bytes: int64(*fs.AvailableBytes), Inodes: int64(*fs.InodesFree)},
		Capacity: overflow.Amount{Bytes: int64(*fs.CapacityBytes), Inodes: totalInodes}}, nil
}

func (v machineVolumes) Directories() (names []string, err error) {
	v.m.set(func() { names = slices.Sorted(maps.Keys(v.m.volumes)) })
	return names, nil
}

func (v machineVolumes) Measure(ctx context.Context, name string) (used overflow.Amount, err error) {
	select {
	case <-time.After(v.m.walkTime):
	case <-ctx.Done():
	}
	v.m.set(func() {
		v.m.walks++
		used = v.m.volumes[name]
	})
	return used, nil
}

func (v machineVolumes) holdInodes(count int) error {
	v.m.set(func() { v.m.spare = int64(count) })
	return nil
}

func (v machineVolumes) Publish(_ context.Context, stops overflow.Stops) (err error) {
	v.m.set(func() {
		if v.m.offline {
			err = errors.New("no server answers")
			return
		}
		v.m.published = stops.Encode()
	})
	return err
}

func (v machineVolumes) warn(claim corev1.ObjectReference, reason, message string) {
	v.m.set(func() { v.m.warnings = append(v.m.warnings, claim.Name+" "+reason+": "+message) })
}

var diskDefaults = eviction.Settings{Hard: eviction.DefaultHard(), Transition: 5 * time.Minute}

// withDatabase returns a machine on which the volume db is far above its request, and the volume log is empty.
func withDatabase() *machine {
	m := &machine{pods: []taker{{name: "db", claim: "db", disk: 1, files: 20}, {name: "log", claim: "log", disk: 1, files: 20}}}
	m.volumes = map[string]overflow.Amount{"db": {Bytes: 5 * gib, Inodes: 1000}, "log": {}}
	return m
}

func (m *machine) runs(name string) (runs bool) {
	m.set(func() { runs = slices.ContainsFunc(m.pods, func(k taker) bool { return k.name == name }) })
	return runs
}

// grow adds to a volume.
func (m *machine) grow(name string, by overflow.Amount) {
	m.set(func() {
		used := m.volumes[name]
		m.volumes[name] = overflow.Amount{Bytes: used.Bytes + by.Bytes, Inodes: used.Inodes + by.Inodes}
	})
}

// writeUntilStopped lets a pod add to its volume at intervals, while the database grows a little too.
func (m *machine) writeUntilStopped(t *testing.T, name string, by overflow.Amount, interval time.Duration) {
	t.Helper()
	for m.runs(name) {
		if disk, _ := (machineVolumes{m}).Disk(); disk.Free.Bytes < 2*by.Bytes || disk.Free.Inodes < 2*by.Inodes {
			t.Fatalf("pod %s has filled the disk; the evicted pods are %q", name, m.gone())
		}
		m.grow(name, by)
		m.grow("db", overflow.Amount{Bytes: by.Bytes / 50})
		after(interval)
	}
	after(time.Minute)
}

func (m *machine) wantGone(t *testing.T, names ...string) {
	t.Helper()
	if !slices.EqualFunc(m.gone(), names, func(ended, name string) bool { return strings.HasPrefix(ended, name+" in ") }) {
		t.Fatalf("the evicted pods are %q, want %q", m.gone(), names)
	}
}

func admitVolume(t *testing.T, e *eviction.Manager, name, resume string) error {
	claim := &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Annotations: map[string]string{overflow.ResumeAnnotation: resume}}}
	return e.AdmitVolume(t.Context(), claim, localVolume(name))
}

func TestOnlyThePodsOfTheGrowingVolumeStop(t *testing.T) {
	for cause, perSecond := range map[string]overflow.Amount{
		"PVC default/log was filling the disk of node a: it requests 1Gi, and has grown to ": {Bytes: 50 * mib},
		"PVC default/log was using up the inodes of node a: it has grown to ":                {Inodes: 2000},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := withDatabase()
			m.trash = 1
			m.pods = append(m.pods, taker{name: "reader", claim: "log"})
			e := m.watch(t, diskDefaults)
			m.writeUntilStopped(t, "log", perSecond, time.Second)
			if len(m.gone()) != 2 || !m.runs("db") || m.trashed() != 1 {
				t.Fatalf("the evicted pods are %q, and the trash has %d volumes", m.gone(), m.trashed())
			}
			if ended := m.gone()[0]; !strings.Contains(ended, cause) {
				t.Errorf("the pod was evicted with %q", ended)
			}
			if len(m.warnings) != 1 || !strings.HasPrefix(m.warnings[0], "log VolumeFillsDisk: "+cause) {
				t.Errorf("the Events are %q", m.warnings)
			}
			if err := admitVolume(t, e, "log", ""); err == nil {
				t.Error("a replacement may go on writing")
			}
			if err := admitVolume(t, e, "db", ""); err != nil || len(e.Conditions()) > 0 {
				t.Errorf("other pods cannot start: %v, %v", err, e.Conditions())
			}
		})
	}
}

func TestANewVolumeThatFillsTheDiskAtOnceIsStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := withDatabase()
		delete(m.volumes, "log")
		m.watch(t, diskDefaults)
		after(time.Hour)
		if m.walks > 0 {
			t.Errorf("an idle agent has walked %d volumes", m.walks)
		}
		m.grow("log", overflow.Amount{Bytes: 4 * gib})
		after(time.Minute)
		m.wantGone(t, "log")
		walks := m.walks
		after(time.Hour)
		if m.walks > walks {
			t.Errorf("the agent has walked %d volumes although the disk has not changed", m.walks-walks)
		}
	})
}

func TestAStopLastsUntilItsOwnerResumesOrTheDiskHasRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := withDatabase()
		m.offline = true
		ctx, stopAgent := context.WithCancel(t.Context())
		m.watchUntil(ctx, t, diskDefaults)
		m.writeUntilStopped(t, "log", overflow.Amount{Bytes: 50 * mib}, time.Second)
		m.set(func() { m.offline = false })
		after(time.Minute)
		stopAgent()
		e := m.watch(t, diskDefaults)
		after(time.Minute)
		err := admitVolume(t, e, "log", "")
		if err == nil || len(e.Conditions()) > 0 {
			t.Fatalf("after a restart, the volume gets %v, and the node has %v", err, e.Conditions())
		}
		_, resume, _ := strings.Cut(err.Error(), overflow.ResumeAnnotation+"=")
		if err := admitVolume(t, e, "log", resume); err != nil {
			t.Fatalf("the command in the message has no effect: %v", err)
		}

		m.set(func() { m.pods = append(m.pods, taker{name: "log", claim: "log"}) })
		m.writeUntilStopped(t, "log", overflow.Amount{Bytes: 50 * mib}, time.Second)
		m.wantGone(t, "log", "log")
		if admitVolume(t, e, "log", resume) == nil {
			t.Error("the old annotation also resumes the second stop")
		}

		m.grow("log", overflow.Amount{Bytes: -2 * gib})
		after(time.Minute)
		if err := admitVolume(t, e, "log", ""); err != nil || m.published != "" {
			t.Errorf("the disk has room, but the volume gets %v, and the Node has %q", err, m.published)
		}
	})
}

func TestAResumedVolumeLeavesTheOtherPodsTheirRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := withDatabase()
		e := m.watch(t, diskDefaults)
		m.writeUntilStopped(t, "log", overflow.Amount{Bytes: 20 * mib}, time.Second)
		before, _ := machineVolumes{m}.Disk()
		m.resume(t, e, "log")
		m.writeUntilStopped(t, "log", overflow.Amount{Bytes: 20 * mib}, time.Second)
		if now, _ := (machineVolumes{m}).Disk(); now.Free.Bytes < before.Free.Bytes*2/3 {
			t.Errorf("of the %d MiB that were free, %d are left", before.Free.Bytes/mib, now.Free.Bytes/mib)
		}
	})
}

func TestAFullDiskCostsNoOtherPodItsLife(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := withDatabase()
		m.pods[0].disk = 20 // temporary files
		delete(m.volumes, "log")
		e := m.watch(t, diskDefaults)
		after(time.Minute)
		m.grow("log", overflow.Amount{Bytes: 5*gib - mib})
		after(time.Minute)
		if len(e.Conditions()) > 0 {
			t.Errorf("no pod can start to delete the files: %v", e.Conditions())
		}
		m.set(func() { m.disk += mib })
		after(time.Minute)
		m.wantGone(t, "log")
	})
}

func TestAPodThatFillsTheDiskIsFoundAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := withDatabase()
		m.measured = map[string]uint64{}
		m.watch(t, diskDefaults)
		after(time.Minute)
		m.set(func() {
			m.disk += 4 * gib
			m.pods[1].disk += 4 << 10
		})
		after(5 * time.Second)
		if m.runs("log") || !m.runs("db") {
			t.Errorf("the evicted pods are %q", m.gone())
		}
	})
}

func TestTheTrashGivesWayToASlowVolume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := withDatabase()
		m.trash = 1
		m.watch(t, diskDefaults)
		m.writeUntilStopped(t, "db", overflow.Amount{Bytes: 50 * mib}, 10*time.Minute)
		m.wantGone(t, "db")
		if m.trashed() > 0 {
			t.Error("the database was stopped although the trash had room for it")
		}
	})
}

func TestAFastVolumeCostsNoTrashIfSpaceWasFreedLately(t *testing.T) {
	for _, sinceCleanup := range []time.Duration{10 * time.Second, 3 * time.Minute, 7 * time.Minute, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			m := withDatabase()
			m.trash = 1
			m.disk = 2*gib + 500*mib // just above the threshold
			m.watch(t, diskDefaults)
			after(time.Hour + time.Minute)
			m.set(func() { m.disk = 0 })
			after(sinceCleanup)
			m.writeUntilStopped(t, "log", overflow.Amount{Bytes: 50 * mib}, time.Second)
			m.wantGone(t, "log")
			if m.trashed() != 1 {
				t.Errorf("the trash was erased for a writer that began %s after a cleanup", sinceCleanup)
			}
		})
	}
}

func TestASecondFastVolumeCostsNoTrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := withDatabase()
		m.trash = 1
		m.pods = append(m.pods, taker{name: "second", claim: "second"})
		m.volumes["second"] = overflow.Amount{Bytes: gib}
		m.watch(t, diskDefaults)
		m.writeUntilStopped(t, "log", overflow.Amount{Bytes: 50 * mib}, time.Second)
		after(time.Hour)
		m.writeUntilStopped(t, "second", overflow.Amount{Bytes: 5 * mib}, time.Second)
		m.wantGone(t, "log", "second")
		if m.trashed() != 1 {
			t.Error("the trash was erased")
		}
	})
}

func TestTheRoomThatIsFreedAfterAStopIsGuardedToo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := withDatabase()
		m.disk = gib
		m.pods = append(m.pods, taker{name: "second", claim: "second"})
		m.volumes["second"] = overflow.Amount{Bytes: gib}
		delete(m.volumes, "log")
		m.watch(t, diskDefaults)
		after(time.Minute)
		m.grow("log", overflow.Amount{Bytes: 3 * gib}) // all that is free
		after(time.Minute)
		m.set(func() { m.disk = 0 })
		after(time.Minute)
		m.writeUntilStopped(t, "second", overflow.Amount{Bytes: 5 * mib}, time.Second)
		m.wantGone(t, "log", "second")
	})
}

func TestTheTrashGivesWayOnTheOwnDiskOfTheVolumes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := withDatabase()
		m.isOwnDisk = true
		m.trash = 2
		m.watch(t, diskDefaults)
		after(time.Minute)
		m.set(func() { m.disk = 2 * gib }) // below the threshold, but above half of it
		after(time.Minute)
		if m.trashed() != 2 {
			t.Fatal("the trash was erased although nothing depends on that room")
		}
		m.set(func() { m.disk += gib / 2 })
		after(time.Minute)
		m.wantGone(t)
		if m.trashed() != 1 {
			t.Errorf("the trash has %d volumes, want 1", m.trashed())
		}
	})
}

func TestADatabaseIsNotBlamedForOtherGrowth(t *testing.T) {
	for name, c := range map[string]struct {
		fill func(m *machine)
		gone []string
	}{
		"files of the machine": {fill: func(m *machine) { m.disk += 50 * mib }},
		"files of a pod": {gone: []string{"log"}, fill: func(m *machine) {
			m.disk += 50 * mib
			m.pods[len(m.pods)-1].disk += 50
		}},
		"volumes within their requests": {fill: func(m *machine) {
			for _, name := range []string{"log", "b", "c", "d", "e"} {
				m.volumes[name] = overflow.Amount{Bytes: m.volumes[name].Bytes + 10*mib}
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := withDatabase()
				e := m.watch(t, diskDefaults)
				for i := 0; i < 80 && m.runs("log"); i++ {
					m.set(func() { c.fill(m) })
					m.grow("db", overflow.Amount{Bytes: mib})
					after(time.Second)
				}
				after(time.Minute)
				m.wantGone(t, c.gone...)
				if !slices.Contains(e.Conditions(), corev1.NodeDiskPressure) {
					t.Error("the node does not report its shortage")
				}
			})
		})
	}
}

func TestAShortDiskDoesNotDelayAnEvictionForMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := withDatabase()
		m.walkTime = time.Hour
		m.disk = 4 * gib
		m.watch(t, diskDefaults)
		for _, wait := range []time.Duration{time.Second, time.Minute} { // during the wait for the survey, and after it
			after(wait)
			m.set(func() { m.pods = append(m.pods, taker{name: "greedy", memory: 10 << 10}) })
			after(3 * time.Second)
			if m.runs("greedy") {
				t.Fatal("the pod is still running")
			}
		}
	})
}

// resume runs the command in the message of a stopped volume, and starts its pod. It reports false if there is no such command.
func (m *machine) resume(t *testing.T, e *eviction.Manager, name string) bool {
	_, value, found := strings.Cut(admitVolume(t, e, name, "").Error(), overflow.ResumeAnnotation+"=")
	if !found {
		return false
	}
	if err := admitVolume(t, e, name, value); err != nil {
		t.Fatal(err)
	}
	m.set(func() { m.pods = append(m.pods, taker{name: name, claim: name}) })
	return true
}

func TestResumingAgainAndAgainCannotFillTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := withDatabase()
		e := m.watch(t, diskDefaults)
		m.writeUntilStopped(t, "log", overflow.Amount{Bytes: 20 * mib}, time.Second)
		m.set(func() { m.walkTime = time.Hour })
		for m.resume(t, e, "log") {
			m.writeUntilStopped(t, "log", overflow.Amount{Bytes: 25 * mib}, 100*time.Millisecond)
		}
		if disk, _ := (machineVolumes{m}).Disk(); disk.Free.Bytes < gib/4 || !m.runs("db") {
			t.Errorf("%d MiB are free, and the evicted pods are %q", disk.Free.Bytes/mib, m.gone())
		}
	})
}

func TestAResumedPodMayDeleteFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := withDatabase()
		e := m.watch(t, diskDefaults)
		m.writeUntilStopped(t, "log", overflow.Amount{Bytes: 20 * mib}, time.Second)
		m.set(func() { m.disk += 400 * mib }) // other pods use much of what is left, while the volume is stopped
		after(time.Minute)
		m.resume(t, e, "log")
		after(time.Minute)
		m.grow("log", overflow.Amount{Bytes: -100 * mib})
		after(time.Minute)
		m.wantGone(t, "log")
	})
}

func TestAStopLeavesInodesForAPodToStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := withDatabase()
		m.watch(t, diskDefaults)
		after(time.Minute)
		m.grow("log", overflow.Amount{Inodes: totalInodes * 3 / 4})
		after(time.Minute)
		disk, _ := machineVolumes{m}.Disk()
		m.grow("log", overflow.Amount{Inodes: disk.Free.Inodes})
		after(time.Minute)
		m.wantGone(t, "log")
		if disk, _ := (machineVolumes{m}).Disk(); disk.Free.Inodes < 512 {
			t.Errorf("%d inodes are free", disk.Free.Inodes)
		}
	})
}
