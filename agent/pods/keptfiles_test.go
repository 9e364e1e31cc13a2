package pods_test

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/workloads/composepod"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/ociarchive"
)

// importVersion imports an image that has a file /version, and declares the volume /state.
func (n *node) importVersion(t *testing.T, name, version string) {
	spec := insideImage(t, name)
	spec.Layers = append(spec.Layers, ociarchive.Layer{"/version": {Data: []byte(version)}})
	spec.Config.Volumes = map[string]struct{}{"/state": {}}
	importImage(t, n.store, spec)
}

// awaitStarts waits until the command "starts" in the container main has printed a line.
func (n *node) awaitStarts(pod, want string) {
	n.Helper()
	n.await(want, func() bool {
		_, _, err := n.ContainerLog("default", pod, "main", false)
		return err == nil && n.log(pod, "main") == want+"\n"
	})
	n.waitReady(pod)
}

func (n *node) crash(pod *corev1.Pod) {
	n.Helper()
	n.must(unix.Kill(n.shim(pod).Containers[0].PID, unix.SIGKILL))
}

func countingStarts(name, image string) *corev1.Pod {
	pod := newPod(name, container("main", "starts", "/own", "/state/file", "/run/file"))
	pod.Spec.RestartPolicy = corev1.RestartPolicyAlways
	pod.Spec.Containers[0].Image = image
	pod.Spec.Containers[0].VolumeMounts = []corev1.VolumeMount{{Name: "run", MountPath: "/run"}}
	tmpfs := &corev1.EmptyDirVolumeSource{Medium: corev1.StorageMediumMemory}
	pod.Spec.Volumes = []corev1.Volume{{Name: "run", VolumeSource: corev1.VolumeSource{EmptyDir: tmpfs}}}
	return pod
}

func TestAContainerKeepsItsFilesForTheLifeOfItsPod(t *testing.T) {
	t.Parallel()
	for _, hostUsers := range []bool{true, false} {
		t.Run(fmt.Sprint("hostUsers ", hostUsers), func(t *testing.T) {
			t.Parallel()
			const name = "holt.local/kept:1"
			const other = "holt.local/kept:2"
			n := newNode(t)
			n.importVersion(t, name, "a")
			pod := countingStarts("kept", name)
			pod.Annotations = map[string]string{composepod.KeepFilesAnnotation: "true"}
			pod.Spec.HostUsers = &hostUsers
			n.api.create(pod)
			n.awaitStarts("kept", "a 1 1 1")

			n.importVersion(t, name, "b") // the tag moves
			n.crash(pod)
			n.awaitStarts("kept", "a 2 2 1")

			n.cutPower()
			n.start()
			n.awaitStarts("kept", "a 3 3 1")

			<-n.Suspend(t.Context(), pod.UID, "the node is shutting down", time.Minute)
			if left, _ := mountinfo.GetMounts(mountinfo.PrefixFilter(filepath.Join(n.cfg.DataDir, "pods"))); len(left) > 0 {
				t.Errorf("%s is still mounted", left[0].Mountpoint)
			}
			n.stop()
			n.start()
			n.awaitStarts("kept", "a 4 4 1")

			upper := n.Places(pod).Written["main"]
			if _, err := os.Stat(filepath.Join(upper, "own")); err != nil {
				t.Errorf("the files do not count as the pod's: %v", err)
			}
			overlays, err := mountinfo.GetMounts(mountinfo.SingleEntryFilter(filepath.Join(filepath.Dir(upper), "rootfs")))
			if err != nil || len(overlays) != 1 || strings.Contains(overlays[0].VFSOptions, "volatile") {
				t.Errorf("fsync may not work in the container: %+v, %v", overlays, err)
			}

			n.importVersion(t, other, "c")
			n.api.change("kept", func(p *corev1.Pod) { p.Spec.Containers[0].Image = other })
			n.awaitStarts("kept", "c 1 5 1")
		})
	}
}

func TestAnOrdinaryContainerRestartsWithoutItsFiles(t *testing.T) {
	t.Parallel()
	const name = "holt.local/plain:1"
	n := newNode(t)
	n.importVersion(t, name, "a")
	pod := countingStarts("plain", name)
	n.api.create(pod)
	n.awaitStarts("plain", "a 1 1 1")
	n.crash(pod)
	n.awaitStarts("plain", "a 1 1 2")
}

func TestASeededVolumeIsWritableForTheContainersUser(t *testing.T) {
	t.Parallel()
	var packed bytes.Buffer
	compressor := gzip.NewWriter(&packed)
	archive := tar.NewWriter(compressor)
	testkit.Must(t, archive.WriteHeader(&tar.Header{Name: "app.db", Mode: 0o400, Size: 5}))
	_, err := archive.Write([]byte("seed\n"))
	testkit.Must(t, err)
	testkit.Must(t, archive.Close())
	testkit.Must(t, compressor.Close())

	n := newNode(t)
	dir := t.TempDir()
	n.giveDirectory(dir)
	n.setSecret("seed", &corev1.Secret{Data: map[string][]byte{composepod.SeedFile: packed.Bytes()}})
	pod := withFolder(newPod("seeded", container("main", "append", "/data", "row")))
	c := &pod.Spec.Containers[0]
	c.VolumeMounts[0].SubPath = "app.db"
	c.SecurityContext = &corev1.SecurityContext{RunAsUser: new(int64(70))}
	seed := corev1.VolumeSource{Secret: &corev1.SecretVolumeSource{SecretName: "seed"}}
	pod.Spec.Volumes = append(pod.Spec.Volumes, corev1.Volume{Name: "seed", VolumeSource: seed})
	pod.Annotations = map[string]string{composepod.SeedAnnotation: c.VolumeMounts[0].Name + "=seed"}
	n.api.create(pod)
	n.awaitFile(filepath.Join(dir, "app.db"), "seed\nrow\n")
}
