package inventory_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/agent/volume"
	"github.com/holt-project/holt/agent/volume/inventory"
	"github.com/holt-project/holt/agent/volume/sized"
	transfers "github.com/holt-project/holt/agent/volume/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/testkit"
)

const (
	here      = "here"
	removed   = "removed" // the only node that the cluster does not have
	mib       = 1 << 20
	imageSize = 4096
)

var errAway = errors.New("no server answers")

// node is an agent's inventory on a real directory, and the server that it talks to. Its disk images have no workers.
type node struct {
	*testing.T
	*inventory.Inventory
	dir string

	volumes map[string]*corev1.PersistentVolume
	records map[string]*copies.VolumeCopies
	setting *corev1.ConfigMap
	// stale replaces the content of the agent's caches.
	stale *inventory.Records
	// The errors of all reads of records, of the reads of the setting, and of the updates of volumes.
	readErr, settingErr, updateErr error
	report                         string
	// beforeReport, unless it is nil, can delay or reject a report.
	beforeReport func() error

	mu            sync.Mutex
	reads, writes int      // guarded by mu
	events        []string // guarded by mu
}

// newNode returns a node whose trash is on.
func newNode(t *testing.T) *node { return nodeIn(t, t.TempDir()) }

// newSmallNode returns a node that has a disk of its own.
func newSmallNode(t *testing.T, size int64) *node {
	testkit.RequireRoot(t)
	dir := t.TempDir()
	testkit.Must(t, unix.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprintf("size=%d", size)))
	t.Cleanup(func() { testkit.Must(t, unix.Unmount(dir, unix.MNT_DETACH)) })
	return nodeIn(t, dir)
}

func nodeIn(t *testing.T, dir string) *node {
	n := &node{T: t, dir: dir, setting: volumedata.TrashSetting(volumedata.DefaultKeep),
		volumes: map[string]*corev1.PersistentVolume{}, records: map[string]*copies.VolumeCopies{}}
	n.restart()
	return n
}

// restart starts a new agent, which knows only what is on the disk.
func (n *node) restart() {
	log := slog.New(slog.DiscardHandler)
	images, err := sized.Open(sized.Config{Node: here, Dir: filepath.Join(n.dir, copies.DirName), MountDir: n.TempDir(), Log: log})
	testkit.Must(n.T, err)
	dir := filepath.Join(n.dir, "volumes")
	n.Inventory = &inventory.Inventory{
		Node: here, Dirs: volume.LocalDirs{Dir: dir, Node: here}, Images: images, Transfers: &transfers.Service{Node: here, Dir: dir},
		Reader: n, Writer: n, Cached: n.cached, CachedNode: n.node, Event: n.event, Log: log,
		CachedHasNode: func(name string) bool { return name != removed },
	}
}

func (n *node) event(kind, reason, message string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.events = append(n.events, kind+" "+reason+": "+message)
}

func (n *node) node() *corev1.Node {
	return &corev1.Node{ObjectMeta: metav1.ObjectMeta{Annotations: map[string]string{volumedata.ReportAnnotation: n.report}}}
}

func (n *node) own() (own inventory.Records) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(n.volumes)) {
		if localvolume.NodeOf(n.volumes[name]) == here {
			own.Volumes = append(own.Volumes, n.volumes[name].DeepCopy())
		}
	}
	for _, record := range n.records {
		if record.Spec.On(here) != nil {
			own.Copies = append(own.Copies, record.DeepCopy())
		}
	}
	return own
}

func (n *node) cached() inventory.Records {
	if n.stale != nil {
		return *n.stale
	}
	return n.own()
}

// freezeCache keeps all later changes from reaching the agent's caches.
func (n *node) freezeCache() { n.stale = new(n.own()) }

func (n *node) read() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.reads++
	return n.readErr
}

func (n *node) Records(context.Context) (inventory.Records, error) { return n.own(), n.read() }

func (n *node) Volume(_ context.Context, name string) (*corev1.PersistentVolume, error) {
	if err := n.read(); err != nil {
		return nil, err
	}
	pv := n.volumes[name]
	if pv == nil {
		return nil, apierrors.NewNotFound(corev1.Resource("persistentvolumes"), name)
	}
	if localvolume.NodeOf(pv) != here && localvolume.MoveOf(pv).To != here {
		return nil, apierrors.NewForbidden(corev1.Resource("persistentvolumes"), name, nil)
	}
	return pv.DeepCopy(), nil
}

func (n *node) Record(_ context.Context, name string) (*copies.VolumeCopies, error) {
	if err := n.read(); err != nil {
		return nil, err
	}
	record := n.records[name]
	if record == nil {
		return nil, apierrors.NewNotFound(copies.Resource.GroupResource(), name)
	}
	if record.Spec.On(here) == nil {
		return nil, apierrors.NewForbidden(copies.Resource.GroupResource(), name, nil)
	}
	return record.DeepCopy(), nil
}

func (n *node) TrashSetting(context.Context) (*corev1.ConfigMap, error) {
	if n.setting == nil {
		return nil, apierrors.NewNotFound(corev1.Resource("configmaps"), volumedata.TrashName)
	}
	return n.setting, n.settingErr
}

func (n *node) UpdateVolume(_ context.Context, pv *corev1.PersistentVolume) error {
	if n.updateErr != nil {
		return n.updateErr
	}
	n.mu.Lock() // a report that has timed out may still be reading the volumes
	defer n.mu.Unlock()
	n.volumes[pv.Name] = pv
	if pv.DeletionTimestamp != nil && len(pv.Finalizers) == 0 {
		delete(n.volumes, pv.Name)
	}
	return nil
}

func (n *node) Report(_ context.Context, text string) error {
	if n.beforeReport != nil {
		if err := n.beforeReport(); err != nil {
			return err
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.writes++
	n.report = text
	return nil
}

func (n *node) path(name string) string { return filepath.Join(n.Dirs.Dir, name) }

func (n *node) write(path string, data []byte) {
	n.Helper()
	testkit.Must(n.T, os.MkdirAll(filepath.Dir(path), 0o700))
	testkit.Must(n.T, os.WriteFile(path, data, 0o600))
}

// addVolume adds a local volume of the claim shop/NAME, with a file of this size.
func (n *node) addVolume(name string, bytes int) *corev1.PersistentVolume {
	n.write(filepath.Join(n.path(name), "data"), make([]byte, bytes))
	n.volumes[name] = &corev1.PersistentVolume{
		ObjectMeta: metav1.ObjectMeta{Name: name, Finalizers: []string{localvolume.Finalizer}, Annotations: map[string]string{
			localvolume.ProvisionedBy: localvolume.Provisioner, localvolume.NodeAnnotation: here, localvolume.MadeAnnotation: "true"}},
		Spec: corev1.PersistentVolumeSpec{
			PersistentVolumeSource:        corev1.PersistentVolumeSource{Local: &corev1.LocalVolumeSource{Path: n.path(name)}},
			PersistentVolumeReclaimPolicy: corev1.PersistentVolumeReclaimDelete,
			StorageClassName:              localvolume.Class,
			Capacity:                      corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("1Mi")},
			ClaimRef:                      &corev1.ObjectReference{Namespace: "shop", Name: name},
		},
	}
	return n.volumes[name]
}

// addImage adds a disk image of zeros with these markers, and its record. Without copies, it is the Current copy.
func (n *node) addImage(name string, spec copies.Spec, markers ...string) *copies.VolumeCopies {
	if spec.Copies == nil {
		spec.Copies = []copies.Copy{{Node: here, ID: 1, State: copies.Current, Size: imageSize}}
	}
	n.write(n.Images.ImagePath(name), make([]byte, imageSize))
	n.write(filepath.Join(n.Images.Dir(name), "copy.json"), fmt.Appendf(nil, `{"id":1,"mirrored":%t}`, spec.Mirror != nil))
	for _, marker := range markers {
		n.write(filepath.Join(n.Images.Dir(name), marker), nil)
	}
	label := volumedata.Label{Namespace: "shop", Claim: name, Class: copies.SizedClass}
	meta := metav1.ObjectMeta{Name: name, Annotations: map[string]string{volumedata.LabelAnnotation: label.Encode()}}
	n.records[name] = &copies.VolumeCopies{ObjectMeta: meta, Spec: spec}
	return n.records[name]
}

// delete deletes a local volume, lets the agent reclaim it, and returns the volume as a backup has it.
func (n *node) delete(name string) *corev1.PersistentVolume {
	n.Helper()
	backup := n.volumes[name].DeepCopy()
	n.volumes[name].DeletionTimestamp = new(metav1.Now())
	testkit.Must(n.T, n.Reclaim(n.Context()))
	if n.volumes[name] != nil {
		n.Fatalf("volume %s still has its finalizer", name)
	}
	return backup
}

// trash creates a local volume and deletes it.
func (n *node) trash(name string, bytes int) *corev1.PersistentVolume {
	n.Helper()
	n.addVolume(name, bytes)
	return n.delete(name)
}

// update runs one pass, and returns the Node's report.
func (n *node) update() volumedata.Report {
	n.Helper()
	testkit.Must(n.T, n.Update(n.Context()))
	report, reported := volumedata.ReportOf(n.node())
	if !reported {
		n.Fatalf("the report %q is unreadable", n.report)
	}
	return report
}

// wantReport runs one pass and checks the report. Its entries are "missing NAME", "unclaimed NAME" and "trashed NAME".
func (n *node) wantReport(want ...string) {
	n.Helper()
	n.update()
	n.wantPublished(want...)
}

func (n *node) wantPublished(want ...string) {
	n.Helper()
	report, _ := volumedata.ReportOf(n.node())
	var got []string
	for _, name := range report.Missing {
		got = append(got, "missing "+name)
	}
	for _, data := range report.Data {
		state := "unclaimed "
		if data.InTrash() {
			state = "trashed "
		}
		got = append(got, state+data.Volume)
	}
	if !slices.Equal(got, want) || report.Problem != "" {
		n.Fatalf("the node reports %q with the problem %q, want %q", got, report.Problem, want)
	}
}

// wantDirs checks which local volumes have their data.
func (n *node) wantDirs(want ...string) {
	n.Helper()
	files, err := filepath.Glob(n.path("*/data"))
	testkit.Must(n.T, err)
	var got []string
	for _, file := range files {
		got = append(got, filepath.Base(filepath.Dir(file)))
	}
	if !slices.Equal(got, want) {
		n.Fatalf("the disk has the data of %q, want %q", got, want)
	}
}

// wantEvents checks that there is one Event for each text, which it contains.
func (n *node) wantEvents(want ...string) {
	n.Helper()
	if !slices.EqualFunc(n.events, want, strings.Contains) {
		n.Fatalf("the Events are %q, want %q", n.events, want)
	}
}

func (n *node) ask(kind transfer.Kind, name, operation string) error {
	r := httptest.NewRequest("POST", volumedata.RoutePrefix, nil)
	r.SetPathValue("kind", string(kind))
	r.SetPathValue("name", name)
	r.SetPathValue("operation", operation)
	return n.Serve(httptest.NewRecorder(), r)
}

func (n *node) wantConflict(err error, text string) {
	n.Helper()
	if !apierrors.IsConflict(err) || !strings.Contains(err.Error(), text) {
		n.Fatalf("the error is %v, want a conflict with %q", err, text)
	}
}

// fillDisk leaves no free block.
func (n *node) fillDisk() {
	n.Helper()
	err := os.WriteFile(filepath.Join(n.dir, "ballast"), make([]byte, 16*mib), 0o600)
	if !errors.Is(err, unix.ENOSPC) {
		n.Fatalf("filling the disk: %v", err)
	}
}
