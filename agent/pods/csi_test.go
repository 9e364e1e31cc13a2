package pods_test

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/grpc"
	"github.com/holt-project/holt/agent/nodepaths"
	"github.com/holt-project/holt/agent/plugins"
	"github.com/holt-project/holt/agent/volume/csi"
	"github.com/holt-project/holt/agent/volume/csi/csitest"
	"github.com/holt-project/holt/internal/linux/mounts/mountstest"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/failpoint"
)

// storage is a node's CSI driver with one attached volume.
type storage struct {
	plugin plugins.Plugin
	volume *corev1.PersistentVolume
	api    *csitest.API
}

func newStorage(plugin plugins.Plugin, volume *corev1.PersistentVolume) *storage {
	if volume == nil {
		return nil
	}
	s := &storage{plugin, volume, csitest.NewAPI()}
	s.api.Attach(volume)
	return s
}

// open starts the CSI side of an agent.
func (s *storage) open(paths nodepaths.Paths, log *slog.Logger) (_ *csi.Node, stop func()) {
	if s == nil {
		return nil, func() {}
	}
	drivers := s.api.Open(paths, log)
	ctx, cancel := context.WithCancel(context.Background())
	var group sync.WaitGroup
	group.Go(func() { drivers.Run(ctx) })
	if err := drivers.Register(ctx, s.plugin); err != nil {
		log.Error("the driver is not registered", "error", err)
	}
	return drivers, func() {
		cancel()
		group.Wait()
	}
}

func holders(drivers *csi.Node) []types.UID {
	if drivers == nil {
		return nil
	}
	return drivers.Holders()
}

// newCSINode makes a node whose claim "data" is a volume of the driver.
func newCSINode(t *testing.T) (*node, *csitest.Driver) {
	driver := csitest.NewDriver(t)
	n := newNode(t)
	n.stop()
	n.storage = newStorage(driver.Plugin, driver.Volume("data"))
	n.api.give("data", n.storage.volume)
	n.start()
	t.Cleanup(func() {
		driver.SetFault(nil)
		n.api.removeAll()
		n.await("the volume to be unstaged", func() bool {
			left, _ := mountinfo.GetMounts(mountinfo.PrefixFilter(n.cfg.Paths.Kubelet))
			records, _ := filepath.Glob(n.cfg.Paths.Plugins() + "/kubernetes.io/csi/*/*/vol_data.json")
			return len(n.Running()) == 0 && len(left)+len(records) == 0
		})
		if !driver.Intact("data") {
			t.Error("the volume's data is lost")
		}
	})
	return n, driver
}

// withClaim mounts the claim "data" at /data of the first container, and its file "data" at /file.
func withClaim(pod *corev1.Pod) *corev1.Pod {
	pod.Spec.Volumes = []corev1.Volume{{Name: "v", VolumeSource: corev1.VolumeSource{
		PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data"}}}}
	pod.Spec.Containers[0].VolumeMounts = []corev1.VolumeMount{{Name: "v", MountPath: "/data"}, {Name: "v", MountPath: "/file", SubPath: "data"}}
	return pod
}

func (n *node) awaitEvent(text string) {
	n.Helper()
	n.await("an Event with "+text, func() bool { return strings.Contains(strings.Join(n.api.eventList(), "\n"), text) })
}

// runsOtherPods checks that a pod without volumes starts and ends, and that the agent can be restarted.
func (n *node) runsOtherPods() {
	n.Helper()
	n.stop()
	n.start()
	n.api.create(newPod("other", container("main", "exit", "0")))
	n.waitPhase("other", corev1.PodSucceeded)
	n.api.delete("other", 1)
	n.waitGone("other")
}

func TestADriverThatHangsHoldsOnlyItsPod(t *testing.T) {
	t.Parallel()
	n, driver := newCSINode(t)
	driver.SetFault(func(ctx context.Context, _ csitest.Call) error {
		select {
		case <-ctx.Done():
		case <-t.Context().Done():
		}
		return grpc.Errorf(grpc.Aborted, "late")
	})
	pod := withClaim(newPod("waits", container("main", "sleep")))
	n.api.create(pod)
	n.waitPod("waits", "told as waiting", func(p *corev1.Pod) bool { return len(p.Status.ContainerStatuses) > 0 && len(driver.Calls()) > 0 })
	n.runsOtherPods()
	n.api.delete("waits", 1)
	n.waitGone("waits")
}

func TestADriverThatIsGoneAtTheUnmount(t *testing.T) {
	t.Parallel()
	n, driver := newCSINode(t)
	pod := withClaim(newPod("db", container("main", "journal", "/data/journal", "db")))
	pod.Spec.RestartPolicy = corev1.RestartPolicyAlways
	n.api.create(pod)
	journal := func(want string) func() bool {
		return func() bool {
			text, _ := os.ReadFile(driver.Data + "/data/journal")
			return string(text) == want
		}
	}
	n.await("the pod to write", journal("db begins\n"))

	// The next agent restarts the container without the driver and without a server.
	driver.Stop()
	n.stop()
	n.api.give("data", nil)
	n.storage.api.SetDown(true)
	n.start()
	n.api.change("db", func(p *corev1.Pod) {
		p.Spec.Containers[0].Image = "holt.local/inside:2"
		p.Generation++
	})
	importImage(t, n.store, insideImage(t, "holt.local/inside:2"))
	n.await("the restart", journal("db begins\ndb ends\ndb begins\n"))

	n.api.delete("db", 5)
	n.waitPhase("db", corev1.PodSucceeded)
	n.awaitEvent("not found in the list of registered CSI drivers")
	n.awaitEvent("holt.dev/problem=CSIDriverNotRegistered")
	driver.Start()
	n.runsOtherPods()
	n.waitGone("db")
}

// The driver has published a volume for a pod that has no directories any more. The cleanup of newCSINode has the check.
func TestTheVolumeOfAPodWithoutFoldersIsUnpublished(t *testing.T) {
	t.Parallel()
	n, _ := newCSINode(t)
	n.stop()
	drivers, stop := n.storage.open(n.cfg.Paths, slog.New(slog.DiscardHandler))
	_, err := drivers.Publish(t.Context(), &csi.Volume{Pod: newPod("lost"), Persistent: n.storage.volume})
	stop()
	testkit.Must(t, err)
	n.start()
}

func TestAFileSystemThatHangsHoldsOnlyItsPod(t *testing.T) {
	t.Parallel()
	n, driver := newCSINode(t)
	hung := t.TempDir()
	mountstest.Hang(t, hung)
	driver.SetFault(func(_ context.Context, c csitest.Call) error {
		if c.Method != "Publish" {
			return nil
		}
		if os.Mkdir(c.Target, 0o700) == nil {
			testkit.Must(t, unix.Mount(hung, c.Target, "", unix.MS_BIND, ""))
		}
		return csitest.ErrPretend
	})
	n.storage.volume.Spec.CSI.FSType = "ext4"
	subPath := withClaim(newPod("subpath", container("main", "sleep")))
	group := withClaim(newPod("group", container("main", "sleep")))
	group.Spec.SecurityContext = &corev1.PodSecurityContext{FSGroup: new(int64(70))}
	hostPath := withClaim(newPod("hostpath", container("main", "sleep")))
	hostPath.Spec.Volumes[0].VolumeSource = corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: hung + "/below"}}
	whole := withClaim(newPod("whole", container("main", "sleep")))
	whole.Spec.Containers[0].VolumeMounts = whole.Spec.Containers[0].VolumeMounts[:1]
	for _, pod := range []*corev1.Pod{subPath, group, hostPath, whole} {
		n.api.create(pod)
	}
	n.await("the volumes", func() bool { return len(driver.Calls()) >= 6 })
	n.runsOtherPods()
	for _, name := range []string{"subpath", "group", "hostpath"} {
		n.api.delete(name, 1)
		n.waitGone(name)
	}
	n.stop()
	// the last pod hangs in its shim
	n.cfg.Timing.Call = 200 * time.Millisecond
	n.cfg.Timing.KillWait = time.Second
	n.start()
	n.api.delete("whole", 1)
	n.waitGone("whole")
}

func TestAReadOnlyMountOfADriverStaysReadOnly(t *testing.T) {
	t.Parallel()
	n, driver := newCSINode(t)
	n.storage.volume.Spec.CSI.ReadOnly = true
	driver.SetFault(func(_ context.Context, c csitest.Call) error {
		if !c.ReadOnly {
			return nil
		}
		testkit.Must(t, os.Mkdir(c.Target, 0o700))
		testkit.Must(t, unix.Mount(c.Staging, c.Target, "", unix.MS_BIND, ""))
		testkit.Must(t, unix.Mount("", c.Target, "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_RDONLY, ""))
		return csitest.ErrPretend
	})
	n.api.create(withClaim(newPod("writer", container("main", "write", "/data/new", "x"))))
	n.waitPhase("writer", corev1.PodFailed)
	if text := n.log("writer", "main"); !strings.Contains(text, "read-only file system") {
		t.Errorf("the container said %q", text)
	}
}

func TestABlockVolume(t *testing.T) {
	t.Parallel()
	device := mountstest.Device(t, "raw")
	n, _ := newCSINode(t)
	pv := n.storage.volume
	pv.Spec.VolumeMode = new(corev1.PersistentVolumeBlock)
	pv.Spec.CSI.VolumeAttributes = map[string]string{"device": device}
	n.api.create(withClaim(newPod("folder", container("main", "sleep"))))
	n.awaitEvent("has volumeMode Block, but is specified in volumeMounts")
	for name, readOnly := range map[string]bool{"writer": false, "reader": true} {
		pod := withClaim(newPod(name, container("main", "write", "/dev/disk", name)))
		pod.Spec.Volumes[0].PersistentVolumeClaim.ReadOnly = readOnly
		c := &pod.Spec.Containers[0]
		c.VolumeMounts = nil
		c.VolumeDevices = []corev1.VolumeDevice{{Name: "v", DevicePath: "/dev/disk"}}
		n.api.create(pod)
	}
	n.waitPhase("writer", corev1.PodSucceeded)
	n.waitPhase("reader", corev1.PodFailed)
	if text, err := os.ReadFile(device); err != nil || !strings.HasPrefix(string(text), "writer\x00") {
		t.Errorf("the device begins with %.8q (%v)", text, err)
	}
}

// A pod can make device files in its own folder, and must not get the use of them.
func TestAFolderIsNoBlockDevice(t *testing.T) {
	t.Parallel()
	n, _ := newCSINode(t)
	n.api.create(withClaim(newPod("db", container("main", "sleep"))))
	n.waitReady("db")
	n.api.change("db", func(p *corev1.Pod) {
		p.Generation++
		p.Spec.EphemeralContainers = []corev1.EphemeralContainer{{EphemeralContainerCommon: corev1.EphemeralContainerCommon{
			Name: "debug", Image: testImage, Args: []string{"sleep"}, VolumeDevices: []corev1.VolumeDevice{{Name: "v", DevicePath: "/dev/disk"}}}}}
	})
	n.awaitEvent("its PVC does not have volumeMode Block")
}

func TestAPodFailsAtTheLimitOfAttachments(t *testing.T) {
	t.Parallel()
	n, _ := newCSINode(t)
	n.storage.api.Put(&storagev1.CSIDriver{ObjectMeta: metav1.ObjectMeta{Name: csitest.Name},
		Spec: storagev1.CSIDriverSpec{NodeAllocatableUpdatePeriodSeconds: new(int64(60))}})
	failed := n.storage.api.Attach(n.storage.volume)
	failed.Status = storagev1.VolumeAttachmentStatus{AttachError: &storagev1.VolumeError{ErrorCode: new(int32(grpc.ResourceExhausted))}}
	n.storage.api.Put(failed)
	n.api.create(withClaim(newPod("full", container("main", "sleep"))))
	if s := n.waitPhase("full", corev1.PodFailed).Status; s.Reason != "VolumeAttachmentLimitExceeded" {
		t.Errorf("status %+v", s)
	}
}

// The clean-up of newCSINode checks that no mount is left and that the data stays.
func TestAnAgentThatIsKilledAtAStepOfCSI(t *testing.T) {
	testkit.RequireFailpoints(t)
	ending := []failpoint.Point{failpoint.DiskReleased, failpoint.Released, failpoint.Unpublished, failpoint.Unstaged}
	for _, point := range append(ending, failpoint.StageNoted, failpoint.Staged, failpoint.PublishNoted, failpoint.Published) {
		for _, fate := range []string{"runs", "is gone"} {
			t.Run(string(point)+" and the pod "+fate, func(t *testing.T) {
				n, _ := newCSINode(t)
				pod := withClaim(newPod("db", container("main", "sleep")))
				if slices.Contains(ending, point) {
					n.api.create(pod)
					pod = n.waitReady("db").DeepCopy()
					pod.DeletionTimestamp = new(metav1.NewTime(time.Now()))
					pod.DeletionGracePeriodSeconds = new(int64(5))
				}
				n.stop()
				n.killAgentAt(point, pod)
				n.api.removeAll()
				if fate == "is gone" {
					n.start()
					n.await("the pod to be forgotten", func() bool {
						left, _ := os.ReadDir(n.cfg.DataDir + "/pods")
						return len(left) == 0
					})
					return
				}
				if pod.DeletionTimestamp != nil { // its successor needs the same volume
					pod = withClaim(newPod("db", container("main", "sleep")))
				}
				n.api.create(pod)
				n.start()
				n.waitReady("db")
				if text, err := os.ReadFile(filepath.Join(n.VolumeDir(pod.UID, "v"), "data")); string(text) != "data" {
					t.Errorf("the pod has %q (%v)", text, err)
				}
			})
		}
	}
}
