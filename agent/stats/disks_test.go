package stats

import (
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/testkit"
)

func TestDisksAreWalkedOnlyWhenTheResultMayDiffer(t *testing.T) {
	testkit.RequireRoot(t)
	const round = diskIntervals * defaultInterval
	type node struct {
		*disks
		pod *atomic.Pointer[corev1.Pod]
	}
	podAt := func(version string) *corev1.Pod {
		return &corev1.Pod{ObjectMeta: metav1.ObjectMeta{UID: "a", ResourceVersion: version}}
	}
	for name, c := range map[string]struct {
		change   func(node) error
		nextWalk time.Duration
	}{
		"nothing happens": {func(node) error { return nil }, quietIntervals * defaultInterval},
		"a file is written": {func(n node) error {
			return os.WriteFile(filepath.Join(n.cfg.Data, "file"), make([]byte, 1<<20), 0o600)
		}, round},
		"a pod changes": {func(n node) error {
			n.pod.Store(podAt("2"))
			return nil
		}, round},
		"somebody reads the usage": {func(n node) error {
			n.inDemand.Store(true)
			return nil
		}, round},
	} {
		dir := t.TempDir() // it gets a file system of its own, which nothing else writes to
		testkit.Must(t, unix.Mount("tmpfs", dir, "tmpfs", 0, "size=8m"))
		t.Cleanup(func() { testkit.Must(t, unix.Unmount(dir, 0)) })
		synctest.Test(t, func(t *testing.T) {
			var pod atomic.Pointer[corev1.Pod]
			pod.Store(podAt("1"))
			d := &disks{cfg: &Config{Data: dir, Images: dir, Interval: defaultInterval,
				Pods:   func() []*corev1.Pod { return []*corev1.Pod{pod.Load()} },
				Places: func(*corev1.Pod) Places { return Places{Volumes: map[string]string{"v": dir}} }}}
			began := time.Now()
			go d.run(t.Context())
			synctest.Wait()
			testkit.Must(t, c.change(node{d, &pod}))
			first := d.of("a")
			for d.of("a") == first && time.Since(began) < time.Hour {
				time.Sleep(time.Second)
				synctest.Wait()
			}
			if took := time.Since(began); took != c.nextWalk {
				t.Errorf("%s: the next walk came after %v, want %v", name, took, c.nextWalk)
			}
		})
	}
}
