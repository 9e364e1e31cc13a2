package stats_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/shim/cgroup"
	"github.com/holt-project/holt/agent/stats"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/testkit"
)

const (
	mib = 1 << 20
	// A datagram of this size is 1000 bytes on the link.
	datagram = 1000 - 42
)

// work runs in a container with a network namespace of its own. It sends 500 packets, writes 3 MiB to a disk, reads 1 MiB
// from it, and puts 2 MiB into the page cache.
func work(disk, file string) error {
	link := &netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: "eth0"}, PeerName: "peer"}
	address, _ := netlink.ParseAddr("192.0.2.1/24")
	to := &net.UDPAddr{IP: net.IPv4(192, 0, 2, 2), Port: 9}
	if err := errors.Join(netlink.LinkAdd(link), netlink.LinkSetUp(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: "peer"}}),
		netlink.LinkSetUp(link), netlink.AddrAdd(link, address),
		netlink.NeighAdd(&netlink.Neigh{LinkIndex: link.Index, IP: to.IP, HardwareAddr: net.HardwareAddr{2, 0, 0, 0, 0, 1}, State: netlink.NUD_PERMANENT}),
	); err != nil {
		return err
	}
	conn, err := net.DialUDP("udp", nil, to)
	for i := 0; i < 500 && err == nil; i++ {
		_, err = conn.Write(make([]byte, datagram))
	}
	aligned, mapErr := unix.Mmap(-1, 0, 3*mib, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	f, openErr := os.OpenFile(disk, os.O_RDWR|unix.O_DIRECT, 0)
	if err := errors.Join(err, mapErr, openErr); err != nil {
		return err
	}
	_, writeErr := f.WriteAt(aligned, 0)
	_, readErr := f.ReadAt(aligned[:mib], 0)
	return errors.Join(writeErr, readErr, keepInCache(file, 2*mib))
}

// keepInCache writes a file, and locks its pages until the program exits. Otherwise a kernel that reclaims idle memory could
// drop them before the test has counted them.
func keepInCache(path string, size int) error {
	if err := os.WriteFile(path, make([]byte, size), 0o600); err != nil {
		return err
	}
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	pages, err := unix.Mmap(int(f.Fd()), 0, size, unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return err
	}
	return unix.Mlock(pages)
}

// loopDisk returns a new block device, and its MAJOR:MINOR.
func loopDisk(t *testing.T) (path, number string) {
	image := filepath.Join(t.TempDir(), "disk")
	testkit.Must(t, errors.Join(os.WriteFile(image, nil, 0o600), os.Truncate(image, 8*mib)))
	out, err := exec.Command("losetup", "--find", "--show", image).Output()
	testkit.Must(t, err)
	path = strings.TrimSpace(string(out))
	t.Cleanup(func() { testkit.Must(t, exec.Command("losetup", "--detach", path).Run()) })
	var st unix.Stat_t
	testkit.Must(t, unix.Stat(path, &st))
	return path, fmt.Sprintf("%d:%d", unix.Major(st.Rdev), unix.Minor(st.Rdev))
}

// countDisk makes the kernel count a group's requests. With cgroup v1, newer kernels do so only for a disk that has a limit.
func countDisk(t *testing.T, g *cgroup.Group, number string) {
	if _, err := os.Stat("/sys/fs/cgroup/blkio"); err != nil {
		testkit.Must(t, g.SetIOWeight(100))
		return
	}
	testkit.Must(t, g.Make("blkio"))
	testkit.Must(t, os.WriteFile("/sys/fs/cgroup/blkio"+g.Path()+"/blkio.throttle.write_iops_device", []byte(number+" 100000"), 0))
}

// value returns the first sample whose line matches series, or -1.
func value(text, series string) float64 {
	m := regexp.MustCompile(`(?m)^` + series + `\S* (\S+)`).FindStringSubmatch(text)
	if m == nil {
		return -1
	}
	v, _ := strconv.ParseFloat(m[1], 64)
	return v
}

// awaitValues waits until each series is within its bounds.
func awaitValues(t *testing.T, scrape func() string, bounds map[string][2]float64) {
	t.Helper()
	tick := time.NewTicker(20 * time.Millisecond)
	deadline := time.After(30 * time.Second)
	defer tick.Stop()
	for {
		text := scrape()
		wrong := ""
		for series, b := range bounds {
			if v := value(text, series); v < b[0] || v > b[1] {
				wrong += fmt.Sprintf("%s is %v, want %v\n", series, v, b)
			}
		}
		if wrong == "" {
			return
		}
		select {
		case <-tick.C:
		case <-deadline:
			t.Fatal(wrong, text)
		}
	}
}

func TestCountsTrafficThrottlingAndDiskRequests(t *testing.T) {
	testkit.RequireRoot(t)
	testkit.Slow(t)
	root := fmt.Sprintf("/holt-stats-test-%d-work", os.Getpid())
	disk, number := loopDisk(t)
	var process *exec.Cmd
	pod := busyPod(t, root, func(g *cgroup.Group, cmd *exec.Cmd) {
		testkit.Must(t, errors.Join(g.SetCPULimit(100), cgroup.ForbidSwap(g)))
		countDisk(t, g, number)
		cmd.Env = append(cmd.Env, "WORK_DISK="+disk, "WORK_FILE="+filepath.Join(t.TempDir(), "cached"))
		cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
		process = cmd
	})
	var linkReads atomic.Int32
	m := stats.New(stats.Config{Node: "n1", Data: "/", Images: "/", Pods: func() []*corev1.Pod { return []*corev1.Pod{pod} },
		Group: func(pod *corev1.Pod) string { return root + "/pod" + string(pod.UID) }, Interval: time.Millisecond,
		NetworkNamespace: func(*corev1.Pod) string {
			linkReads.Add(1)
			return fmt.Sprintf("/proc/%d/ns/net", process.Process.Pid)
		}}, slog.New(slog.NewTextHandler(t.Output(), nil)))
	m.Look()
	ask(m, "/metrics/resource")
	ask(m, "/stats/summary?only_cpu_and_memory=true")
	if linkReads.Load() > 0 {
		t.Error("the link was read for a client that does not get its counters")
	}
	const little = 20 // the kernel's own packets for IPv6
	device := `\{container="work",device="` + disk + `"`
	awaitValues(t, func() string {
		_, text := ask(m, "/metrics/cadvisor")
		return text
	}, map[string][2]float64{
		`container_network_transmit_bytes_total\{container="",\S*interface="eth0"`: {500_000, 500_000 + little*200},
		"container_network_transmit_packets_total":                                 {500, 500 + little},
		"container_network_receive_packets_total":                                  {0, little},
		"container_cpu_cfs_throttled_periods_total":                                {3, 1e4},
		"container_cpu_cfs_throttled_seconds_total":                                {0.1, 1e3},
		"container_memory_cache":                                                   {mib, 64 * mib},
		"container_fs_writes_bytes_total" + device:                                 {3 * mib, 3 * mib},
		"container_fs_reads_bytes_total" + device:                                  {mib, mib},
		"container_fs_writes_total" + device:                                       {1, 3 * mib / 4096},
	})
	var s nodestats.Summary
	_, text := ask(m, "/stats/summary")
	testkit.Must(t, json.Unmarshal([]byte(text), &s))
	if n := s.Pods[0].Network; n == nil || n.Name != "eth0" || n.TxBytes < 500_000 || n.RxBytes > little*200 || len(n.Interfaces) != 1 {
		t.Errorf("the summary is %s", text)
	}
}

func mount(t *testing.T, source, kind string, flags uintptr, options string) string {
	dir := t.TempDir()
	testkit.Must(t, unix.Mount(source, dir, kind, flags, options))
	t.Cleanup(func() { testkit.Must(t, unix.Unmount(dir, unix.MNT_DETACH)) })
	return dir
}

func TestMeasuresClaims(t *testing.T) {
	testkit.RequireRoot(t)
	whole := mount(t, "tmpfs", "tmpfs", 0, "size=16m,nr_inodes=100")
	testkit.Must(t, errors.Join(os.Mkdir(whole+"/folder", 0o700), os.WriteFile(whole+"/beside", make([]byte, 4*mib), 0o600),
		os.WriteFile(whole+"/folder/a", make([]byte, mib), 0o600)))
	claims := map[string][]stats.Claim{
		"a": {{Volume: "v", Name: "whole", Dir: whole}, {Volume: "w", Name: "folder", Dir: mount(t, whole+"/folder", "", unix.MS_BIND, "")}},
		"b": {{Volume: "v", Name: "folder", Dir: mount(t, whole+"/folder", "", unix.MS_BIND, "")}, {Volume: "w", Name: "unmounted", Dir: t.TempDir()}},
	}
	root := fmt.Sprintf("/holt-stats-test-%d-claims", os.Getpid())
	a := busyPod(t, root)
	a.Name = "a"
	a.Spec.HostNetwork = true
	pods := []*corev1.Pod{a, {ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "b", UID: types.UID("b")}}}
	var hang sync.RWMutex // stands for a volume that does not answer
	var looks, rounds atomic.Int32
	m := stats.New(stats.Config{Node: "n1", Data: "/", Images: "/", Interval: 2 * time.Millisecond, Pods: func() []*corev1.Pod { return pods },
		Group: func(pod *corev1.Pod) string { return root + "/pod" + string(pod.UID) },
		Places: func(*corev1.Pod) stats.Places {
			rounds.Add(1)
			return stats.Places{}
		},
		Claims: func(pod *corev1.Pod) []stats.Claim {
			looks.Add(1)
			hang.RLock()
			defer hang.RUnlock()
			return claims[pod.Name]
		}}, slog.New(slog.DiscardHandler))
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { m.Run(ctx) })
	defer running.Wait()
	defer cancel()
	registry := prometheus.NewRegistry()
	registry.MustRegister(m)
	scrape := func() string {
		w := httptest.NewRecorder()
		promhttp.HandlerFor(registry, promhttp.HandlerOpts{}).ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
		return w.Body.String()
	}

	awaitValues(t, func() string { return fmt.Sprint("rounds ", rounds.Load()) }, map[string][2]float64{"rounds": {10, 1e9}})
	if looks.Load() > 0 {
		t.Error("claims are measured although nobody has asked")
	}
	of := func(name, claim string) string {
		return "kubelet_volume_stats_" + name + `\{namespace="default",persistentvolumeclaim="` + claim + `"`
	}
	awaitValues(t, scrape, map[string][2]float64{
		of("capacity_bytes", "whole"): {16 * mib, 16 * mib}, of("used_bytes", "whole"): {5 * mib, 5 * mib},
		of("capacity_bytes", "folder"): {16 * mib, 16 * mib}, of("used_bytes", "folder"): {mib, mib},
		of("available_bytes", "folder"): {11 * mib, 11 * mib}, of("capacity_bytes", "unmounted"): {-1, -1},
		of("inodes", "folder"): {100, 100}, of("inodes_free", "folder"): {96, 96}, of("inodes_used", "folder"): {2, 2},
	})
	testkit.Must(t, os.WriteFile(whole+"/folder/b", make([]byte, 11*mib), 0o600))
	awaitValues(t, scrape, map[string][2]float64{of("available_bytes", "folder"): {0, 0}, of("used_bytes", "folder"): {12 * mib, 12 * mib}})
	awaitValues(t, func() string {
		_, text := ask(m, "/stats/summary")
		return fmt.Sprint("claims ", strings.Count(text, `"name":"w","pvcRef":{"name":"folder","namespace":"default"}`))
	}, map[string][2]float64{"claims": {1, 1}})

	hang.Lock()
	defer hang.Unlock()
	for range 10 { // these would never return
		scrape()
		ask(m, "/stats/summary")
	}
}
