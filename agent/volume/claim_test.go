package volume_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/agent/volume"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/testkit"
)

func localAt(path string) *corev1.PersistentVolume {
	return &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "v"}, Spec: corev1.PersistentVolumeSpec{
		PersistentVolumeSource: corev1.PersistentVolumeSource{Local: &corev1.LocalVolumeSource{Path: path}}}}
}

func claimSource(name string) corev1.VolumeSource {
	return corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: name}}
}

func TestAClaimIsMounted(t *testing.T) {
	f := newFixture(t, claimSource("c"))
	if _, err := f.try(); err == nil {
		t.Fatal("a claim without a volume was mounted")
	}
	data := t.TempDir()
	testkit.Must(t, os.WriteFile(filepath.Join(data, "kept"), []byte("before"), 0o600))
	f.volumes = map[string]*corev1.PersistentVolume{"c": localAt(data)}
	made, err := f.try()
	testkit.Must(t, err)
	if text, err := os.ReadFile(filepath.Join(made.Places["v0"], "kept")); err != nil || string(text) != "before" {
		t.Errorf("read %q, %v", text, err)
	}
	// What is mounted stays, for the next agent too, when nobody answers.
	asked := f.asked
	f.restart()
	f.fail = errors.New("away")
	if made, err := f.try(); err != nil || made.Empty || f.asked != asked {
		t.Errorf("made %+v, %v; asked %d times", made, err, f.asked-asked)
	}
}

// A mount is seen by the machine's other mount namespaces as soon as it is there. What is done to the volume there or here,
// such as to take it away, must never be done to its source.
func TestAVolumeIsNeverAPeerOfItsSource(t *testing.T) {
	testkit.RequireRoot(t)
	shared := func() string {
		dir := t.TempDir()
		testkit.Must(t, unix.Mount("tmpfs", dir, "tmpfs", 0, "size=64k"))
		t.Cleanup(func() { testkit.Must(t, unix.Unmount(dir, unix.MNT_DETACH)) })
		testkit.Must(t, unix.Mount("", dir, "", unix.MS_SHARED, ""))
		return dir
	}
	f := newFixture(t, claimSource("c"))
	data := shared()
	elsewhere := t.TempDir()
	f.node.Paths.Kubelet = shared()
	f.restart()
	testkit.Must(t, unix.Mount(f.node.Paths.Kubelet, elsewhere, "", unix.MS_BIND, ""))
	t.Cleanup(func() { testkit.Must(t, unix.Unmount(elsewhere, unix.MNT_DETACH)) })
	f.volumes = map[string]*corev1.PersistentVolume{"c": localAt(data)}
	made := f.make()
	for _, place := range []string{made.Places["v0"], filepath.Join(elsewhere, "pods/uid/volumes/kubernetes.io~local-volume/v")} {
		mounts, err := mountinfo.GetMounts(mountinfo.SingleEntryFilter(place))
		testkit.Must(t, err)
		if len(mounts) != 1 {
			t.Fatalf("%d mounts at %s", len(mounts), place)
		}
		if how := mounts[0].Optional; !strings.Contains(how, "shared:") || !strings.Contains(how, "master:") {
			t.Errorf("%s: its propagation is %q", place, how)
		}
	}
	f.remove()
}

func TestWhatOfAClaimCannotBeMounted(t *testing.T) {
	block := corev1.PersistentVolumeBlock
	device := localAt(t.TempDir())
	device.Spec.VolumeMode = &block
	for want, pv := range map[string]*corev1.PersistentVolume{
		"no such file":           localAt("/does/not/exist"),
		"volumeMode":             device,
		"is neither a directory": localAt("/dev/null"),
		"it is of a typ":         {Spec: corev1.PersistentVolumeSpec{}},
	} {
		f := newFixture(t, claimSource("c"))
		f.volumes = map[string]*corev1.PersistentVolume{"c": pv}
		made, err := f.try()
		if err == nil || !strings.Contains(err.Error(), want) || !made.Empty {
			t.Errorf("%s: %v, %+v", want, err, made)
		}
	}
}

func TestTheGroupGetsTheVolume(t *testing.T) {
	f := newFixture(t, claimSource("c"))
	data := t.TempDir()
	outside := t.TempDir()
	testkit.Must(t, os.Mkdir(filepath.Join(data, "sub"), 0o700))
	testkit.Must(t, os.WriteFile(filepath.Join(data, "sub", "file"), nil, 0o600))
	testkit.Must(t, os.Symlink(outside, filepath.Join(data, "link")))
	group := int64(4321)
	policy := corev1.FSGroupChangeOnRootMismatch
	f.pod.Spec.SecurityContext = &corev1.PodSecurityContext{FSGroup: &group, FSGroupChangePolicy: &policy}
	f.volumes = map[string]*corev1.PersistentVolume{"c": localAt(data)}
	_, err := f.try()
	testkit.Must(t, err)
	owned := func(path string) (gid uint32, mode os.FileMode) {
		info, err := os.Lstat(path)
		testkit.Must(t, err)
		return info.Sys().(*syscall.Stat_t).Gid, info.Mode()
	}
	for path, want := range map[string]os.FileMode{"": 0o770 | os.ModeSetgid, "sub": 0o770 | os.ModeSetgid, "sub/file": 0o660} {
		if gid, mode := owned(filepath.Join(data, path)); gid != 4321 || mode&want != want {
			t.Errorf("%q is of group %d with mode %v", path, gid, mode)
		}
	}
	if gid, mode := owned(outside); gid == 4321 || mode&os.ModeSetgid != 0 {
		t.Error("a link was followed")
	}
	// The root is right, so nothing below it is looked at.
	testkit.Must(t, os.Chown(filepath.Join(data, "sub", "file"), -1, 0))
	testkit.Must(t, unix.Unmount(filepath.Join(f.dir, "v0"), unix.MNT_DETACH))
	_, err = f.try()
	testkit.Must(t, err)
	if gid, _ := owned(filepath.Join(data, "sub", "file")); gid != 0 {
		t.Error("all of the volume was changed again")
	}
}

// Another pod of the node may have the volume already, and remove its files meanwhile.
func TestTheGroupGetsAVolumeThatChanges(t *testing.T) {
	f := newFixture(t, claimSource("c"))
	data := t.TempDir()
	name := func(i int) string { return filepath.Join(data, fmt.Sprintf("file-%04d", i)) }
	const files = 2000
	for i := range files {
		testkit.Must(t, os.WriteFile(name(i), nil, 0o600))
	}
	group := int64(4321)
	f.pod.Spec.SecurityContext = &corev1.PodSecurityContext{FSGroup: &group}
	f.volumes = map[string]*corev1.PersistentVolume{"c": localAt(data)}
	hasGroup := func(i int) bool {
		info, err := os.Lstat(name(i))
		return err == nil && info.Sys().(*syscall.Stat_t).Gid == 4321
	}
	removed := make(chan error)
	go func() {
		for !hasGroup(0) { // the agent has begun, and knows the names
			runtime.Gosched()
		}
		removed <- os.Remove(name(files - 2))
	}()
	_, err := f.try()
	testkit.Must(t, errors.Join(err, <-removed))
	if !hasGroup(files - 1) {
		t.Error("the files behind one that went are not the group's")
	}
}

// part binds a subPath for the test.
func part(t *testing.T, root, sub string) (string, error) {
	testkit.RequireRoot(t)
	at := filepath.Join(t.TempDir(), "parts", "0")
	t.Cleanup(func() { _ = unix.Unmount(at, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW) })
	return at, volume.SubPath(t.Context(), root, sub, at)
}

func TestSubPath(t *testing.T) {
	root := t.TempDir()
	testkit.Must(t, os.Chmod(root, 0o777|os.ModeSetgid))
	testkit.Must(t, os.MkdirAll(filepath.Join(root, "a", "b"), 0o755))
	testkit.Must(t, os.WriteFile(filepath.Join(root, "a", "file"), []byte("text"), 0o644))
	testkit.Must(t, os.Symlink("a/b", filepath.Join(root, "inside")))
	for _, sub := range []string{"a", "a/b", "a/./b/", "inside", "new/folder", "a/new", "inside/new"} {
		at, err := part(t, root, sub)
		testkit.Must(t, err)
		if yes, err := mountinfo.Mounted(at); err != nil || !yes {
			t.Errorf("%s is not mounted: %v", sub, err)
		}
		testkit.Must(t, os.WriteFile(filepath.Join(at, "made"), nil, 0o644))
		if _, err := os.Stat(filepath.Join(root, sub, "made")); err != nil {
			t.Errorf("%s shows something else: %v", sub, err)
		}
	}
	for _, made := range []string{"new", "new/folder"} {
		if info, err := os.Stat(filepath.Join(root, made)); err != nil || info.Mode()&(0o777|os.ModeSetgid) != 0o777|os.ModeSetgid {
			t.Errorf("%s: %v %v", made, info.Mode(), err)
		}
	}
	at, err := part(t, root, "a/file")
	testkit.Must(t, err)
	if text, err := os.ReadFile(at); err != nil || string(text) != "text" {
		t.Errorf("the file is %q, %v", text, err)
	}
	// Again, as for the next attempt of a container: one mount takes the place of the other.
	testkit.Must(t, volume.SubPath(t.Context(), root, "a", at))
	testkit.Must(t, unix.Unmount(at, unix.MNT_DETACH))
	if yes, err := mountinfo.Mounted(at); err != nil || yes {
		t.Errorf("mounts pile up: %v", err)
	}
}

func TestNothingEscapesFromASubPath(t *testing.T) {
	root := t.TempDir()
	outside := t.TempDir()
	testkit.Must(t, os.Mkdir(filepath.Join(root, "dir"), 0o755))
	for name, to := range map[string]string{"abs": outside, "up": "../../" + filepath.Base(filepath.Dir(outside)), "proc": "/proc/self/root", "cwd": "/proc/self/cwd",
		"chain": "abs", "dir/up": "../../x", "dangling": outside + "/none", "loop": "loop", "etc": "/etc"} {
		testkit.Must(t, os.Symlink(to, filepath.Join(root, name)))
	}
	for _, sub := range []string{"abs", "abs/x", "up", "up/x", "proc", "proc/etc", "cwd", "chain", "chain/new", "dir/up", "dir/up/new", "dangling",
		"dangling/x", "loop", "etc/passwd", "/etc", "..", "../x", "dir/../../x", "dir/.."} {
		at, err := part(t, root, sub)
		if err == nil {
			t.Errorf("%q was mounted", sub)
		}
		if yes, _ := mountinfo.Mounted(at); yes {
			t.Errorf("%q is mounted", sub)
		}
	}
	if left, err := os.ReadDir(outside); err != nil || len(left) > 0 {
		t.Errorf("made outside: %v, %v", left, err)
	}
}

// A process of the pod swaps a folder for a link to the outside, as fast as it can, while its subPath is prepared.
func TestNothingEscapesFromASubPathThatIsSwapped(t *testing.T) {
	testkit.RequireRoot(t)
	root := t.TempDir()
	outside := t.TempDir()
	testkit.Must(t, os.WriteFile(filepath.Join(outside, "secret"), nil, 0o600))
	testkit.Must(t, os.Mkdir(filepath.Join(root, "dir"), 0o755))
	testkit.Must(t, os.Symlink(outside, filepath.Join(root, "link")))
	stop := make(chan struct{})
	var attacker sync.WaitGroup
	attacker.Go(func() {
		for {
			select {
			case <-stop:
				return
			default:
				_ = unix.Renameat2(unix.AT_FDCWD, filepath.Join(root, "dir"), unix.AT_FDCWD, filepath.Join(root, "link"), unix.RENAME_EXCHANGE)
				_ = os.RemoveAll(filepath.Join(root, "dir", "sub"))
			}
		}
	})
	for range 300 {
		at := filepath.Join(t.TempDir(), "0")
		for _, sub := range []string{"dir", "dir/sub"} {
			if err := volume.SubPath(t.Context(), root, sub, at); err == nil {
				if _, err := os.Stat(filepath.Join(at, "secret")); err == nil {
					t.Error("the outside is mounted")
				}
				testkit.Must(t, unix.Unmount(at, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW))
			}
		}
	}
	close(stop)
	attacker.Wait()
	if left, err := os.ReadDir(outside); err != nil || len(left) != 1 {
		t.Errorf("outside is %v, %v", left, err)
	}
}

func TestFolders(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "volumes")
	var stored *corev1.PersistentVolume
	var down error
	f := volume.LocalDirs{Dir: dir, Node: "n", Update: func(_ context.Context, pv *corev1.PersistentVolume) error {
		if down == nil {
			stored = pv
		}
		return down
	}}
	pv := localAt(filepath.Join(dir, "v"))
	pv.Annotations = map[string]string{localvolume.ProvisionedBy: localvolume.Provisioner, localvolume.NodeAnnotation: "n"}
	pv.Spec.PersistentVolumeReclaimPolicy = corev1.PersistentVolumeReclaimDelete
	pv.Finalizers = []string{"kubernetes.io/pv-protection", localvolume.Finalizer}
	down = errors.New("away") // the agent dies before it can tell
	if err := f.Make(t.Context(), pv); !errors.Is(err, down) {
		t.Fatal(err)
	}
	down = nil
	testkit.Must(t, f.Make(t.Context(), pv))
	testkit.Must(t, os.WriteFile(filepath.Join(dir, "v", "data"), nil, 0o600))
	pv = stored
	testkit.Must(t, f.Make(t.Context(), pv))

	testkit.Must(t, f.Remove("v"))
	testkit.Must(t, f.Make(t.Context(), pv))
	if entries, err := os.ReadDir(dir); err != nil || len(entries) > 0 {
		t.Errorf("after the removal, the volumes are %v, %v; want none", entries, err)
	}
}

func TestMemoryIsBoundedByWhatThePodMayHave(t *testing.T) {
	quantity := resource.MustParse
	for name, test := range map[string]struct {
		limit string // of the volume
		pod   string // of its container
		want  uint64 // bytes
	}{
		"the volume's": {"1Mi", "8Mi", 1 << 20},
		"the pod's":    {"16Mi", "8Mi", 8 << 20},
		"only the pod": {"", "4Mi", 4 << 20},
	} {
		source := &corev1.EmptyDirVolumeSource{Medium: corev1.StorageMediumMemory}
		if test.limit != "" {
			size := quantity(test.limit)
			source.SizeLimit = &size
		}
		f := newFixture(t, corev1.VolumeSource{EmptyDir: source})
		f.pod.Spec.Containers[0].Resources.Limits = corev1.ResourceList{corev1.ResourceMemory: quantity(test.pod)}
		made, err := f.try()
		testkit.Must(t, err)
		var stat unix.Statfs_t
		testkit.Must(t, unix.Statfs(made.Places["v0"], &stat))
		if got := stat.Blocks * uint64(stat.Bsize); got != test.want {
			t.Errorf("%s: %d bytes, want %d", name, got, test.want)
		}
	}
}
