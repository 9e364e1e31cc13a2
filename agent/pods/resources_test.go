package pods_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/opencontainers/cgroups"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/holt-project/holt/agent/pods"
	"github.com/holt-project/holt/agent/pods/oci"
	"github.com/holt-project/holt/agent/shim/cgroup"
	"github.com/holt-project/holt/agent/shim/protocol"
)

func resources(cpu, memory string) corev1.ResourceList {
	return corev1.ResourceList{corev1.ResourceCPU: resource.MustParse(cpu), corev1.ResourceMemory: resource.MustParse(memory)}
}

// setting reads a file of a group below the node's, by its path on v1 or on v2. The first word counts.
func (n *node) setting(group, v1, v2 string) string {
	n.Helper()
	paths := []string{filepath.Join("/sys/fs/cgroup", n.cfg.CgroupRoot, group, v2)}
	if v1 != "" {
		paths = append(paths, filepath.Join("/sys/fs/cgroup", filepath.Dir(v1), n.cfg.CgroupRoot, group, filepath.Base(v1)))
	}
	for _, path := range paths {
		if data, err := os.ReadFile(path); err == nil {
			return strings.Fields(string(data))[0]
		}
	}
	n.Fatalf("neither of %v is there", paths)
	return ""
}

func TestLimitsOfAWholePod(t *testing.T) {
	t.Parallel()
	n := newNode(t, func(c *pods.Config) { c.PodPids = 500 })
	burstable := newPod("burstable", container("a", "sleep"), container("b", "sleep"))
	burstable.Spec.RestartPolicy = corev1.RestartPolicyAlways
	for i := range burstable.Spec.Containers {
		burstable.Spec.Containers[i].Resources = corev1.ResourceRequirements{Requests: resources("250m", "16Mi"), Limits: resources("500m", "64Mi")}
	}
	guaranteed := newPod("guaranteed", container("main", "sleep"))
	guaranteed.Spec.Containers[0].Resources = corev1.ResourceRequirements{Requests: resources("100m", "64Mi"), Limits: resources("100m", "64Mi")}
	whole := newPod("whole", container("a", "sleep"), container("b", "sleep"))
	whole.Spec.Resources = &corev1.ResourceRequirements{Requests: resources("300m", "64Mi"), Limits: resources("1", "128Mi")}
	whole.Spec.ShareProcessNamespace = new(true)
	idle := newPod("idle", container("main", "sleep"))
	for _, pod := range []*corev1.Pod{burstable, guaranteed, whole, idle} {
		n.api.create(pod)
		n.waitReady(pod.Name)
	}
	check := func(group, quota, memory string) {
		t.Helper()
		for _, s := range [][3]string{{"memory/memory.limit_in_bytes", "memory.max", memory}, {"cpu/cpu.cfs_quota_us", "cpu.max", quota}, {"pids/pids.max", "pids.max", "500"}} {
			if got := n.setting(group, s[0], s[1]); s[2] != "" && got != s[2] {
				t.Errorf("%s: %s is %s, want %s", group, s[1], got, s[2])
			}
		}
	}
	pod := func(p *corev1.Pod) string { return "pod" + string(p.UID) }
	check("burstable/"+pod(burstable), "100000", "134217728")
	check(pod(guaranteed), "10000", "67108864")
	check("burstable/"+pod(whole), "100000", "150994944") // 128Mi, and 16Mi for the pause process
	check("besteffort/"+pod(idle), "", "")
	// A container without a limit of its own has its pod's.
	limit := n.setting("burstable/"+pod(whole)+"/a-0", "memory/memory.limit_in_bytes", "memory.max")
	if limit != "134217728" {
		t.Errorf("a container of a limited pod: %s", limit)
	}
	if _, err := os.Stat("/sys/fs/cgroup/cpu"); err == nil {
		if got := n.setting("burstable", "cpu/cpu.shares", ""); got != "819" { // 500m and 300m
			t.Errorf("burstable pods weigh %s", got)
		}
		if got := n.setting("besteffort", "cpu/cpu.shares", ""); got != "2" {
			t.Errorf("pods of best effort weigh %s", got)
		}
	}
	for i, limit := range []string{"2", "400m"} { // more, then less
		n.api.change("burstable", func(p *corev1.Pod) {
			p.Generation++
			p.Spec.Containers[0].Resources.Limits[corev1.ResourceCPU] = resource.MustParse(limit)
		})
		want := []string{"250000", "90000"}[i]
		n.await("the pod's group to follow", func() bool {
			return n.setting("burstable/"+pod(burstable), "cpu/cpu.cfs_quota_us", "cpu.max") == want
		})
	}
}

// Programs size themselves by their limits, under any user.
func TestEverybodyMayReadTheirLimits(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	file := "/sys/fs/cgroup/memory/memory.limit_in_bytes"
	if _, err := os.Stat(file); err != nil {
		file = "/sys/fs/cgroup/memory.max"
	}
	user := int64(1000)
	c := container("main", "cat", file)
	c.SecurityContext = &corev1.SecurityContext{RunAsUser: &user}
	c.Resources.Limits = corev1.ResourceList{corev1.ResourceMemory: resource.MustParse("64Mi")}
	n.api.create(newPod("limited", c))
	n.waitPhase("limited", corev1.PodSucceeded)
	if got := n.log("limited", "main"); got != "67108864\n" {
		t.Errorf("it read %q", got)
	}
}

func TestAChildThatIsKilledForMemoryIsTold(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	c := container("main", "feed")
	c.Resources.Limits = corev1.ResourceList{corev1.ResourceMemory: resource.MustParse("32Mi")}
	n.api.create(newPod("family", c))
	n.waitPod("family", "over", func(p *corev1.Pod) bool {
		s := p.Status.ContainerStatuses
		return len(s) == 1 && s[0].State.Terminated != nil && s[0].State.Terminated.Reason == "OOMKilled"
	})
}

func TestLimitsOfAllPodsTogether(t *testing.T) {
	t.Parallel()
	for _, owns := range []bool{false, true} {
		const limit = 256 << 20
		n := newNode(t, func(c *pods.Config) {
			parent, err := cgroup.Open(c.CgroupRoot)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() {
				if err := parent.Remove(context.Background()); err != nil {
					t.Error(err)
				}
			})
			c.CgroupRoot += "/pods"
			c.Capacity = resources("4", "4Gi")
			c.MemoryLimit = limit
			c.OwnsCgroupParent = owns
		})
		idle := newPod("idle", container("main", "sleep"))
		n.api.create(idle)
		n.waitReady("idle")
		if got := n.setting("shims/shim-"+strings.ReplaceAll(string(idle.UID), "-", "."), "cpu/cgroup.procs", "cgroup.procs"); got != fmt.Sprint(n.shim(idle).ShimPID) {
			t.Errorf("the shim's cgroup has process %s", got)
		}
		if got := n.setting("shims", "memory/memory.swappiness", "memory.swap.max"); got != "0" {
			t.Errorf("shims may swap: %s", got)
		}
		for group, shares := range map[string]uint64{"besteffort": 2, "shims": 1024, ".": 4096, "..": map[bool]uint64{false: 1024, true: 4096}[owns]} {
			if cgroups.IsCgroup2UnifiedMode() {
				shares = cgroups.ConvertCPUSharesToCgroupV2Value(shares)
			}
			if got := n.setting(group, "cpu/cpu.shares", "cpu.weight"); got != fmt.Sprint(shares) {
				t.Errorf("owns the parent: %t: %s weighs %s, want %d", owns, group, got, shares)
			}
		}
		for group, limited := range map[string]bool{".": true, "..": false} {
			if got := n.setting(group, "memory/memory.limit_in_bytes", "memory.max"); (got == fmt.Sprint(limit)) != limited {
				t.Errorf("%s may have %s bytes", group, got)
			}
		}
		if left, ok := n.MemoryAvailable(); !ok || left <= 0 || left >= limit {
			t.Errorf("%d bytes are available (%t)", left, ok)
		}
	}
}

// A shim of an older release runs in its pod's cgroup.
func TestTheNextAgentMovesAShimOutOfItsPod(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	pod := newPod("p", container("main", "sleep"))
	n.api.create(pod)
	n.waitReady("p")
	n.stop()
	shim := n.shim(pod).ShimPID
	inside, err := cgroup.Open(filepath.Join(oci.Group(n.cfg.CgroupRoot, pod), protocol.HelperGroup))
	n.must(err)
	n.must(inside.Add(shim))
	own, err := cgroup.Open(oci.ShimGroup(n.cfg.CgroupRoot, pod.UID)) // which an older shim never had
	n.must(err)
	n.must(own.Remove(t.Context()))
	n.start()
	n.await("the shim to leave", func() bool {
		left, err := inside.Processes()
		return err == nil && len(left) == 0
	})
	if got := n.setting("shims/pod"+string(pod.UID), "cpu/cgroup.procs", "cgroup.procs"); got != fmt.Sprint(shim) {
		t.Errorf("the shim's group has process %s, want %d", got, shim)
	}
}
