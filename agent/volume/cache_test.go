package volume_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/nodepaths"
	"github.com/holt-project/holt/agent/volume"
	"github.com/holt-project/holt/internal/contract/workloads/podconfig"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/internal/testkit"
)

// clock is an API whose ConfigMaps hold the time of their read.
type clock struct {
	volume.Source
	reads atomic.Int32
	away  atomic.Bool
	// annotations are those of the ConfigMap.
	annotations map[string]string
}

func (c *clock) ConfigMap(_ context.Context, pod *corev1.Pod, _ string) (*corev1.ConfigMap, error) {
	c.reads.Add(1)
	if c.away.Load() {
		return nil, errors.New("no server answers")
	}
	m := &corev1.ConfigMap{Data: map[string]string{"time": fmt.Sprint(time.Now().UnixNano()), "namespace": pod.Namespace}}
	m.Annotations = c.annotations
	return m, nil
}

// clockPod has one volume of a clock.
type clockPod struct {
	*volume.Set
	pod *corev1.Pod
}

func newClockPods(t *testing.T, api *clock) func(namespace string) clockPod {
	node := volume.Node{Source: api, Cache: &volume.Cache{}, Paths: nodepaths.Paths{Kubelet: t.TempDir()}, Observe: func(string, time.Time, error) {}}
	return func(namespace string) clockPod {
		dir := t.TempDir()
		pod := &corev1.Pod{Spec: corev1.PodSpec{Volumes: []corev1.Volume{{Name: "v", VolumeSource: configMap(corev1.ConfigMapVolumeSource{}, "m")}}}}
		pod.Namespace = namespace
		pod.UID = types.UID(filepath.Base(dir))
		return clockPod{volume.New(node, pod.UID, dir, func() {}, slog.New(slog.DiscardHandler)), pod}
	}
}

// age returns how old the pod's files are.
func (p clockPod) age(t *testing.T, made volume.Made) time.Duration {
	namespace, _ := os.ReadFile(filepath.Join(made.Places["v"], "namespace"))
	text, _ := os.ReadFile(filepath.Join(made.Places["v"], "time"))
	nanos, err := strconv.ParseInt(string(text), 10, 64)
	if err != nil || string(namespace) != p.pod.Namespace {
		t.Errorf("a pod in %s has the object of %q: %v", p.pod.Namespace, namespace, err)
	}
	return time.Since(time.Unix(0, nanos))
}

func TestPodsShareTheirReadsAndAreNoMoreStale(t *testing.T) {
	testkit.RequireRoot(t)
	synctest.Test(t, func(t *testing.T) {
		const (
			pods       = 20
			namespaces = 2
			minutes    = 5
		)
		api := &clock{}
		newPod := newClockPods(t, api)
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		for i := range pods {
			p := newPod(fmt.Sprint("namespace-", i%namespaces))
			made, err := p.Make(ctx, p.pod, field)
			if age := p.age(t, made); err != nil || age != 0 {
				t.Errorf("a pod starts with files that are %s old: %v", age, err)
			}
			running.Go(func() {
				for sleep.For(ctx, time.Until(made.Next)) {
					if age := p.age(t, made); age > 70*time.Second {
						t.Errorf("the files are %s old", age)
					}
					if made, err = p.Refresh(ctx, p.pod, field); err != nil {
						t.Error(err)
					}
				}
			})
			time.Sleep(3 * time.Second)
		}
		time.Sleep(2 * time.Minute)
		api.reads.Store(0)
		time.Sleep(minutes * time.Minute)
		if reads := api.reads.Load(); reads > namespaces*(2*minutes+1) {
			t.Errorf("%d pods have read %d objects %d times in %d minutes", pods, namespaces, reads, minutes)
		}
		cancel()
		running.Wait()
	})
}

func TestAFailedReadIsNotShared(t *testing.T) {
	testkit.RequireRoot(t)
	synctest.Test(t, func(t *testing.T) {
		api := &clock{}
		newPod := newClockPods(t, api)
		a := newPod("default")
		b := newPod("default")
		_, err := b.Make(t.Context(), b.pod, field)
		testkit.Must(t, err)
		time.Sleep(time.Second)
		api.away.Store(true)
		if _, err := a.Make(t.Context(), a.pod, field); err == nil {
			t.Error("a pod starts from the cache")
		}
		api.away.Store(false)
		if made, err := b.Refresh(t.Context(), b.pod, field); err != nil || b.age(t, made) != 0 {
			t.Errorf("the files are %s old: %v", b.age(t, made), err)
		}
	})
}

func TestAReadIsNotSharedWhileTheVersionsGetDifferentValues(t *testing.T) {
	testkit.RequireRoot(t)
	synctest.Test(t, func(t *testing.T) {
		newPod := newClockPods(t, &clock{annotations: map[string]string{podconfig.EarlierAnnotation: "[]"}})
		older := newPod("default")
		newer := newPod("default")
		for _, p := range []clockPod{older, newer} {
			_, err := p.Make(t.Context(), p.pod, field)
			testkit.Must(t, err)
			time.Sleep(time.Second)
		}
		if made, err := older.Refresh(t.Context(), older.pod, field); err != nil || older.age(t, made) != 0 {
			t.Errorf("the files are %s old, so they are those of the other version: %v", older.age(t, made), err)
		}
	})
}
