package static_test

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"go.uber.org/goleak"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/pods/oci"
	"github.com/holt-project/holt/agent/static"
	"github.com/holt-project/holt/internal/testkit"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const web = "apiVersion: v1\nkind: Pod\nmetadata: {name: web}\nspec: {containers: [{name: c, image: i:1}]}\n"

// api keeps the mirrors.
type api struct {
	pods   map[string]*corev1.Pod
	serial int
}

func (a *api) Pods() []*corev1.Pod {
	var out []*corev1.Pod
	for _, p := range a.pods {
		out = append(out, p)
	}
	return out
}

func (a *api) CreatePod(_ context.Context, pod *corev1.Pod) error {
	a.serial++
	pod.UID = types.UID(fmt.Sprint("mirror-", a.serial))
	pod.ResourceVersion = fmt.Sprint(a.serial)
	a.pods[pod.Name] = pod
	return nil
}

func (a *api) UpdateStatus(_ context.Context, pod *corev1.Pod) error {
	if have := a.pods[pod.Name]; have == nil || have.UID != pod.UID || have.ResourceVersion != pod.ResourceVersion {
		return apierrors.NewConflict(corev1.Resource("pods"), pod.Name, fmt.Errorf("changed"))
	}
	a.serial++
	pod.ResourceVersion = fmt.Sprint(a.serial)
	a.pods[pod.Name] = pod.DeepCopy()
	return nil
}

func (a *api) Finish(_ context.Context, pod *corev1.Pod) error {
	delete(a.pods, pod.Name)
	return nil
}

// folder is a folder of manifests and the set that is made of it.
type folder struct {
	*testing.T
	*static.Pods
	api *api
	dir string
}

func newFolder(t *testing.T) *folder {
	f := &folder{T: t, api: &api{pods: map[string]*corev1.Pod{}}, dir: t.TempDir()}
	f.Pods = static.New(f.dir, "Node-1", f.api, func() {}, slog.New(slog.DiscardHandler))
	return f
}

// have writes a file, or removes it, and brings the set and the mirrors up to date.
func (f *folder) have(name, text string) {
	f.Helper()
	path := filepath.Join(f.dir, name)
	err := os.WriteFile(path, []byte(text), 0o600)
	if text == "" {
		err = os.Remove(path)
	}
	if err == nil {
		err = f.Load()
	}
	if err == nil {
		err = f.KeepMirrors(f.Context(), "node-uid")
	}
	if err != nil {
		f.Fatal(err)
	}
}

func TestAFileIsAPodWithAMirror(t *testing.T) {
	f := newFolder(t)
	f.have("web.yaml", web)
	all := f.List()
	if len(all) != 1 {
		t.Fatalf("%v", all)
	}
	pod := all[0]
	if pod.Name != "web-node-1" || pod.Namespace != "default" || pod.Spec.NodeName != "Node-1" || pod.UID == "" ||
		pod.Spec.RestartPolicy != corev1.RestartPolicyAlways || pod.Spec.Containers[0].ImagePullPolicy != corev1.PullIfNotPresent {
		t.Errorf("pod %+v", pod)
	}
	mirror := f.api.pods["web-node-1"]
	if mirror == nil || mirror.UID == pod.UID || mirror.Annotations["kubernetes.io/config.mirror"] != string(pod.UID) ||
		mirror.Annotations["kubernetes.io/config.source"] != "file" || mirror.Annotations["kubernetes.io/config.hash"] != string(pod.UID) ||
		len(mirror.OwnerReferences) != 1 || mirror.OwnerReferences[0].Kind != "Node" || mirror.OwnerReferences[0].UID != "node-uid" {
		t.Fatalf("mirror %+v", mirror)
	}
	if own := static.Original(mirror); own.UID != pod.UID || own.Name != pod.Name || mirror.UID == pod.UID || static.Original(pod) != pod {
		t.Errorf("the mirror stands for %s", own.UID)
	}
	// The status goes through the mirror, and the pod keeps its identity.
	pod = f.List()[0]
	uid := pod.UID
	pod.Status.Phase = corev1.PodRunning
	if err := f.UpdateStatus(t.Context(), pod); err != nil || pod.UID != uid || f.api.pods["web-node-1"].Status.Phase != corev1.PodRunning {
		t.Errorf("%v; mirror %+v", err, f.api.pods["web-node-1"].Status)
	}
	if again := f.List()[0]; again.Status.Phase != corev1.PodRunning || again.ResourceVersion != pod.ResourceVersion {
		t.Errorf("seen again: %+v", again)
	}
}

func TestAMirrorThatIsDeletedComesBack(t *testing.T) {
	f := newFolder(t)
	f.have("web.yaml", web)
	now := metav1.Now()
	f.api.pods["web-node-1"].DeletionTimestamp = &now
	if pod := f.List()[0]; pod.DeletionTimestamp != nil {
		t.Error("the deletion of the mirror ends the pod")
	}
	for range 2 { // deleted for good, then made
		if err := f.KeepMirrors(t.Context(), "node-uid"); err != nil {
			t.Fatal(err)
		}
	}
	if mirror := f.api.pods["web-node-1"]; mirror == nil || mirror.DeletionTimestamp != nil {
		t.Errorf("mirror %+v", mirror)
	}
	delete(f.api.pods, "web-node-1")
	if err := f.UpdateStatus(t.Context(), f.List()[0]); !apierrors.IsConflict(err) {
		t.Errorf("a status without a mirror: %v", err)
	}
}

func TestAChangedFileIsAnotherPod(t *testing.T) {
	f := newFolder(t)
	f.have("web.yaml", web)
	old := f.List()[0]
	f.have("web.yaml", strings.Replace(web, "i:1", "i:2", 1))
	all := f.List()
	if len(all) != 1 || all[0].UID != old.UID || all[0].DeletionTimestamp == nil || *all[0].DeletionGracePeriodSeconds != 30 {
		t.Fatalf("the old pod ends first: %+v", all)
	}
	f.Finish(all[0])
	for range 2 { // the old mirror is deleted, then the new mirror is made
		testkit.Must(t, f.KeepMirrors(t.Context(), "node-uid"))
	}
	all = f.List()
	if len(all) != 1 || all[0].UID == old.UID || all[0].Spec.Containers[0].Image != "i:2" ||
		f.api.pods["web-node-1"].Annotations["kubernetes.io/config.mirror"] != string(all[0].UID) {
		t.Fatalf("then the new one begins: %+v", all)
	}
	f.have("web.yaml", "")
	f.Finish(f.List()[0])
	if err := f.KeepMirrors(t.Context(), "node-uid"); err != nil || len(f.List()) != 0 || len(f.api.pods) != 0 {
		t.Errorf("%v; left: %v, %v", err, f.List(), f.api.pods)
	}
}

// A file may come back when the mirror says already how the pod has ended.
func TestAPodThatComesBackHasNoPast(t *testing.T) {
	for _, finished := range []bool{false, true} {
		f := newFolder(t)
		f.have("web.yaml", web)
		f.have("web.yaml", "")
		old := f.List()[0]
		old.Status.Phase = corev1.PodSucceeded
		if err := f.UpdateStatus(t.Context(), old); err != nil {
			t.Fatal(err)
		}
		mirror := f.api.pods["web-node-1"]
		if finished {
			f.Finish(old)
		}
		f.have("web.yaml", web)
		if all := f.List(); len(all) != 1 || all[0].UID != old.UID || all[0].Status.Phase != corev1.PodPending || all[0].DeletionTimestamp != nil {
			t.Fatalf("finished %v: %+v", finished, all)
		}
		if err := f.KeepMirrors(t.Context(), "node-uid"); err != nil {
			t.Fatal(err)
		}
		if next := f.api.pods["web-node-1"]; next == nil || next.UID == mirror.UID || next.Status.Phase == corev1.PodSucceeded {
			t.Errorf("finished %v: mirror %+v", finished, next)
		}
		again := f.List()[0]
		again.Status.Phase = corev1.PodRunning
		if err := f.UpdateStatus(t.Context(), again); err != nil {
			t.Errorf("finished %v: %v", finished, err)
		}
	}
}

func TestAnInvalidFileDoesNotKeepTheLastPodAlive(t *testing.T) {
	f := newFolder(t)
	f.have("web.yaml", web)
	testkit.Must(t, os.WriteFile(filepath.Join(f.dir, "bad.yaml"), []byte("{"), 0o600))
	testkit.Must(t, os.Remove(filepath.Join(f.dir, "web.yaml")))
	if err := f.Load(); err == nil || !strings.Contains(err.Error(), "bad.yaml") {
		t.Errorf("the invalid file is not reported: %v", err)
	}
	if all := f.List(); len(all) != 1 || all[0].DeletionTimestamp == nil {
		t.Errorf("the pod without a file does not end: %+v", all)
	}
}

func TestAFolderThatCannotBeReadEndsNoPod(t *testing.T) {
	f := newFolder(t)
	f.have("web.yaml", web)
	testkit.Must(t, os.RemoveAll(f.dir))
	if err := f.Load(); err == nil || f.List()[0].DeletionTimestamp != nil {
		t.Errorf("%v; %+v", err, f.List())
	}
}

func TestAFileThatCannotBeReadKeepsItsPod(t *testing.T) {
	f := newFolder(t)
	target := filepath.Join(t.TempDir(), "web.yaml")
	testkit.Must(t, os.WriteFile(target, []byte(web), 0o600))
	testkit.Must(t, os.Symlink(target, filepath.Join(f.dir, "web.yaml")))
	f.have("db.yaml", strings.Replace(web, "web", "db", 1))
	stopping := func() map[string]bool {
		byName := map[string]bool{}
		for _, pod := range f.List() {
			byName[pod.Name] = pod.DeletionTimestamp != nil
		}
		return byName
	}

	testkit.Must(t, os.Remove(target))
	testkit.Must(t, os.Symlink(target, target)) // a loop makes stat fail, even for root
	testkit.Must(t, os.Remove(filepath.Join(f.dir, "db.yaml")))
	for range 2 {
		if err := f.Load(); err == nil || !strings.Contains(err.Error(), "web.yaml") {
			t.Errorf("the unreadable file is not reported: %v", err)
		}
		if got := stopping(); len(got) != 2 || got["web-node-1"] || !got["db-node-1"] {
			t.Fatalf("only the pod of the removed file should stop: %v", got)
		}
	}

	testkit.Must(t, os.Remove(target))
	testkit.Must(t, f.Load())
	if !stopping()["web-node-1"] {
		t.Error("the pod of a dangling link keeps running")
	}
}

// silentAPI is a server that takes requests and never answers.
type silentAPI struct {
	api
	asked chan struct{}
}

func (a *silentAPI) CreatePod(ctx context.Context, _ *corev1.Pod) error {
	close(a.asked)
	<-ctx.Done()
	return ctx.Err()
}

func TestTheFolderIsFollowedWhileTheAPIHangs(t *testing.T) {
	dir := t.TempDir()
	server := &silentAPI{asked: make(chan struct{})}
	changes := make(chan struct{}, 1)
	pods := static.New(dir, "n", server, func() {}, slog.New(slog.DiscardHandler))
	testkit.Must(t, os.WriteFile(filepath.Join(dir, "web.yaml"), []byte(web), 0o600))
	testkit.Must(t, pods.Load())
	var group sync.WaitGroup
	t.Cleanup(group.Wait)
	group.Go(func() {
		if err := pods.Run(t.Context(), changes, func() types.UID { return "node-uid" }); err != nil {
			t.Error(err)
		}
	})
	changes <- struct{}{}
	<-server.asked
	testkit.Must(t, os.WriteFile(filepath.Join(dir, "db.yaml"), []byte(strings.Replace(web, "web", "db", 1)), 0o600))
	testkit.Await(t, "the second pod", func() bool { return len(pods.List()) == 2 })
}

// A file may be the output of kubectl get.
func TestAPodFromAFileIsStaticAndItsCopyInTheAPIIsNot(t *testing.T) {
	f := newFolder(t)
	f.have("web.yaml", strings.Replace(web, "{name: web}", `{name: web, creationTimestamp: "2026-01-02T03:04:05Z"}`, 1))
	pod := f.List()[0].DeepCopy()
	if !oci.Static(pod) || !oci.Critical(pod) {
		t.Error("the file's pod is not static and critical")
	}
	pod.CreationTimestamp = metav1.Now()
	if oci.Static(pod) || oci.Critical(pod) {
		t.Error("annotations make a pod of the API static or critical")
	}
}

func TestWhatIsNoStaticPod(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"good.yaml":    web,
		".hidden":      "x",
		"bad.yaml":     "{",
		"other.yaml":   "apiVersion: v1\nkind: Service\nmetadata: {name: s}\n",
		"again.yaml":   web,
		"account.yaml": strings.Replace(web, "spec: {", "spec: {serviceAccountName: a, ", 1),
		"secret.yaml":  strings.Replace(web, "spec: {", "spec: {volumes: [{name: v, secret: {secretName: s}}], ", 1),
		"env.yaml":     strings.Replace(web, "image: i:1", "image: i:1, envFrom: [{configMapRef: {name: m}}]", 1),
		"uid.yaml":     strings.Replace(web, "{name: web}", "{name: other, uid: ../../x}", 1),
		"field.yaml":   strings.Replace(web, "spec: {", "spec: {unknown: 1, ", 1),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	pods, err := static.NewReader(dir, "n").Read()
	if len(pods) != 1 || pods[0].Name != "web-n" {
		t.Errorf("pods %v", pods)
	}
	if err == nil || strings.Count(err.Error(), "static pods: ") != 8 || strings.Contains(err.Error(), ".hidden") {
		t.Errorf("told: %v", err)
	}
}

func TestValuesStayAsTypedAndASecondDocumentIsReported(t *testing.T) {
	dir := t.TempDir()
	text := strings.Replace(web, "image: i:1", "image: i:1, args: [0123456, no, 1.10]", 1) + "\n---\n" + web
	testkit.Must(t, os.WriteFile(filepath.Join(dir, "a"), []byte(text), 0o600))
	pods, err := static.NewReader(dir, "n").Read()
	if len(pods) != 1 || strings.Join(pods[0].Spec.Containers[0].Args, " ") != "0123456 no 1.10" || err == nil || !strings.Contains(err.Error(), "second document") {
		t.Errorf("pods %v, %v", pods, err)
	}
}

// The node tells pods apart by their UIDs, and a copied file has that of the other.
func TestOfTwoPodsWithOneUIDTheSecondIsTold(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"a", "b"} {
		text := strings.Replace(web, "{name: web}", "{name: "+name+", uid: x}", 1)
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	pods, err := static.NewReader(dir, "n").Read()
	if len(pods) != 1 || pods[0].Name != "a-n" || err == nil || !strings.Contains(err.Error(), "/b: another file defines a pod with the same name or UID") {
		t.Errorf("pods %v, %v", pods, err)
	}
}

// Another UID would restart every static pod when its agent is upgraded. The value is that of release v0.2.0.
func TestUIDDependsOnFileNodeAndPathOnly(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("web.yaml", []byte(web), 0o600); err != nil {
		t.Fatal(err)
	}
	pods, err := static.NewReader(".", "Node-1").Read()
	if err != nil || pods[0].UID != "c32203f36a3e79992814d429f12f3b3a" {
		t.Errorf("%v, %v", pods, err)
	}
}

func TestAStaticPodHasTheDefaultsOfTheAPI(t *testing.T) {
	f := newFolder(t)
	f.have("web.yaml", strings.Replace(web, "spec: {", "spec: {volumes: [{name: v, image: {reference: data}}], ", 1))
	if got := f.List()[0].Spec.Volumes[0].Image.PullPolicy; got != corev1.PullAlways {
		t.Errorf("pull policy %q", got)
	}
}
