package server_test

import (
	"crypto/rand"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/selectednode"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/restic"
	"github.com/holt-project/holt/internal/restic/restictest"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server"
	"github.com/holt-project/holt/server/backup"
	"github.com/holt-project/holt/server/backup/amend/totalloss"
	"github.com/holt-project/holt/server/backup/location"
	"github.com/holt-project/holt/server/backup/recovery"
	"github.com/holt-project/holt/server/backup/s3"
	"github.com/holt-project/holt/server/backup/volumes"
	"github.com/holt-project/holt/server/backup/volumes/catalog"
	"github.com/holt-project/holt/server/backup/volumes/repository"
	"github.com/holt-project/holt/server/registry/imagebackup"
)

// backupAt returns the name of a scheduled backup in its cluster's directory.
func backupAt(at time.Time) string { return at.UTC().Format("old/holt-20060102T150405Z.snapshot") }

func newRing(t *testing.T) encryption.Ring {
	ring, err := encryption.NewRing(time.Now())
	testkit.Must(t, err)
	return ring
}

// backedUpCluster is a running cluster with a location that the test fills by hand.
type backedUpCluster struct {
	t      *testing.T
	config server.Config
	stop   func()
	api    *client.Client
	keys   encryption.Ring
	// root is the location, and dir is the cluster's directory in it.
	root string
	dir  location.Location
}

func newBackedUpCluster(t *testing.T) *backedUpCluster {
	restictest.Require(t)
	b := &backedUpCluster{t: t, config: config(t, "old"), root: t.TempDir()}
	b.config.ClusterCIDR = netip.MustParsePrefix("10.60.0.0/16")
	b.config.ServiceCIDR = netip.MustParsePrefix("10.61.0.0/16")
	b.stop = run(t, b.config)
	b.api = api(t, b.config)
	b.keys = ringOf(t, b.config)
	root, err := location.Open(s3.Config{}, b.root)
	testkit.Must(t, err)
	_, header := saved(t, b.api)
	b.dir = root.Cluster(header.Cluster)
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "old", Annotations: map[string]string{localvolume.PathAnnotation: "/volumes"}}}
	testkit.Must(t, b.api.Create(t.Context(), corev1.SchemeGroupVersion.WithResource("nodes"), node))
	return b
}

var claimsResource = corev1.SchemeGroupVersion.WithResource("persistentvolumeclaims")

// bind creates a claim with a local volume.
func (b *backedUpCluster) bind(name string, included bool) *corev1.PersistentVolumeClaim {
	annotations := map[string]string{selectednode.Annotation: "old", volumebackup.IncludeAnnotation: fmt.Sprint(included)}
	claim := &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name, Annotations: annotations}}
	claim.Spec.StorageClassName = new(localvolume.Class)
	claim.Spec.AccessModes = []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce}
	claim.Spec.Resources.Requests = corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("1Gi")}
	testkit.Must(b.t, b.api.Create(b.t.Context(), claimsResource, claim))
	eventually(b.t, func() bool {
		return b.api.Get(b.t.Context(), claimsResource, "default", name, claim) == nil && claim.Status.Phase == corev1.ClaimBound
	})
	return claim
}

// backUp saves two files of 3,000 bytes in all as the claim's data, and returns the backup's ID.
func (b *backedUpCluster) backUp(claim *corev1.PersistentVolumeClaim) string {
	t := b.t
	ctx := t.Context()
	source := t.TempDir()
	testkit.Must(t, os.MkdirAll(source+"/data/sub", 0o700))
	for name, size := range map[string]int{"a": 1000, "sub/b": 2000} {
		content := make([]byte, size)
		_, _ = rand.Read(content) // never fails
		testkit.Must(t, os.WriteFile(source+"/data/"+name, content, 0o600))
	}
	runner := restic.Runner{TempDir: t.TempDir()}
	store := volumes.NewStore(b.dir, runner)
	name := claim.Spec.VolumeName
	key := b.keys.Keys()[0]
	credentials := restic.Credentials{Password: repository.Password(key, name)}
	keyFile, err := store.Repository(name).Init(ctx, credentials.Password)
	testkit.Must(t, err)
	session := store.Repository(name).NewSession(repository.Append)
	summary, err := runner.Run(ctx, restic.Command{Args: []string{"backup", "data"}, Dir: source, Repository: session, Credentials: credentials})
	testkit.Must(t, err)
	testkit.Must(t, session.Commit(ctx, summary.Snapshot))

	var namespace corev1.Namespace
	testkit.Must(t, b.api.Get(ctx, namespaces, "", "default", &namespace))
	entry := catalog.Backup{ID: catalog.NewID(), Taken: time.Now(), Namespace: "default", NamespaceUID: namespace.UID, Volumes: []catalog.Volume{
		{Name: name, Claim: claim.Name, ClaimUID: claim.UID, Spec: claim.Spec, Repository: name, Snapshot: summary.Snapshot}}}
	testkit.Must(t, store.Catalog.UpdateRepository(ctx, name, func(r *catalog.Repository) { r.Keys[key.ID] = keyFile }))
	testkit.Must(t, store.Catalog.Add(ctx, &entry))
	return entry.ID
}

// saveState stores a backup of the state, and returns its path.
func (b *backedUpCluster) saveState() string {
	file, header := saved(b.t, b.api)
	testkit.Must(b.t, b.dir.Write(b.t.Context(), backupAt(header.Created), file))
	return b.dir.Address(backupAt(header.Created))
}

func filesBelow(t *testing.T, dir string) map[string]string {
	files := map[string]string{}
	testkit.Must(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := os.ReadFile(path)
		files[path] = string(content)
		return err
	}))
	return files
}

func TestRestoreAfterTheLossOfEveryMachine(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	old := newBackedUpCluster(t)
	db := old.bind("db", true)
	old.bind("cache", false)
	id := old.backUp(db)
	old.saveState()

	next := config(t, "new")
	next.BackupTo = old.root
	next.SnapshotInterval = time.Hour
	next.SnapshotKeep = 1
	next.SnapshotS3Keep = 1
	next.VolumeBackups = volumebackup.DefaultPolicy
	next.ServiceCIDR = netip.PrefixFrom(next.Bind, 24).Masked() // invalid, but the backup's ranges replace it
	with := func(keys encryption.Ring) recovery.LocationRestore {
		return recovery.LocationRestore{ReadKeys: func() (encryption.Ring, error) { return keys, nil }}
	}
	rejected := func(c server.Config, request recovery.LocationRestore, want string) {
		t.Helper()
		if _, err := recovery.RestoreLocation(ctx, c.RestoreTarget(), request); !strings.Contains(fmt.Sprint(err), want) {
			t.Fatalf("got %v, want %q", err, want)
		}
	}
	rejected(next, with(old.keys), "is still running")
	old.stop()
	joins := next
	joins.Join = []string{"https://127.0.0.1:1"}
	rejected(joins, with(old.keys), "cannot be used with --join")
	occupied := next
	occupied.DataDir = old.config.DataDir
	rejected(occupied, with(old.keys), "already contains data")
	rejected(next, with(newRing(t)), backup.ErrSealed.Error())

	// Hide the repository's key, and the catalog's record of it.
	store := volumes.NewStore(old.dir, restic.Runner{})
	keysDir := store.Repository(db.Spec.VolumeName).Files.Address("keys")
	testkit.Must(t, store.Catalog.RemoveRepository(ctx, db.Spec.VolumeName))
	testkit.Must(t, os.Rename(keysDir, keysDir+".hidden"))
	rejected(next, with(old.keys), "PVC default/db cannot be restored")
	if left, _ := os.ReadDir(next.DataDir); len(left) > 1 { // the lock
		t.Fatalf("the rejected restores have left %v", left)
	}
	partial := with(old.keys)
	partial.IgnoreUnreadable = true
	restored, err := recovery.RestoreLocation(ctx, next.RestoreTarget(), partial)
	if err != nil || len(restored.Warnings) != 1 {
		t.Fatalf("got %+v and %v", restored, err)
	}
	testkit.Must(t, os.Rename(keysDir+".hidden", keysDir))

	// As after a crash just before the last step.
	testkit.Must(t, os.Rename(next.DataDir+"/raft", next.DataDir+"/raft.new"))
	restored, err = recovery.RestoreLocation(ctx, next.RestoreTarget(), with(old.keys))
	testkit.Must(t, err)
	if c := restored.Claims; restored.Repeated || len(c) != 2 || c[0].Outcome != totalloss.Lost || c[1].Outcome != totalloss.Restore {
		t.Errorf("got %+v", restored)
	}
	run(t, next)

	cl := api(t, next)
	if err := cl.Get(ctx, corev1.SchemeGroupVersion.WithResource("nodes"), "", "old", &corev1.Node{}); !apierrors.IsNotFound(err) {
		t.Errorf("the old node: %v", err)
	}
	var claim corev1.PersistentVolumeClaim
	testkit.Must(t, cl.Get(ctx, claimsResource, "default", "db", &claim))
	if request, _ := volumebackup.RestoreOf(&claim); request.Backup != id || claim.UID != db.UID || claim.Status.Phase != corev1.ClaimPending {
		t.Errorf("the claim is %+v", claim)
	}

	keysAreGone := recovery.LocationRestore{ReadKeys: func() (encryption.Ring, error) { return encryption.Ring{}, fs.ErrNotExist }}
	for _, request := range []recovery.LocationRestore{with(old.keys), keysAreGone} {
		if restored, err := recovery.RestoreLocation(ctx, next.RestoreTarget(), request); err != nil || !restored.Repeated {
			t.Errorf("a repeated restore: got %+v and %v", restored, err)
		}
	}
	rejected(next, with(newRing(t)), "holds another cluster")
}

func TestDataCheck(t *testing.T) {
	t.Parallel()
	cluster := newBackedUpCluster(t)
	db := cluster.bind("db", true)
	cluster.bind("cache", false)
	cluster.bind("forgotten", true)
	cluster.backUp(db)
	file := cluster.saveState()
	cluster.stop()
	check := recovery.DataCheck{BackupChoice: recovery.BackupChoice{Keys: cluster.keys}, Address: file, Volumes: true, Images: true,
		VerifyImages: imagebackup.Verify}
	results := func() (all []string) {
		checked, err := check.Run(t.Context(), file)
		testkit.Must(t, err)
		for _, v := range checked.Volumes {
			t.Log(v.Claim, v.Note, v.Problem)
			all = append(all, fmt.Sprintf("%s: %d files, %d bytes, failed %t", v.Claim, v.Files, v.Bytes, v.Problem != ""))
		}
		return all
	}

	before := filesBelow(t, cluster.root)
	want := []string{"cache: 0 files, 0 bytes, failed false", "db: 2 files, 3000 bytes, failed false", "forgotten: 0 files, 0 bytes, failed true"}
	if diff := cmp.Diff(want, results()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if !cmp.Equal(before, filesBelow(t, cluster.root)) {
		t.Error("the check has changed the location")
	}

	for path, content := range before {
		if strings.Contains(path, "/data/") && len(content) > 3000 { // the pack with the files' content
			damaged := []byte(content)
			damaged[100]++
			testkit.Must(t, os.WriteFile(path, damaged, 0o600))
		}
	}
	if got := results()[1]; !strings.HasSuffix(got, "failed true") {
		t.Errorf("a damaged backup: %s", got)
	}

	check.Address = filepath.Join(t.TempDir(), "copy")
	if _, err := check.Run(t.Context(), file); !strings.Contains(fmt.Sprint(err), "need the location") {
		t.Errorf("a file outside the location: %v", err)
	}
}
