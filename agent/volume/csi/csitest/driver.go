package csitest

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/agent/grpc"
	"github.com/holt-project/holt/agent/grpc/grpctest"
	"github.com/holt-project/holt/agent/plugins"
	"github.com/holt-project/holt/internal/linux/mounts"
	"github.com/holt-project/holt/internal/testkit"
)

// Name is the driver's.
const Name = "test.holt.dev"

// Driver is a CSI driver. Its exported fields may be changed while no call runs.
type Driver struct {
	// Data has a directory for each volume.
	Data   string
	Plugin plugins.Plugin
	// Capabilities are the numbers of csi.proto. At first the driver stages, measures and expands.
	Capabilities []int32
	// Stop ends the driver until Start.
	Stop func()

	t         *testing.T
	mu        sync.Mutex
	limit     int64
	calls     []Call
	fault     func(context.Context, Call) error
	busy      map[string]bool   // by volume
	published map[string]string // volumes by their target paths
}

// NewDriver starts a driver.
func NewDriver(t *testing.T) *Driver {
	testkit.RequireRoot(t)
	d := &Driver{t: t, Data: t.TempDir(), Capabilities: []int32{1, 2, 3}, limit: 8, busy: map[string]bool{}, published: map[string]string{},
		Plugin: plugins.Plugin{Type: "CSIPlugin", Name: Name, Endpoint: filepath.Join(t.TempDir(), "csi.sock"), Versions: []string{"1.0.0"}}}
	d.Start()
	return d
}

// Volume makes a volume whose file "data" has the volume's name as its text.
func (d *Driver) Volume(name string) *corev1.PersistentVolume {
	testkit.Must(d.t, os.Mkdir(filepath.Join(d.Data, name), 0o755))
	testkit.Must(d.t, os.WriteFile(filepath.Join(d.Data, name, "data"), []byte(name), 0o644))
	return &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "pv-" + name}, Spec: corev1.PersistentVolumeSpec{
		AccessModes:            []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce},
		PersistentVolumeSource: corev1.PersistentVolumeSource{CSI: &corev1.CSIPersistentVolumeSource{Driver: Name, VolumeHandle: name}}}}
}

// Intact reports whether the file that Volume has made is unchanged.
func (d *Driver) Intact(name string) bool {
	text, _ := os.ReadFile(filepath.Join(d.Data, name, "data"))
	return string(text) == name
}

// ErrPretend, as a fault, makes a call succeed without its work.
var ErrPretend = errors.New("the call does nothing")

// SetFault has fault look at each call for a volume. Its error is the call's answer. Nil ends that.
func (d *Driver) SetFault(fault func(context.Context, Call) error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.fault = fault
}

// SetLimit changes how many volumes the node can take.
func (d *Driver) SetLimit(limit int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.limit = limit
}

// Calls lists the calls for volumes so far.
func (d *Driver) Calls() []Call {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.calls)
}

// Start serves the driver's socket.
func (d *Driver) Start() { d.Stop = grpctest.Serve(d.t, d.Plugin.Endpoint, d.methods()) }

// serve notes a call, checks that no other call changes its volume, and does it.
func (d *Driver) serve(ctx context.Context, c Call) (grpc.Empty, error) {
	d.mu.Lock()
	d.calls = append(d.calls, c)
	fault := d.fault
	busy := d.busy[c.Volume]
	d.busy[c.Volume] = true
	d.mu.Unlock()
	if busy { // the agent has given up on a call that still runs
		return grpc.Empty{}, grpc.Errorf(grpc.Aborted, "an operation is pending")
	}
	var err error
	if fault != nil {
		err = fault(ctx, c)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.busy, c.Volume)
	if err == nil {
		if err = d.do(c); err != nil {
			d.t.Errorf("%s of %s: %v", c.Method, c.Volume, err)
		}
	} else if err == ErrPretend {
		err = nil
	}
	return grpc.Empty{}, err
}

func (d *Driver) do(c Call) error {
	switch c.Method {
	case "Stage":
		return bind(filepath.Join(d.Data, c.Volume), c.Staging)
	case "Publish":
		if c.Staging != "" && !mounts.At(c.Staging) {
			return errors.New("the volume is not staged")
		}
		d.published[c.Target] = c.Volume
		source := filepath.Join(d.Data, c.Volume)
		if c.Capability.Block != nil {
			return errors.Join(os.WriteFile(c.Target+".new", nil, 0o600), os.Rename(c.Target+".new", c.Target), bind(c.Context["device"], c.Target))
		}
		return errors.Join(os.MkdirAll(source, 0o755), os.MkdirAll(c.Target, 0o750), bind(source, c.Target))
	case "Unpublish":
		delete(d.published, c.Target)
		return unmount(c.Target)
	case "Unstage":
		for target, volume := range d.published {
			if volume == c.Volume && mounts.At(target) {
				return errors.New("the volume is still published")
			}
		}
		return unmount(c.Staging)
	}
	return nil
}

func bind(source, at string) error {
	if mounts.At(at) {
		return nil
	}
	return unix.Mount(source, at, "", unix.MS_BIND, "")
}

func unmount(path string) error {
	if !mounts.At(path) {
		return nil
	}
	// A child process between fork and exec can hold a descriptor of the test, so a plain unmount could find the mount busy.
	return unix.Unmount(path, unix.MNT_DETACH)
}
