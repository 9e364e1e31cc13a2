package volume_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/linux/mounts"
	"github.com/holt-project/holt/internal/linux/mounts/mountstest"
	"github.com/holt-project/holt/internal/testkit"
)

// fakeNFS puts a mount.nfs on the PATH that mounts a folder, for a kernel without NFS. It notes its arguments in the folder's file
// args. The server "down" refuses, and the server "silent" never answers. make vm-drivers has a real server.
func fakeNFS(t *testing.T) (export string) {
	bin := t.TempDir()
	export = t.TempDir()
	testkit.Must(t, os.WriteFile(filepath.Join(bin, "mount.nfs"), []byte(`#!/bin/sh
echo "$1 $3 $4" >`+export+`/args
case $1 in
down:*) echo 'mount.nfs: Connection refused' >&2; exit 32;;
denied:*) echo 'mount.nfs: access denied by server' >&2; exit 32;;
silent:*) exec sleep 600;;
esac
mount --bind `+export+` "$2"
`), 0o755))
	t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
	return export
}

func text(path string) string {
	data, _ := os.ReadFile(path)
	return strings.TrimSpace(string(data))
}

func TestNFS(t *testing.T) {
	export := fakeNFS(t)
	f := newFixture(t, claimSource("c"))
	pv := localAt("")
	pv.Spec.Local = nil
	pv.Spec.NFS = &corev1.NFSVolumeSource{Server: "down", Path: "/srv", ReadOnly: true}
	pv.Spec.MountOptions = []string{"vers=4.1", "bg"}
	f.volumes = map[string]*corev1.PersistentVolume{"c": pv}
	f.failsWith(problem.NFSMountFailed, "failed to mount down:/srv: mount.nfs: Connection refused")
	pv.Spec.NFS.Server = "denied"
	f.failsWith(problem.NFSAccessDenied, "failed to mount denied:/srv")
	pv.Spec.NFS.Server = "fd00::1"
	place := f.make().Places["v0"]
	if args := text(place + "/args"); place != f.inKubelet("volumes/kubernetes.io~nfs/v") || args != "[fd00::1]:/srv -o retry=0,vers=4.1,bg,fg,ro" {
		t.Errorf("%s is mounted with %q", place, args)
	}
	f.remove()
	if text(export+"/args") == "" {
		t.Error("the export's files are deleted")
	}
}

func TestAPodWhoseNFSServerIsSilentCanEnd(t *testing.T) {
	export := fakeNFS(t)
	f := newFixture(t, corev1.VolumeSource{NFS: &corev1.NFSVolumeSource{Server: "silent", Path: "/"}})
	if made, err := f.set.Make(t.Context(), f.pod, nil); err != nil || !made.Pending {
		t.Fatalf("%+v, %v", made, err)
	}
	testkit.Await(t, "the attempt", func() bool { return text(export+"/args") != "" })
	f.remove()
}

func TestAMountThatHangsIsFoundAgainAndRemoved(t *testing.T) {
	fakeNFS(t)
	f := newFixture(t, corev1.VolumeSource{NFS: &corev1.NFSVolumeSource{Server: "up", Path: "/"}})
	place := f.make().Places["v0"]
	mountstest.Hang(t, place)
	f.restart()
	if made, err := f.set.Make(t.Context(), f.pod, nil); err != nil || made.Places["v0"] != place {
		t.Errorf("%+v, %v", made, err)
	}
	f.remove()
}

func TestALocalDeviceIsFormattedOnce(t *testing.T) {
	device := mountstest.Device(t, "")
	f := newFixture(t, claimSource("c"))
	f.volumes = map[string]*corev1.PersistentVolume{"c": localAt(device)}
	f.pod.Spec.Volumes[0].PersistentVolumeClaim.ReadOnly = true
	f.fails("cannot be formatted because the claim is mounted read-only")
	f.pod.Spec.Volumes[0].PersistentVolumeClaim.ReadOnly = false
	testkit.Must(t, os.WriteFile(f.make().Places["v0"]+"/kept", []byte("x"), 0o600))
	f.remove()
	if text(f.make().Places["v0"]+"/kept") != "x" {
		t.Error("the second pod finds no data")
	}
}

func TestALocalBlockVolume(t *testing.T) {
	device := mountstest.Device(t, "")
	f := newFixture(t, claimSource("c"))
	f.volumes = map[string]*corev1.PersistentVolume{"c": localAt(device)}
	f.pod.Spec.Containers[0] = corev1.Container{VolumeDevices: []corev1.VolumeDevice{{Name: "v0"}}}
	f.fails("has volumeMode Filesystem, but is specified in volumeDevices")
	f.volumes["c"].Spec.VolumeMode = new(corev1.PersistentVolumeBlock)
	place := f.make().Places["v0"]
	if target, _ := os.Readlink(place); place != f.inKubelet("volumeDevices/kubernetes.io~local-volume/v") || target != device {
		t.Errorf("%s leads to %q", place, target)
	}
}

func TestVolumesOfOneClaimShareAMountWithItsOptions(t *testing.T) {
	f := newFixture(t, claimSource("c"), claimSource("c"), claimSource("unused"))
	f.pod.Spec.Containers[0].VolumeMounts = f.pod.Spec.Containers[0].VolumeMounts[1:2]
	f.volumes = map[string]*corev1.PersistentVolume{"c": localAt(t.TempDir())}
	f.volumes["c"].Spec.MountOptions = []string{"noexec,noatime", "discard"}
	places := f.make().Places
	table, err := mountinfo.GetMounts(mountinfo.PrefixFilter(f.node.Paths.Kubelet))
	testkit.Must(t, err)
	if len(table) != 1 || table[0].Mountpoint != places["v1"] || !strings.Contains(table[0].Options, "noexec,noatime") || f.asked != 1 {
		t.Errorf("places %v, mounts %+v, %d requests", places, table, f.asked)
	}
}

func TestAnEmptyDirStaysInTheDataFolderAndShowsInTheKubeletFolder(t *testing.T) {
	f := newFixture(t, corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}})
	testkit.Must(t, os.WriteFile(f.make().Places["v0"]+"/a", []byte("x"), 0o600))
	if info, _ := os.Lstat(f.dir + "/v0"); !info.IsDir() || text(f.inKubelet("volumes/kubernetes.io~empty-dir/v0/a")) != "x" {
		t.Errorf("the entry has the mode %s", info.Mode())
	}
}

// The containers of such a pod have mounted these folders.
func TestAPodOfAnEarlierReleaseKeepsItsFolders(t *testing.T) {
	f := newFixture(t, configMap(corev1.ConfigMapVolumeSource{}, "m"), claimSource("c"))
	data := t.TempDir()
	f.maps["m"] = &corev1.ConfigMap{Data: map[string]string{"a": "new"}}
	for _, dir := range []string{f.dir + "/v0", f.dir + "/v1", data + "/kept"} {
		testkit.Must(t, os.Mkdir(dir, 0o755))
	}
	testkit.Must(t, unix.Mount(data, f.dir+"/v1", "", unix.MS_BIND, ""))
	if places := f.make().Places; places["v0"] != f.dir+"/v0" || places["v1"] != f.dir+"/v1" || text(f.dir+"/v0/a") != "new" {
		t.Errorf("places %v", places)
	}
	testkit.Must(t, unix.Unmount(f.dir+"/v1", 0)) // a reboot
	f.restart()
	f.volumes = map[string]*corev1.PersistentVolume{"c": localAt(data)}
	if place := f.make().Places["v1"]; place != f.inKubelet("volumes/kubernetes.io~local-volume/v") || !mounts.At(place) {
		t.Errorf("after a reboot, the claim is at %s", place)
	}
}

func TestVolumesFollowTheKubeletFolder(t *testing.T) {
	f := newFixture(t, configMap(corev1.ConfigMapVolumeSource{}, "m"))
	f.maps["m"] = &corev1.ConfigMap{Data: map[string]string{"a": "x"}}
	f.make()
	f.node.Paths.Kubelet = t.TempDir()
	f.restart()
	if place := f.make().Places["v0"]; place != f.inKubelet("volumes/kubernetes.io~configmap/v0") || text(f.dir+"/v0/a") != "x" {
		t.Errorf("after a change of --kubelet-dir, the volume is at %s", place)
	}
}

// failsWith is like fails, and also checks the error's reason.
func (f *fixture) failsWith(reason problem.Reason, want string) {
	f.Helper()
	if _, err := f.try(); problem.Of(err) != reason || !strings.Contains(err.Error(), want) {
		f.Errorf("got %v with the reason %q, want %s with %q", err, problem.Of(err), want, reason)
	}
}
