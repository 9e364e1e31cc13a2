package eviction_test

import (
	"context"
	"log/slog"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/eviction"
	"github.com/holt-project/holt/agent/pods/status"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
)

const gib = 1 << 30

// machine has 10 GiB of memory and of disk, and pods that take them until they are ended.
type machine struct {
	mu     sync.Mutex
	others int64 // bytes of memory that are not the pods'
	limit  int64 // bytes of memory for all pods; zero is no limit
	disk   uint64
	unused uint64 // bytes of the disk that unused images take
	logs   uint64 // bytes of the disk that the logs of deleted pods take
	trash  uint64 // GiB of the disk that deleted volumes take, one each
	pods   []taker
	ended  []string
	events []string
	// measured, unless nil, has the disk usage of the pods as of the last MeasureDisks.
	measured map[string]uint64
	volumeDisk
}

// filledDisk measures the disk that has the machine's files and volumes.
func (m *machine) filledDisk() *nodestats.FS {
	m.mu.Lock()
	defer m.mu.Unlock()
	capacity := uint64(10 * gib)
	free := 10*gib - m.disk - m.unused - m.logs - m.trash*gib - uint64(m.volumesUse().Bytes)
	return &nodestats.FS{AvailableBytes: &free, CapacityBytes: &capacity,
		Inodes: new(uint64(totalInodes)), InodesFree: new(uint64(totalInodes - m.volumesUse().Inodes))}
}

func (m *machine) Node() nodestats.Node {
	disk := m.filledDisk()
	if m.isOwnDisk { // the node's signals are about another disk, which is empty
		disk.AvailableBytes = disk.CapacityBytes
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	used := uint64(m.others)
	for _, p := range m.pods {
		used += uint64(p.memory << 20)
	}
	available := 10*gib - used
	return nodestats.Node{Memory: &nodestats.Memory{AvailableBytes: &available, WorkingSetBytes: &used},
		FS: disk, Runtime: &nodestats.Runtime{ImageFS: disk}}
}

func (m *machine) Look() *nodestats.Summary {
	s := &nodestats.Summary{Node: m.Node()}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, p := range m.pods {
		if m.measured != nil {
			p.disk = m.measured[p.name]
		}
		s.Pods = append(s.Pods, p.usage())
	}
	return s
}

func (m *machine) MeasureDisks(context.Context) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, p := range m.pods {
		if m.measured != nil {
			m.measured[p.name] = p.disk
		}
	}
}

func (m *machine) list() []*corev1.Pod {
	m.mu.Lock()
	defer m.mu.Unlock()
	var out []*corev1.Pod
	for _, p := range m.pods {
		out = append(out, p.pod())
	}
	return out
}

// End takes a second.
func (m *machine) End(uid types.UID, why status.Failure, grace time.Duration) <-chan struct{} {
	over := make(chan struct{})
	time.AfterFunc(time.Second, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.pods = slices.DeleteFunc(m.pods, func(k taker) bool { return k.name == string(uid) })
		m.ended = append(m.ended, string(uid)+" in "+grace.String()+": "+why.Message)
		close(over)
	})
	return over
}

func (m *machine) Reclaim(context.Context) error { return nil }

func (m *machine) MemoryAvailable() (int64, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	left := m.limit
	for _, p := range m.pods {
		left -= int64(p.memory << 20)
	}
	return left, m.limit > 0
}

func (m *machine) prune(context.Context) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.unused = 0
	return nil
}

func (m *machine) emptyTrash(_ context.Context, _ eviction.Signal, enough func() bool) {
	for m.trashed() > 0 && !enough() {
		m.set(func() { m.trash-- })
	}
}

func (m *machine) trashed() (volumes uint64) {
	m.set(func() { volumes = m.trash })
	return volumes
}

func (m *machine) set(change func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	change()
}

// gone, told and images are what has become of the machine.
func (m *machine) gone() (ended []string) {
	m.set(func() { ended = slices.Clone(m.ended) })
	return ended
}

func (m *machine) told() (events []string) {
	m.set(func() { events = slices.Clone(m.events) })
	return events
}

func (m *machine) images() (unused uint64) {
	m.set(func() { unused = m.unused })
	return unused
}

// watch runs a manager, in virtual time, while the test does.
func (m *machine) watch(t *testing.T, s eviction.Settings) *eviction.Manager {
	return m.watchUntil(t.Context(), t, s)
}

func (m *machine) watchUntil(ctx context.Context, t *testing.T, s eviction.Settings) *eviction.Manager {
	e, err := eviction.New(s, eviction.Parts{Meter: m, Pods: m, List: m.list, PruneImages: m.prune, Changed: func() {},
		VolumeRecords: machineVolumes{m}, VolumeFiles: machineVolumes{m}, WarnOfClaim: machineVolumes{m}.warn,
		EmptyTrash: m.emptyTrash,
		HoldInodes: machineVolumes{m}.holdInodes,
		DropLogs:   func() { m.set(func() { m.logs = 0 }) },
		Event:      func(_, reason, message string) { m.set(func() { m.events = append(m.events, reason+": "+message) }) },
	}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		e.Run(ctx)
	}()
	t.Cleanup(func() {
		cancel()
		<-done
	})
	return e
}

func after(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func TestMemoryRunsOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &machine{pods: []taker{{name: "modest", request: 3000, memory: 2000}, {name: "greedy", request: 1000, memory: 3000}}}
		e := m.watch(t, eviction.Settings{Hard: []string{"memory.available<1Gi"}, Transition: time.Minute})
		after(time.Minute)
		if len(m.gone()) > 0 || len(e.Conditions()) > 0 {
			t.Fatalf("ended %v, conditions %v without need", m.gone(), e.Conditions())
		}
		m.set(func() { m.others = 5 * gib })
		after(10 * time.Second)
		want := "greedy in 1s: The node was low on resource: memory. Threshold quantity: 1Gi, available: 120Mi. " +
			"Container main was using 3000Mi, request is 1000Mi, has larger consumption of memory. "
		if len(m.gone()) != 1 || m.gone()[0] != want {
			t.Errorf("ended %q, want %q", m.gone(), want)
		}
		if !slices.Equal(m.told(), []string{"EvictionThresholdMet: Attempting to reclaim memory"}) {
			t.Errorf("events %q", m.told())
		}
		registry := prometheus.NewRegistry()
		scrape := httptest.NewRecorder()
		registry.MustRegister(e.Metrics())
		promhttp.HandlerFor(registry, promhttp.HandlerOpts{}).ServeHTTP(scrape, httptest.NewRequest("GET", "/metrics", nil))
		if !strings.Contains(scrape.Body.String(), `kubelet_evictions{eviction_signal="memory.available"} 1`+"\n") {
			t.Errorf("the eviction is not counted:\n%s", scrape.Body)
		}
		besteffort := taker{name: "new"}.pod()
		burstable := taker{name: "new", request: 1}.pod()
		tolerant := besteffort.DeepCopy()
		tolerant.Spec.Tolerations = []corev1.Toleration{{Key: corev1.TaintNodeMemoryPressure, Operator: corev1.TolerationOpExists}}
		if why, text := e.Admit(besteffort); why != "Evicted" || text != "The node had condition: [MemoryPressure]. " {
			t.Errorf("a pod of best effort: %q %q", why, text)
		}
		for _, pod := range []*corev1.Pod{burstable, tolerant} {
			if why, _ := e.Admit(pod); why != "" {
				t.Errorf("refused: %+v", pod.Spec)
			}
		}
		after(time.Minute)
		if c := e.Conditions(); len(c) > 0 {
			t.Errorf("still %v a minute later", c)
		}
	})
}

func TestSoftThresholds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &machine{others: 9 * gib, pods: []taker{{name: "pod", memory: 500}}}
		m.watch(t, eviction.Settings{Soft: []string{"memory.available<10%"}, SoftGrace: []string{"memory.available=1m"}, MaxPodGrace: 20 * time.Second})
		after(50 * time.Second)
		m.set(func() { m.others = gib })
		after(5 * time.Second) // a break: the minute begins anew
		m.set(func() { m.others = 9 * gib })
		after(55 * time.Second)
		if len(m.gone()) > 0 {
			t.Fatalf("ended %v within the grace period", m.gone())
		}
		after(10 * time.Second)
		if len(m.gone()) != 1 || !strings.HasPrefix(m.gone()[0], "pod in 20s") {
			t.Errorf("ended %v", m.gone())
		}
	})
}

func TestLogsOfDeletedPodsGoBeforeImages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &machine{disk: 5 * gib, unused: 2 * gib, logs: 2.5 * gib, pods: []taker{{name: "pod", disk: 100}}}
		m.watch(t, eviction.Settings{Hard: eviction.DefaultHard()})
		after(30 * time.Second)
		if free := *m.Node().FS.AvailableBytes; len(m.gone()) > 0 || free != 3*gib {
			t.Errorf("ended %v, and %d bytes are free", m.gone(), free)
		}
	})
}

func TestImagesGoBeforePods(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &machine{disk: 5 * gib, unused: 4.5 * gib, pods: []taker{{name: "pod", disk: 100}}}
		e := m.watch(t, eviction.Settings{Hard: eviction.DefaultHard(), MinimumReclaim: []string{"nodefs.available=1Gi"}, Transition: time.Minute})
		after(30 * time.Second)
		if len(m.gone()) > 0 || m.images() > 0 {
			t.Errorf("ended %v, unused images of %d bytes", m.gone(), m.images())
		}
		if why, text := e.Admit(taker{name: "new", request: 1}.pod()); why == "" || text != "The node had condition: [DiskPressure]. " {
			t.Errorf("%q %q", why, text)
		}
		if why, _ := e.Admit(taker{name: "new", priority: 2_000_000_000}.pod()); why != "" {
			t.Error("a critical pod was refused")
		}
		m.set(func() { m.disk = 9.5 * gib })
		after(30 * time.Second)
		if len(m.gone()) != 1 {
			t.Errorf("ended %v", m.gone())
		}
	})
}

func TestTrashGoesAfterImagesAndBeforePods(t *testing.T) {
	const tenth = gib / 10
	for name, c := range map[string]struct {
		machine *machine
		trash   uint64
		evicted int
	}{
		"images are enough":     {&machine{disk: 3 * gib, unused: 35 * tenth, trash: 3}, 3, 0},
		"one threshold":         {&machine{disk: 58 * tenth, trash: 3}, 2, 0},
		"both thresholds":       {&machine{disk: 68 * tenth, trash: 3}, 1, 0},
		"trash is not enough":   {&machine{disk: 89 * tenth, trash: 1}, 0, 1},
		"only memory is scarce": {&machine{others: 10 * gib, trash: 3}, 3, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := c.machine
			m.pods = []taker{{name: "pod", disk: 100}}
			m.watch(t, eviction.Settings{Hard: []string{"memory.available<1Gi", "nodefs.available<10%", "imagefs.available<20%"}})
			after(30 * time.Second)
			if m.trashed() != c.trash || len(m.gone()) != c.evicted {
				t.Errorf("%s: the trash has %d volumes, and the evicted pods are %q", name, m.trashed(), m.gone())
			}
		})
	}
}

func TestSettings(t *testing.T) {
	if _, err := (eviction.Settings{Hard: []string{"", "memory.available<0%"}}).Thresholds(); err != nil {
		t.Error(err)
	}
	for text, s := range map[string]eviction.Settings{
		`--eviction-hard "memory<1Gi"`:                      {Hard: []string{"memory<1Gi"}},
		"a percentage must be above":                        {Hard: []string{"nodefs.available<101%"}},
		"--eviction-hard pid.available<-5: the amount":      {Hard: []string{"pid.available<-5"}},
		": needs a grace period":                            {Soft: []string{"memory.available<1Gi"}},
		": must be a duration such as":                      {SoftGrace: []string{"memory.available=soon"}},
		`--eviction-minimum-reclaim "memory.available<1Gi"`: {MinimumReclaim: []string{"memory.available<1Gi"}},
	} {
		if _, err := s.Thresholds(); err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("%v, want %s", err, text)
		}
	}
}

func TestPodsNearTheirLimitWhileTheMachineHasMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &machine{limit: 5 * gib, pods: []taker{{name: "modest", request: 3000, memory: 2000}, {name: "greedy", request: 1000, memory: 3000}}}
		m.watch(t, eviction.Settings{Hard: []string{"memory.available<1Gi"}})
		after(time.Minute)
		if got := m.gone(); len(got) != 1 || !strings.HasPrefix(got[0], "greedy") || !strings.Contains(got[0], "available: 120Mi") {
			t.Errorf("ended %q", got)
		}
	})
}

func TestDiskHeadroomIsThatOfTheHighestDiskThreshold(t *testing.T) {
	thresholds, err := eviction.Settings{
		Hard:           []string{"memory.available<900", "nodefs.inodesFree<80%", "imagefs.available<15%", "nodefs.available<10%"},
		MinimumReclaim: []string{"nodefs.available=70"},
	}.Thresholds()
	if got := eviction.DiskHeadroom(thresholds, 1000); got != 170 || err != nil {
		t.Errorf("the headroom is %d (%v), want 170", got, err)
	}
}
