package volume_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/agent/nodepaths"
	"github.com/holt-project/holt/agent/volume"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/testkit"
)

// source is a little API.
type source struct {
	maps    map[string]*corev1.ConfigMap
	secrets map[string]*corev1.Secret
	volumes map[string]*corev1.PersistentVolume // by their claims
	asked   int                                 // for volumes
	issued  int
	fail    error
}

func (s *source) ConfigMap(_ context.Context, _ *corev1.Pod, name string) (*corev1.ConfigMap, error) {
	if m := s.maps[name]; m != nil {
		return m, s.fail
	}
	return nil, apierrors.NewNotFound(corev1.Resource("configmaps"), name)
}

func (s *source) Secret(_ context.Context, _ *corev1.Pod, name string) (*corev1.Secret, error) {
	if m := s.secrets[name]; m != nil {
		return m, s.fail
	}
	return nil, apierrors.NewNotFound(corev1.Resource("secrets"), name)
}

func (s *source) Token(_ context.Context, pod *corev1.Pod, audience string, lifetime time.Duration) (volume.Token, error) {
	if s.fail != nil {
		return volume.Token{}, s.fail
	}
	s.issued++
	return volume.Token{Value: fmt.Sprintf("%s for %q, %d", pod.Name, audience, s.issued), Expires: time.Now().Add(lifetime)}, nil
}

func (s *source) Volume(_ context.Context, pod *corev1.Pod, v *corev1.Volume) (*corev1.PersistentVolume, error) {
	s.asked++
	name, _ := volume.ClaimName(pod, v)
	if pv := s.volumes[name]; pv != nil {
		return pv, s.fail
	}
	return nil, apierrors.NewNotFound(corev1.Resource("persistentvolumeclaims"), name)
}

// fixture is the volumes of one pod.
type fixture struct {
	*testing.T
	*source
	dir    string
	node   volume.Node
	woken  chan struct{}
	set    *volume.Set
	signer signer
	pod    *corev1.Pod
}

func newFixture(t *testing.T, sources ...corev1.VolumeSource) *fixture {
	t.Helper()
	testkit.RequireRoot(t)
	f := &fixture{T: t, dir: t.TempDir(), source: &source{maps: map[string]*corev1.ConfigMap{}, secrets: map[string]*corev1.Secret{}},
		pod: &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "p"}, Spec: corev1.PodSpec{Containers: []corev1.Container{{}}}}}
	f.pod.UID = "uid"
	f.woken = make(chan struct{}, 1)
	f.node = volume.Node{Source: f.source, Cache: &volume.Cache{}, Certificates: &f.signer, Paths: nodepaths.Paths{Kubelet: t.TempDir()},
		Observe: func(string, time.Time, error) {}}
	f.restart()
	t.Cleanup(f.remove)
	for i, s := range sources {
		name := fmt.Sprintf("v%d", i)
		f.pod.Spec.Volumes = append(f.pod.Spec.Volumes, corev1.Volume{Name: name, VolumeSource: s})
		c := &f.pod.Spec.Containers[0]
		c.VolumeMounts = append(c.VolumeMounts, corev1.VolumeMount{Name: name})
	}
	return f
}

// restart forgets what the agent knows.
func (f *fixture) restart() {
	if f.set != nil {
		f.set.Stop()
	}
	f.set = volume.New(f.node, f.pod.UID, f.dir, func() {
		select {
		case f.woken <- struct{}{}:
		default:
		}
	}, slog.New(slog.DiscardHandler))
}

func (f *fixture) inKubelet(path string) string {
	return filepath.Join(f.node.Paths.Pods(), "uid", path)
}

// remove ends the pod, and checks that nothing is left in the kubelet folder.
func (f *fixture) remove() {
	f.Helper()
	testkit.Must(f.T, f.set.Unmount(context.Background(), f.dir))
	testkit.Must(f.T, f.set.Unpublish(context.Background()))
	if left, _ := os.ReadDir(f.node.Paths.Pods()); len(left) > 0 {
		f.Errorf("left in the kubelet folder: %v", left)
	}
}

// try makes the volumes, and waits for the first attempt of each. After a failure, the next call starts anew.
func (f *fixture) try() (volume.Made, error) {
	for {
		made, err := f.set.Make(f.Context(), f.pod, field)
		if made.Pending {
			<-f.woken
			continue
		}
		if err != nil {
			f.set.Stop()
		}
		return made, err
	}
}

func field(item *corev1.DownwardAPIVolumeFile) (string, error) {
	return "value of " + item.FieldRef.FieldPath, nil
}

func (f *fixture) make() volume.Made {
	f.Helper()
	made, err := f.try()
	if err != nil {
		f.Fatal(err)
	}
	return made
}

func (f *fixture) fails(want string) {
	f.Helper()
	if _, err := f.try(); err == nil || !strings.Contains(err.Error(), want) {
		f.Errorf("%v, want %s", err, want)
	}
}

// files are the names and contents that a container sees in the first volume.
func (f *fixture) files() map[string]string {
	f.Helper()
	out := map[string]string{}
	root := filepath.Join(f.dir, "v0")
	var walk func(name string)
	walk = func(name string) {
		path := filepath.Join(root, name)
		info, err := os.Stat(path)
		if err != nil {
			f.Fatal(err)
		}
		if !info.IsDir() {
			content, err := os.ReadFile(path)
			if err != nil {
				f.Fatal(err)
			}
			out[name] = string(content)
			return
		}
		entries, err := os.ReadDir(path)
		if err != nil {
			f.Fatal(err)
		}
		for _, e := range entries {
			if !strings.HasPrefix(e.Name(), "..") {
				walk(filepath.Join(name, e.Name()))
			}
		}
	}
	walk("")
	return out
}

func (f *fixture) want(files map[string]string) {
	f.Helper()
	if diff := cmp.Diff(files, f.files()); diff != "" {
		f.Error(diff)
	}
}

func number(n int32) *int32 { return &n }

func configMap(v corev1.ConfigMapVolumeSource, name string) corev1.VolumeSource {
	v.Name = name
	return corev1.VolumeSource{ConfigMap: &v}
}

func projected(sources ...corev1.VolumeProjection) corev1.VolumeSource {
	return corev1.VolumeSource{Projected: &corev1.ProjectedVolumeSource{Sources: sources, DefaultMode: number(0o644)}}
}

func TestConfigMap(t *testing.T) {
	f := newFixture(t, configMap(corev1.ConfigMapVolumeSource{DefaultMode: number(0o400)}, "m"))
	f.fails("not found")
	if made, _ := f.set.Make(t.Context(), f.pod, field); !made.Empty {
		t.Error("that there is nothing is not told")
	}
	f.maps["m"] = &corev1.ConfigMap{Data: map[string]string{"a": "1", "b": "2"}, BinaryData: map[string][]byte{"c": {0, 1}}}
	made := f.make()
	f.want(map[string]string{"a": "1", "b": "2", "c": "\x00\x01"})
	if made.Places["v0"] != f.inKubelet("volumes/kubernetes.io~configmap/v0") || made.Next.IsZero() {
		t.Errorf("%+v", made)
	}
	info, err := os.Stat(filepath.Join(f.dir, "v0", "a"))
	if err != nil || info.Mode() != 0o400 {
		t.Errorf("%v, %v", info.Mode(), err)
	}
	before, err := os.Readlink(filepath.Join(f.dir, "v0", "..data"))
	if err != nil {
		t.Fatal(err)
	}
	f.make()
	if after, _ := os.Readlink(filepath.Join(f.dir, "v0", "..data")); after != before {
		t.Error("files that are the same were written anew")
	}
	f.maps["m"] = &corev1.ConfigMap{Data: map[string]string{"a": "new", "d": "4"}}
	f.restart()
	f.make()
	f.want(map[string]string{"a": "new", "d": "4"})
	entries, err := os.ReadDir(filepath.Join(f.dir, "v0"))
	if err != nil || len(entries) != 4 { // a, d, ..data and its folder
		t.Errorf("left: %v, %v", entries, err)
	}
}

// A reader of two files in the folder that is shown sees both of before or both of after.
func TestFilesChangeTogether(t *testing.T) {
	f := newFixture(t, configMap(corev1.ConfigMapVolumeSource{}, "m"))
	f.maps["m"] = &corev1.ConfigMap{Data: map[string]string{"a": "1", "b": "1"}}
	f.make()
	old, err := os.Open(filepath.Join(f.dir, "v0", "..data"))
	if err != nil {
		t.Fatal(err)
	}
	defer old.Close()
	var place, now syscall.Stat_t
	if err := syscall.Lstat(filepath.Join(f.dir, "v0", "a"), &place); err != nil {
		t.Fatal(err)
	}
	f.maps["m"] = &corev1.ConfigMap{Data: map[string]string{"a": "2", "b": "2"}}
	f.make()
	f.want(map[string]string{"a": "2", "b": "2"})
	if err := syscall.Lstat(filepath.Join(f.dir, "v0", "a"), &now); err != nil || now.Ino != place.Ino {
		t.Errorf("the name itself was replaced: %v", err)
	}
}

// An agent may die between any two steps of a change; what it leaves must not stay.
func TestWhatAKilledAgentLeaves(t *testing.T) {
	f := newFixture(t, configMap(corev1.ConfigMapVolumeSource{}, "m"))
	f.maps["m"] = &corev1.ConfigMap{Data: map[string]string{"a": "1"}}
	f.make()
	v := filepath.Join(f.dir, "v0")
	if err := errors.Join(os.Mkdir(filepath.Join(v, "..files_half"), 0o700), os.Symlink("..files_half", filepath.Join(v, "..data_next")),
		os.Remove(filepath.Join(v, "a")), os.WriteFile(filepath.Join(v, "plain"), nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	f.restart()
	f.make() // the names come back although nothing has changed
	f.maps["m"].Data = map[string]string{"a": "2", "plain": "3"}
	f.make()
	f.want(map[string]string{"a": "2", "plain": "3"})
	if _, err := os.Lstat(filepath.Join(v, "..files_half")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("half a folder stays: %v", err)
	}
}

// The agent may die when the new files are shown, and before the old ones are gone.
func TestWhatIsNoLongerInASecretGoesAfterACrash(t *testing.T) {
	f := newFixture(t, corev1.VolumeSource{Secret: &corev1.SecretVolumeSource{SecretName: "s"}})
	f.secrets["s"] = &corev1.Secret{Data: map[string][]byte{"a": []byte("1")}}
	f.make()
	v := filepath.Join(f.dir, "v0")
	if err := errors.Join(os.Mkdir(filepath.Join(v, "..files_old"), 0o700), os.WriteFile(filepath.Join(v, "..files_old", "b"), []byte("2"), 0o600),
		os.Symlink("..data/b", filepath.Join(v, "b"))); err != nil {
		t.Fatal(err)
	}
	f.restart()
	f.make()
	for _, name := range []string{"b", "..files_old"} {
		if _, err := os.Lstat(filepath.Join(v, name)); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s stays: %v", name, err)
		}
	}
}

func TestItems(t *testing.T) {
	yes := true
	items := []corev1.KeyToPath{{Key: "a", Path: "deep/er/a", Mode: number(0o755)}, {Key: "b", Path: "b"}}
	f := newFixture(t, configMap(corev1.ConfigMapVolumeSource{Items: items, Optional: &yes}, "m"))
	f.make()
	f.want(map[string]string{})
	f.maps["m"] = &corev1.ConfigMap{Data: map[string]string{"a": "1", "c": "3"}}
	f.make()
	f.want(map[string]string{"deep/er/a": "1"})
	if info, err := os.Stat(filepath.Join(f.dir, "v0", "deep/er/a")); err != nil || info.Mode() != 0o755 {
		t.Errorf("%v, %v", info, err)
	}
	f.pod.Spec.Volumes[0].ConfigMap.Optional = nil
	f.failsWith(problem.VolumeKeyMissing, `there is no key "b"`)
	f.want(map[string]string{"deep/er/a": "1"})
	for _, path := range []string{"../x", "/x", "a/../../x", "..data", "..x/y", ".", ""} {
		f.pod.Spec.Volumes[0].ConfigMap.Items = []corev1.KeyToPath{{Key: "a", Path: path}}
		f.fails("leads outside the volume")
	}
}

func TestProjected(t *testing.T) {
	f := newFixture(t, projected(
		corev1.VolumeProjection{ServiceAccountToken: &corev1.ServiceAccountTokenProjection{Path: "token"}},
		corev1.VolumeProjection{ServiceAccountToken: &corev1.ServiceAccountTokenProjection{Path: "vault/token", Audience: "vault"}},
		corev1.VolumeProjection{ConfigMap: &corev1.ConfigMapProjection{LocalObjectReference: corev1.LocalObjectReference{Name: "m"}}},
		corev1.VolumeProjection{Secret: &corev1.SecretProjection{LocalObjectReference: corev1.LocalObjectReference{Name: "s"}}},
		corev1.VolumeProjection{DownwardAPI: &corev1.DownwardAPIProjection{Items: []corev1.DownwardAPIVolumeFile{
			{Path: "namespace", FieldRef: &corev1.ObjectFieldSelector{FieldPath: "metadata.namespace"}}}}},
	))
	f.maps["m"] = &corev1.ConfigMap{Data: map[string]string{"ca.crt": "PEM"}}
	f.fails(`secrets "s" not found`)
	f.secrets["s"] = &corev1.Secret{Data: map[string][]byte{"password": []byte("x")}}
	f.make()
	f.want(map[string]string{"token": `p for "", 1`, "vault/token": `p for "vault", 2`, "ca.crt": "PEM", "password": "x",
		"namespace": "value of metadata.namespace"})
	var at unix.Statfs_t
	if err := unix.Statfs(filepath.Join(f.dir, "v0"), &at); err != nil || at.Type != unix.TMPFS_MAGIC {
		t.Errorf("a token is on a disk: %v, %x", err, at.Type)
	}
}

func TestWhoMayReadAToken(t *testing.T) {
	user := int64(1234)
	group := int64(5678)
	for name, c := range map[string]struct {
		security corev1.PodSecurityContext
		mode     fs.FileMode
		uid, gid uint32
	}{
		"everybody":      {corev1.PodSecurityContext{}, 0o644, 0, 0},
		"the only user":  {corev1.PodSecurityContext{RunAsUser: &user}, 0o600, 1234, 0},
		"the pod's":      {corev1.PodSecurityContext{FSGroup: &group}, 0o640, 0, 5678},
		"user and group": {corev1.PodSecurityContext{RunAsUser: &user, FSGroup: &group}, 0o640, 1234, 5678},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, projected(corev1.VolumeProjection{ServiceAccountToken: &corev1.ServiceAccountTokenProjection{Path: "token"}}))
			f.pod.Spec.SecurityContext = &c.security
			f.make()
			info, err := os.Stat(filepath.Join(f.dir, "v0", "token"))
			if err != nil {
				t.Fatal(err)
			}
			owner := info.Sys().(*syscall.Stat_t)
			if info.Mode() != c.mode || owner.Uid != c.uid || owner.Gid != c.gid {
				t.Errorf("%v %d:%d, want %v %d:%d", info.Mode(), owner.Uid, owner.Gid, c.mode, c.uid, c.gid)
			}
		})
	}
}

func TestTokensAreReplacedInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lifetime := int64(1000)
		f := newFixture(t, projected(corev1.VolumeProjection{
			ServiceAccountToken: &corev1.ServiceAccountTokenProjection{Path: "token", ExpirationSeconds: &lifetime}}))
		start := time.Now()
		var made volume.Made
		for f.issued < 2 {
			made = f.make()
			if left := time.Until(made.Next); left <= 0 || left > 70*time.Second {
				t.Fatalf("looks again in %v", left)
			}
			time.Sleep(time.Until(made.Next))
		}
		if age := time.Since(start); age < 790*time.Second || age > 870*time.Second {
			t.Errorf("replaced after %v", age)
		}
		f.want(map[string]string{"token": `p for "", 2`})
		f.fail = errors.New("the API is away")
		time.Sleep(900 * time.Second) // of a token of 1000
		f.make()
		f.want(map[string]string{"token": `p for "", 2`})
		time.Sleep(200 * time.Second)
		f.fails("the API is away")
		if made, _ := f.set.Make(t.Context(), f.pod, field); made.Empty {
			t.Error("the old files are not told of")
		}
		f.fail = nil
		f.make()
		f.want(map[string]string{"token": `p for "", 3`})
	})
}

func TestTokensOfAYearAreReplacedDaily(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		year := int64(365 * 24 * 3600)
		f := newFixture(t, projected(corev1.VolumeProjection{
			ServiceAccountToken: &corev1.ServiceAccountTokenProjection{Path: "token", ExpirationSeconds: &year}}))
		f.make()
		time.Sleep(23 * time.Hour)
		f.make()
		time.Sleep(time.Hour)
		f.make()
		if f.issued != 2 {
			t.Errorf("%d tokens", f.issued)
		}
	})
}

func TestEmptyDirKeepsWhatContainersWrote(t *testing.T) {
	f := newFixture(t, corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}})
	if made := f.make(); !made.Next.IsZero() {
		t.Errorf("looks again at %v", made.Next)
	}
	if err := os.WriteFile(filepath.Join(f.dir, "v0", "x"), []byte("y"), 0o600); err != nil {
		t.Fatal(err)
	}
	f.restart()
	f.make()
	f.want(map[string]string{"x": "y"})
}

// An agent that dies while it makes an emptyDir leaves a folder that nobody could write to.
func TestAnEmptyDirIsFinishedAfterACrash(t *testing.T) {
	for medium, left := range map[corev1.StorageMedium]os.FileMode{corev1.StorageMediumDefault: 0, corev1.StorageMediumMemory: 0o755} {
		f := newFixture(t, corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{Medium: medium}})
		group := int64(4321)
		f.pod.Spec.SecurityContext = &corev1.PodSecurityContext{FSGroup: &group}
		dir := filepath.Join(f.dir, "v0")
		if err := os.Mkdir(dir, left); err != nil {
			t.Fatal(err)
		}
		f.make()
		info, err := os.Stat(dir)
		want := os.ModeDir | os.ModeSetgid | 0o777
		if medium == corev1.StorageMediumMemory {
			want |= os.ModeSticky
		}
		if err != nil || info.Mode() != want || info.Sys().(*syscall.Stat_t).Gid != 4321 {
			t.Errorf("%q: %+v, %v", medium, info, err)
		}
		if err := os.Chmod(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		f.restart()
		f.make()
		if info, err := os.Stat(dir); err != nil || info.Mode() != os.ModeDir|0o700 {
			t.Errorf("%q: what a container changed is undone: %v, %v", medium, info.Mode(), err)
		}
	}
}

func TestWhatCannotBeMounted(t *testing.T) {
	if why := volume.Unsupported(&corev1.Volume{VolumeSource: corev1.VolumeSource{ISCSI: &corev1.ISCSIVolumeSource{}}}); why == "" {
		t.Error("iscsi")
	}
	if why := volume.Unsupported(&corev1.Volume{VolumeSource: projected(corev1.VolumeProjection{Secret: &corev1.SecretProjection{}})}); why != "" {
		t.Error(why)
	}
}

func TestTheFilesOfAPodAreBounded(t *testing.T) {
	copies := func(n int, path string) corev1.VolumeSource {
		var v corev1.ConfigMapVolumeSource
		for i := range n {
			v.Items = append(v.Items, corev1.KeyToPath{Key: "a", Path: fmt.Sprint(i, path)})
		}
		return configMap(v, "m")
	}
	f := newFixture(t, copies(1, ""), copies(63, ""))
	f.maps["m"] = &corev1.ConfigMap{Data: map[string]string{"a": strings.Repeat("x", 1<<20)}}
	f.fails(`volume "v1": the files of the pod's volumes exceed 64 MiB`)
	f.maps["m"].Data["a"] = "small"
	f.make()

	f = newFixture(t, copies(200, strings.Repeat("/d", 100)))
	f.maps["m"] = &corev1.ConfigMap{Data: map[string]string{"a": ""}}
	f.fails("exceed 64 MiB")
}
