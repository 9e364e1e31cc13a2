package e2e

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/moby/sys/mountinfo"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/e2e/csidriver"
	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/testkit"
)

const staticVolume = `
apiVersion: v1
kind: PersistentVolume
metadata: {name: data}
spec:
  capacity: {storage: 16Mi}
  accessModes: [ReadWriteOnce]
  csi: {driver: ` + csidriver.Name + `, volumeHandle: data, fsType: ext4}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data, namespace: default}
spec: {storageClassName: "", volumeName: data, accessModes: [ReadWriteOnce], resources: {requests: {storage: 16Mi}}}
`

// TestCSIVolumeMovesThroughFaults moves a volume to another node. On the first node, the driver is gone at the unmount and
// the agent is killed. On the second node, the driver hangs and then answers garbage.
func TestCSIVolumeMovesThroughFaults(t *testing.T) {
	sideBySide(t, medium)
	const (
		from = "agent-1"
		to   = "agent-2"
		text = "written on the first node"
	)
	c, driver := clusterWithVolume(t)
	createPod(t, c, "writer", from, "write", "/data/file", text)
	awaitPod(t, c, "writer")
	mounts := loopMounts(t, c, from)
	if len(mounts) != 2 {
		t.Fatalf("the mounts of the volume are %q, want a staged and a published one", mounts)
	}

	kubectl(t, c, "label", "node", from, csidriver.OffLabel+"=")
	testkit.Must(t, csidriver.AwaitRegistration(within(t, bound), c, from, false))
	testkit.Must(t, c.API.Delete(within(t, bound), harness.PodsKind, "default", "writer", metav1.DeleteOptions{}))
	createPod(t, c, "reader", to, "cat", "/data/file")
	testkit.Must(t, c.Local.KillProcess(within(t, bound), from))
	testkit.Must(t, c.Local.Start(within(t, bound), from))
	createPod(t, c, "beside-the-unmount", from)
	awaitPod(t, c, "beside-the-unmount")
	if now := loopMounts(t, c, from); !slices.Equal(now, mounts) {
		t.Errorf("without the driver, the mounts have changed from %q to %q", mounts, now)
	}
	if nodes := kubectl(t, c, "get", "volumeattachments", "-o=jsonpath={.items[*].spec.nodeName}"); nodes != from {
		t.Errorf("the volume is mounted on %s, and has attachments to %q", from, nodes)
	}

	testkit.Must(t, driver.Inject("NodeStageVolume", csidriver.Hang))
	kubectl(t, c, "label", "node", from, csidriver.OffLabel+"-")
	awaitOutput(t, c, "NodeStageVolume has the fault hang", "logs", "-n", csidriver.Namespace, "-l", "app=csi-node", "-c", "driver")
	if left := loopMounts(t, c, from); len(left) > 0 {
		t.Errorf("the volume has moved, and %s still has %q", from, left)
	}
	createPod(t, c, "beside-the-stage", to)
	awaitPod(t, c, "beside-the-stage")
	testkit.Must(t, driver.Inject("NodeStageVolume", csidriver.Garbage))
	awaitOutput(t, c, "NodeStageVolume", "get", "events", "--field-selector=involvedObject.name=reader,reason=FailedMount")
	testkit.Must(t, driver.Inject("NodeStageVolume", csidriver.Healthy))
	awaitPod(t, c, "reader")
	if out := kubectl(t, c, "logs", "reader", "-c", "first"); strings.TrimSpace(out) != text {
		t.Errorf("the second node reads %q, want %q", out, text)
	}

	kubectl(t, c, "delete", "pod", "reader")
	kubectl(t, c, "delete", "pvc/data", "pv/data") // the attacher's finalizer waits for the detach
	if left := loopMounts(t, c, to); len(left) > 0 {
		t.Errorf("the volume is detached, and %s still has %q", to, left)
	}
	image, err := os.ReadFile(driver.Image("data"))
	testkit.Must(t, err)
	if !bytes.Contains(image, []byte(text)) {
		t.Error("the retained volume has lost its data")
	}
}

// clusterWithVolume starts a cluster with the test driver and the claim data.
func clusterWithVolume(t *testing.T) (*harness.Cluster, csidriver.Driver) {
	with := programs
	options := csidriver.Options{Program: filepath.Join(filepath.Dir(programs.Images), "csi")}
	with.Images = t.TempDir()
	testkit.Must(t, os.CopyFS(with.Images, os.DirFS(programs.Images)))
	testkit.Must(t, options.Pack(with.Images))
	c := ownClusterOf(t, with, harness.Size{Servers: 1, Agents: 2})
	driver, err := options.Install(within(t, bound), c)
	testkit.Must(t, err)
	testkit.Must(t, driver.CreateVolume("data", 16<<20))
	file := filepath.Join(t.TempDir(), "volume.yaml")
	testkit.Must(t, os.WriteFile(file, []byte(staticVolume), 0o600))
	kubectl(t, c, "apply", "-f", file)
	return c, driver
}

// createPod creates a pod that sleeps. If there is a command, an init container runs it with the claim at /data.
func createPod(t *testing.T, c *harness.Cluster, name, node string, command ...string) {
	t.Helper()
	const image = "holt.local/toolbox:1"
	pod := &corev1.Pod{
		TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "Pod"},
		ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name, Labels: map[string]string{"name": name}},
		Spec:       corev1.PodSpec{NodeName: node, Containers: []corev1.Container{{Name: "sleep", Image: image}}},
	}
	if len(command) > 0 {
		pod.Spec.InitContainers = []corev1.Container{
			{Name: "first", Image: image, Args: command, VolumeMounts: []corev1.VolumeMount{{Name: "data", MountPath: "/data"}}},
		}
		pod.Spec.Volumes = []corev1.Volume{
			{Name: "data", VolumeSource: corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data"}}},
		}
	}
	testkit.Must(t, c.API.Create(within(t, bound), harness.PodsKind, pod))
}

func awaitPod(t *testing.T, c *harness.Cluster, name string) {
	t.Helper()
	_, err := c.AwaitPods(within(t, bound), "default", "name="+name, 1, nil)
	testkit.Must(t, err)
}

// awaitOutput runs kubectl until it prints the text.
func awaitOutput(t *testing.T, c *harness.Cluster, text string, args ...string) {
	t.Helper()
	testkit.Must(t, harness.AwaitCommand(within(t, bound), fmt.Sprintf("kubectl %s prints %q", args[0], text), func(ctx context.Context) error {
		out, err := c.Kubectl(ctx, args...)
		if err == nil && !strings.Contains(out, text) {
			return fmt.Errorf("it prints %q", out)
		}
		return err
	}))
}

// loopMounts lists the paths in a host's folder at which a loop device is mounted.
func loopMounts(t *testing.T, c *harness.Cluster, host string) []string {
	t.Helper()
	all, err := mountinfo.GetMounts(mountinfo.PrefixFilter(filepath.Dir(c.Local.DataDir(host))))
	testkit.Must(t, err)
	var paths []string
	for _, m := range all {
		if strings.HasPrefix(m.Source, "/dev/loop") {
			paths = append(paths, m.Mountpoint)
		}
	}
	return paths
}
