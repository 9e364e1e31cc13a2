package csi_test

import (
	"context"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/moby/sys/mountinfo"
	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/grpc"
	"github.com/holt-project/holt/agent/nodepaths"
	"github.com/holt-project/holt/agent/volume/csi"
	"github.com/holt-project/holt/agent/volume/csi/csitest"
	"github.com/holt-project/holt/internal/linux/mounts"
	"github.com/holt-project/holt/internal/testkit"
)

// node is an agent with one driver.
type node struct {
	*testing.T
	*csi.Node
	api    *csitest.API
	driver *csitest.Driver
	paths  nodepaths.Paths
	stop   func()
	owned  []string // the folders that got the fsGroup
}

func newNode(t *testing.T) *node {
	t.Parallel()
	n := &node{T: t, driver: csitest.NewDriver(t), api: csitest.NewAPI(), paths: nodepaths.Paths{Kubelet: t.TempDir()}}
	t.Cleanup(func() {
		n.stop()
		for _, path := range slices.Backward(n.mounts()) {
			testkit.Must(t, mounts.Detach(context.Background(), path))
		}
	})
	n.start()
	n.register()
	return n
}

// start begins an agent, and ends the previous one. The driver is not registered.
func (n *node) start() {
	if n.stop != nil {
		n.stop()
	}
	agent := n.api.Open(n.paths, slog.New(slog.NewTextHandler(n.Output(), nil)))
	ctx, cancel := context.WithCancel(n.Context())
	var group sync.WaitGroup
	group.Go(func() { agent.Run(ctx) })
	n.Node = agent
	n.stop = func() {
		cancel()
		group.Wait()
	}
}

func (n *node) register() { testkit.Must(n.T, n.Register(n.Context(), n.driver.Plugin)) }

func (n *node) setSpec(spec storagev1.CSIDriverSpec) {
	n.api.Put(&storagev1.CSIDriver{ObjectMeta: metav1.ObjectMeta{Name: csitest.Name}, Spec: spec})
}

// attached makes a volume that is attached to the node.
func (n *node) attached(name string) *corev1.PersistentVolume {
	pv := n.driver.Volume(name)
	n.api.Attach(pv)
	return pv
}

// use is a volume of the pod with this name and UID.
func (n *node) use(pod string, pv *corev1.PersistentVolume) *csi.Volume {
	return &csi.Volume{Persistent: pv,
		Pod: &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: pod, UID: types.UID(pod)}, Spec: corev1.PodSpec{ServiceAccountName: "db"}},
		ApplyFSGroup: func(_ context.Context, dir string) error {
			n.owned = append(n.owned, dir)
			return nil
		},
		Token: func(_ context.Context, audience string, lifetime time.Duration) (authenticationv1.TokenRequestStatus, error) {
			return authenticationv1.TokenRequestStatus{Token: audience + " for " + lifetime.String()}, nil
		}}
}

func (n *node) publish(v *csi.Volume) string {
	n.Helper()
	target, err := n.Publish(n.Context(), v)
	testkit.Must(n.T, err)
	return target
}

func (n *node) unpublish(pod types.UID) {
	n.Helper()
	testkit.Must(n.T, n.Unpublish(n.Context(), pod))
}

func (n *node) fails(err error, want string) {
	n.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		n.Fatalf("got the error %v, want %q", err, want)
	}
}

// failing makes the calls of one method fail.
func (n *node) failing(method string, code grpc.Code) {
	n.driver.SetFault(func(_ context.Context, c csitest.Call) error {
		if c.Method == method {
			return grpc.Errorf(code, "out of order")
		}
		return nil
	})
}

// methods lists the driver's calls, without repetitions.
func (n *node) methods() string {
	var names []string
	for _, c := range n.driver.Calls() {
		names = append(names, c.Method)
	}
	return strings.Join(slices.Compact(names), " ")
}

func (n *node) wantMethods(want string) {
	n.Helper()
	if got := n.methods(); got != want {
		n.Errorf("the driver got %q, want %q", got, want)
	}
}

func (n *node) lastCall() csitest.Call {
	calls := n.driver.Calls()
	return calls[len(calls)-1]
}

func (n *node) object() *corev1.Node { return csitest.Read[corev1.Node](n.api, csitest.NodeName) }

func (n *node) mounts() (paths []string) {
	table, err := mountinfo.GetMounts(mountinfo.PrefixFilter(n.paths.Kubelet))
	testkit.Must(n.T, err)
	for _, m := range table {
		paths = append(paths, m.Mountpoint)
	}
	return paths
}

// awaitClean waits until no volume is in use, and checks that no mount and no file is left.
func (n *node) awaitClean() {
	n.Helper()
	n.await("no volume in use", func() bool { return len(n.object().Status.VolumesInUse) == 0 })
	if left := n.mounts(); len(left) > 0 {
		n.Fatalf("mounts are left: %q", left)
	}
	testkit.Must(n.T, filepath.WalkDir(n.paths.Kubelet, func(path string, d fs.DirEntry, err error) error {
		if err == nil && (!d.IsDir() || strings.HasSuffix(path, "mount")) {
			n.Errorf("left: %s", path)
		}
		return err
	}))
}

func (n *node) await(what string, done func() bool) {
	n.Helper()
	testkit.Await(n.T, what, done)
}
