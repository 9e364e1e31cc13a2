package pods_test

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/volume/diskimage"
	"github.com/holt-project/holt/agent/volume/sized"
	"github.com/holt-project/holt/agent/volume/sized/sizedtest"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/linux/loop"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/nstest"
)

// newSizedNode makes a node whose claim "data" is a disk image. Its clean-up checks that the pods have released the volume.
func newSizedNode(t *testing.T, spec copies.Spec, mirror sized.Mirror) (*node, *sizedtest.Node) {
	images := sizedtest.New(t, t.TempDir())
	n := newNode(t)
	images.Config.Mirror = mirror
	images.Config.Kill = func(pod types.UID) error { return n.Kill(pod) }
	spec.Request = 16 << 20
	images.Create("data", spec)
	pv := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "data"}}
	pv.Spec.CSI = &corev1.CSIPersistentVolumeSource{Driver: copies.Driver, VolumeHandle: "data"}
	if spec.FSType == "" {
		pv.Spec.VolumeMode = new(corev1.PersistentVolumeBlock)
	}
	n.api.give("data", pv)
	n.restartWithImages(images, true)
	t.Cleanup(func() {
		n.api.removeAll()
		n.await("the volume to be closed", func() bool { return len(images.Pods()) == 0 && !images.Used("data") })
	})
	return n, images
}

func (n *node) restartWithImages(images *sizedtest.Node, server bool) {
	n.stop()
	images.Start(server)
	n.images = images.Manager
	n.start()
}

// withFolder mounts the claim "data" at /data of the first container.
func withFolder(pod *corev1.Pod) *corev1.Pod {
	c := &withClaim(pod).Spec.Containers[0]
	c.VolumeMounts = c.VolumeMounts[:1]
	return pod
}

func TestPodsShareADiskImage(t *testing.T) {
	t.Parallel()
	n, images := newSizedNode(t, copies.Spec{FSType: "ext4"}, nil)
	db := withFolder(newPod("db", container("main", "journal", "/data/journal", "db")))
	db.Spec.Containers[0].VolumeMounts[0].SubPath = "db"
	db.Spec.SecurityContext = &corev1.PodSecurityContext{RunAsUser: new(int64(70)), FSGroup: new(int64(71))}
	db.Spec.RestartPolicy = corev1.RestartPolicyAlways
	n.api.create(db)
	journal := func(want string) func() bool {
		return func() bool {
			text, _ := os.ReadFile(filepath.Join(images.Config.MountDir, "data/data/db/journal"))
			return string(text) == want
		}
	}
	n.await("the pod to write", journal("db begins\n"))

	reader := withFolder(newPod("reader", container("main", "write", "/data/db/journal", "x")))
	reader.Spec.Volumes[0].PersistentVolumeClaim.ReadOnly = true
	n.api.create(reader)
	n.waitPhase("reader", corev1.PodFailed)
	if text := n.log("reader", "main"); !strings.Contains(text, "read-only file system") {
		t.Errorf("the reader said %q", text)
	}

	// The next agent restarts the container, and ends the pod, without the volume's record.
	n.restartWithImages(images, false)
	importImage(t, n.store, insideImage(t, "holt.local/inside:2"))
	n.api.change("db", func(p *corev1.Pod) {
		p.Spec.Containers[0].Image = "holt.local/inside:2"
		p.Generation++
	})
	n.await("the restart", journal("db begins\ndb ends\ndb begins\n"))
}

func TestADiskImageAsABlockVolume(t *testing.T) {
	t.Parallel()
	n, images := newSizedNode(t, copies.Spec{}, nil)
	for _, c := range []struct {
		name string
		want corev1.PodPhase
	}{{"writer", corev1.PodSucceeded}, {"reader", corev1.PodFailed}} {
		pod := withClaim(newPod(c.name, container("main", "write", "/dev/disk", c.name)))
		pod.Spec.Volumes[0].PersistentVolumeClaim.ReadOnly = c.name == "reader"
		main := &pod.Spec.Containers[0]
		main.VolumeMounts = nil
		main.VolumeDevices = []corev1.VolumeDevice{{Name: "v", DevicePath: "/dev/disk"}}
		n.api.create(pod)
		n.waitPhase(c.name, c.want)
	}
	if text, err := os.ReadFile(images.ImagePath("data")); err != nil || !strings.HasPrefix(string(text), "writer\x00") {
		t.Errorf("the disk image begins with %.8q (%v)", text, err)
	}
}

// freezingMirror has its device on a file system of its own. While that is frozen, each write to the device waits in the kernel.
type freezingMirror struct{ dir string }

func newFreezingMirror(t *testing.T) freezingMirror {
	testkit.RequireRoot(t)
	disk := filepath.Join(t.TempDir(), "disk")
	m := freezingMirror{filepath.Join(t.TempDir(), "mount")}
	testkit.Must(t, diskimage.Create(disk, 32<<20, func(f *os.File) error { return diskimage.Format(f.Name(), diskimage.Ext4) }))
	device, err := loop.Attach(disk)
	testkit.Must(t, err)
	t.Cleanup(func() {
		testkit.Await(t, "the disk is free", func() bool { return errors.Join(diskimage.Unmount(m.dir), loop.Detach(disk)) == nil })
	})
	testkit.Must(t, diskimage.Mount(device, m.dir, diskimage.Ext4, nil))
	testkit.Must(t, diskimage.Create(m.dir+"/image", 16<<20, func(*os.File) error { return nil }))
	return m
}

func (m freezingMirror) Keep(*copies.VolumeCopies)           {}
func (m freezingMirror) Drop(context.Context, string) error  { return nil }
func (m freezingMirror) Close(context.Context, string) error { return loop.Detach(m.dir + "/image") }

func (m freezingMirror) Open(context.Context, string) (string, error) {
	return loop.Attach(m.dir + "/image")
}

func TestAFrozenDeviceHoldsOnlyItsPods(t *testing.T) {
	// Another test's container copies all mounts while it starts. If it dropped its copy last, it would hang instead of our unmount.
	if _, inside := nstest.OwnMounts(t); !inside {
		return
	}
	mirror := newFreezingMirror(t)
	n, images := newSizedNode(t, copies.Spec{FSType: "ext4", Mirror: &copies.Mirror{Primary: sizedtest.Name}}, mirror)
	t.Cleanup(func() { _ = diskimage.Thaw(mirror.dir) })
	freeze := func() { testkit.Must(t, exec.Command("fsfreeze", "--freeze", mirror.dir).Run()) }
	start := func(name string) {
		pod := withFolder(newPod(name, container("main", "stubborn")))
		pod.Spec.RestartPolicy = corev1.RestartPolicyAlways
		n.api.create(pod)
		n.waitHandler(name)
	}

	start("old")
	freeze()
	testkit.Must(t, images.Abort("data"))
	if s := n.waitPhase("old", corev1.PodFailed).Status; s.Reason != "VolumeLost" || s.ContainerStatuses[0].RestartCount > 0 {
		t.Errorf("the aborted pod has the status %+v", s)
	}
	n.wantCause("old", "VolumeLost", "VolumeLost", "the volume data has failed over")
	n.runsOtherPods() // the unmount hangs meanwhile
	if !images.Used("data") {
		t.Fatal("the volume was unmounted, so its device is not frozen")
	}
	testkit.Must(t, diskimage.Thaw(mirror.dir))
	start("new")
}
