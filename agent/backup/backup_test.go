package backup

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/agent/pods"
	"github.com/holt-project/holt/agent/volume"
	"github.com/holt-project/holt/agent/volume/diskimage"
	"github.com/holt-project/holt/agent/volume/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/linux/loop/looptest"
	"github.com/holt-project/holt/internal/testkit"
)

const aclName = "system.posix_acl_access"

// describeTree returns a line for each file, with everything that a restore has to keep.
func describeTree(t *testing.T, root string) string {
	var lines strings.Builder
	testkit.Must(t, filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		testkit.Must(t, err)
		var stat unix.Stat_t
		testkit.Must(t, unix.Lstat(path, &stat))
		fmt.Fprintf(&lines, "%q mode %o owner %d:%d", strings.TrimPrefix(path, root), stat.Mode, stat.Uid, stat.Gid)
		if path != root { // XFS updates the mtime of a directory that is swapped with another
			fmt.Fprintf(&lines, " mtime %v", stat.Mtim)
		}
		if entry.Type().IsRegular() {
			content, err := os.ReadFile(path)
			testkit.Must(t, err)
			fmt.Fprintf(&lines, " links %d size %d checksum %x", stat.Nlink, len(content), crc32.ChecksumIEEE(content))
		}
		if target, err := os.Readlink(path); err == nil {
			fmt.Fprintf(&lines, " -> %s", target)
		}
		for _, name := range []string{"user.note", aclName} {
			value := make([]byte, 100)
			if size, err := unix.Lgetxattr(path, name, value); err == nil {
				fmt.Fprintf(&lines, " %s=%x", name, value[:size])
			}
		}
		lines.WriteString("\n")
		return nil
	}))
	return lines.String()
}

// aclForUser returns an ACL that lets one more user read a file.
func aclForUser(uid uint32) []byte {
	const (
		version = 2
		owner   = 0x01
		user    = 0x02
		group   = 0x04
		mask    = 0x10
		other   = 0x20
	)
	acl := binary.LittleEndian.AppendUint32(nil, version)
	for _, tag := range []uint16{owner, user, group, mask, other} {
		acl = binary.LittleEndian.AppendUint16(acl, tag)
		acl = binary.LittleEndian.AppendUint16(acl, unix.R_OK)
		acl = binary.LittleEndian.AppendUint32(acl, uid)
	}
	return acl
}

// The two nodes have different file systems, as they may after a total loss.
func TestARestoreOnAnotherNodeKeepsEverything(t *testing.T) {
	from := newFixture(t, newDisk(t, diskimage.Ext4, 64*mib))
	from.write("data/dir/file", randomBytes(mib))
	from.write("data/empty", nil)
	from.write("data/odd\xff\nname", []byte("odd"))
	from.write("data/sparse", []byte("start"))
	at := func(name string) string { return from.path("data/" + name) }
	testkit.Must(t, errors.Join(
		os.Truncate(at("sparse"), 32*mib),
		os.Link(at("dir/file"), at("link")),
		os.Symlink("/nowhere", at("symlink")),
		os.Lchown(at("symlink"), 7, 8),
		unix.Mkfifo(at("fifo"), 0o640),
		os.Chown(at("dir/file"), 1000, 2000),
		unix.Chmod(at("dir/file"), 0o4751),
		unix.Setxattr(at("dir/file"), "user.note", []byte("file"), 0),
		unix.Setxattr(at("empty"), aclName, aclForUser(1234), 0),
		os.Chown(at(""), 999, 998),
		unix.Chmod(at(""), 0o2750),
		unix.Setxattr(at(""), "user.note", []byte("root"), 0),
	))
	saved := from.mustBackUp("data")[0]
	if saved.Files != 7 || saved.Bytes < mib || saved.Bytes > 2*mib || saved.Dump {
		t.Errorf("got %+v, want 7 files that take about 1 MiB", saved)
	}

	to := newFixture(t, newDisk(t, diskimage.XFS, 320*mib))
	to.access = from.access
	to.mustRestore(saved, "new")
	got := describeTree(t, to.path("new"))
	want := describeTree(t, from.path("data"))
	if got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
	if used := volume.DiskUsage(t.Context(), to.path("new/sparse")); used > mib {
		t.Errorf("the sparse file takes %d bytes", used)
	}
}

func TestAllVolumesAreCapturedDuringOnePause(t *testing.T) {
	f := newFixture(t, t.TempDir())
	f.pods.all = []*corev1.Pod{
		newPod("db", map[string]string{volumebackup.MaxPauseAnnotation: "20s"}, "data", "log"),
		newPod("helper", map[string]string{volumebackup.MaxPauseAnnotation: "9s"}, "log"),
	}
	writeBoth := func(text string) {
		f.write("data/file", []byte(text))
		f.write("log/file", []byte(text))
	}
	admit := func() error {
		pv := &corev1.PersistentVolume{}
		pv.Name = "log"
		return f.transfers.Admit(t.Context(), &corev1.PersistentVolumeClaim{}, pv)
	}
	writeBoth("early")
	f.pods.atPause = func() {
		writeBoth("pause")
		if admit() == nil {
			t.Error("another pod can start during the pause")
		}
	}
	f.pods.afterPause = func() { writeBoth("later") }

	saved := f.mustBackUp("data", "log")
	if len(saved) != 2 || !f.captured || !slices.Equal(f.pods.limits, []time.Duration{9 * time.Second}) {
		t.Fatalf("got %+v after pauses with the limits %v; the instant was reported: %t", saved, f.pods.limits, f.captured)
	}
	for _, one := range saved {
		if got := f.readSnapshot(one, "/data/file"); got != "pause" {
			t.Errorf("the backup of %s has %q", one.Volume, got)
		}
	}
	testkit.Must(t, admit())
}

func TestAWriteThroughAMappingReachesTheNextBackup(t *testing.T) {
	f := newFixture(t, newDisk(t, diskimage.Ext4, 64*mib))
	f.write("data/file", []byte("first"))
	file, err := os.OpenFile(f.path("data/file"), os.O_RDWR, 0)
	testkit.Must(t, err)
	defer file.Close()
	mapping, err := unix.Mmap(int(file.Fd()), 0, len("first"), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	testkit.Must(t, err)
	defer func() { testkit.Must(t, unix.Munmap(mapping)) }()
	mtime := time.Unix(1e9, 0)
	overwrite := func(text string) {
		copy(mapping, text)
		testkit.Must(t, os.Chtimes(file.Name(), mtime, mtime))
	}
	overwrite("older")
	job := f.backupJob("data")
	job.Sources[0].Parent = f.mustBackUp("data")[0].Snapshot

	overwrite("newer")
	saved := f.mustSend(volumebackup.BackupPath, job)[0]
	if got := f.readSnapshot(saved, "/data/file"); got != "newer" {
		t.Errorf("the second backup has %q", got)
	}
}

func TestABlockVolumeIsRestored(t *testing.T) {
	f := newFixture(t, t.TempDir())
	f.devices.paths["old"] = looptest.NewDevice(t, 4*mib)
	f.devices.paths["new"] = looptest.NewDevice(t, 4*mib)
	f.devices.paths["small"] = looptest.NewDevice(t, 2*mib)
	content := slices.Concat(randomBytes(mib), make([]byte, 2*mib), randomBytes(mib))
	testkit.Must(t, os.WriteFile(f.devices.paths["old"], content, 0))
	saved := f.mustBackUp("old")[0]

	f.mustRestore(saved, "new")
	if got, err := os.ReadFile(f.devices.paths["new"]); err != nil || !bytes.Equal(got, content) {
		t.Errorf("the restored device differs (error %v)", err)
	}
	_, failure := f.send(t.Context(), volumebackup.RestorePath, f.restoreJob(saved, "small"))
	wantFailure(t, failure, "", "too small", "expand PVC small")
}

func TestNothingIsCopiedUnlessThePodsCanBePaused(t *testing.T) {
	f := newFixture(t, t.TempDir())
	f.write("data/file", []byte("text"))
	f.pods.all = []*corev1.Pod{newPod("db", nil, "data")}
	f.pods.checkErr = fmt.Errorf("pod db %w", pods.ErrCannotPause)
	wantFailure(t, f.tryBackUp("data"), volumebackup.CauseUnprotected, "pod db cannot be paused")

	f.pods.checkErr = nil
	for _, limit := range []string{"", "5", "0s", "-1s", "61s"} {
		f.pods.all[0].Annotations = map[string]string{volumebackup.MaxPauseAnnotation: limit}
		wantFailure(t, f.tryBackUp("data"), volumebackup.CauseUnprotected, "use a duration of up to 60s")
	}
	if _, err := os.Stat(f.Dir); !errors.Is(err, fs.ErrNotExist) || len(f.pods.limits) > 0 {
		t.Errorf("got %v for the directory of the shadow copies, and %d pauses", err, len(f.pods.limits))
	}
}

func TestAFailedCaptureHasANextStep(t *testing.T) {
	f := newFixture(t, t.TempDir())
	f.write("data/file", []byte("text"))
	f.pods.all = []*corev1.Pod{newPod("db", nil, "data", "unused")}
	wantFailure(t, f.tryBackUp("data", "unused"), volumebackup.CauseUnprotected, "PVC unused", volumebackup.IncludeAnnotation+"=false")

	f.pods.pauseErr = pods.ErrPauseTooLong
	wantFailure(t, f.tryBackUp("data"), volumebackup.CauseCostly, "pod db", "a pause of 5s", volumebackup.MaxPauseAnnotation)
	if f.captured {
		t.Error("the job has reported an instant")
	}
	release, err := f.transfers.Hold("data", "a test")
	testkit.Must(t, err)
	release()
}

func TestAnInterruptedRestoreResumes(t *testing.T) {
	f := newFixture(t, t.TempDir())
	// Each backup writes its own packs, so the two files are downloaded by separate requests.
	first := randomBytes(2 * mib)
	second := randomBytes(2 * mib)
	f.write("data/first", first)
	f.mustBackUp("data")
	f.write("data/second", second)
	saved := f.mustBackUp("data")[0]

	f.repository.downloaded.Store(0)
	staging := f.path(transfer.RestoresDir + "/" + string(f.volume("new").Kind) + ".new/extracted/data")
	hasFile := func(name string, want []byte) bool {
		got, _ := os.ReadFile(filepath.Join(staging, name))
		return bytes.Equal(got, want)
	}
	f.repository.reject(func(r *http.Request) bool {
		if !strings.HasPrefix(r.URL.Path, "/data/") || f.repository.downloaded.Load() < mib {
			return false
		}
		testkit.Await(t, "one file is complete", func() bool { return hasFile("first", first) || hasFile("second", second) })
		return true
	})
	_, failure := f.send(t.Context(), volumebackup.RestorePath, f.restoreJob(saved, "new"))
	wantFailure(t, failure, "", "cannot reach the leader")
	if entries, err := os.ReadDir(f.path("new")); err != nil || len(entries) > 0 {
		t.Fatalf("the volume has %v (error %v) after a failed restore", entries, err)
	}

	f.repository.reject(nil)
	f.repository.downloaded.Store(0)
	f.mustRestore(saved, "new")
	f.wantContent("new/first", first)
	f.wantContent("new/second", second)
	if got := f.repository.downloaded.Load(); got > 3*mib {
		t.Errorf("the second attempt has downloaded %d bytes, although only one file was missing", got)
	}
}

func TestOnlyAnIntactBackupReplacesData(t *testing.T) {
	f := newFixture(t, t.TempDir())
	old := randomBytes(mib)
	f.write("data/file", old)
	job := f.restoreJob(f.mustBackUp("data")[0], "data")
	job.InPlace = true
	f.write("data/file", []byte("new"))
	f.write("data/extra", nil)
	// The damage is in the index, because restic would spend seconds on retries for a damaged pack.
	f.repository.mu.Lock()
	indexes := map[string][]byte{}
	for name, content := range f.repository.files {
		if strings.HasPrefix(name, "/index/") {
			indexes[name] = content
			delete(f.repository.files, name)
		}
	}
	f.repository.mu.Unlock()
	_, failure := f.send(t.Context(), volumebackup.RestorePath, job)
	wantFailure(t, failure, volumebackup.CauseRestic, "not found in repository")
	f.wantContent("data/file", []byte("new"))

	f.repository.mu.Lock()
	maps.Copy(f.repository.files, indexes)
	f.repository.mu.Unlock()
	f.mustSend(volumebackup.RestorePath, job)
	f.wantContent("data/file", old)
	if _, err := os.Stat(f.path("data/extra")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got %v for a file that is newer than the backup", err)
	}
}

func TestInvalidJobsAreRejected(t *testing.T) {
	valid := volumebackup.Volume{Name: "data"}
	for _, c := range []struct {
		route string
		job   any
	}{
		{volumebackup.BackupPath, "text"},
		{volumebackup.BackupPath, volumebackup.BackupJob{}},
		{volumebackup.BackupPath, volumebackup.BackupJob{Sources: []volumebackup.Source{{Volume: volumebackup.Volume{Name: "../data"}}}}},
		{volumebackup.BackupPath, volumebackup.BackupJob{Sources: []volumebackup.Source{{Volume: valid, Parent: "latest"}}}},
		{volumebackup.RestorePath, volumebackup.RestoreJob{Volume: valid, Snapshot: "latest"}},
		{volumebackup.RestorePath, volumebackup.RestoreJob{Snapshot: strings.Repeat("a", 64)}},
	} {
		body, err := json.Marshal(c.job)
		testkit.Must(t, err)
		err = new(Service).Serve(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, c.route, bytes.NewReader(body)))
		if !apierrors.IsBadRequest(err) {
			t.Errorf("%s: got %v", body, err)
		}
	}
}

func TestAJobSaysThatItsAgentHasStopped(t *testing.T) {
	f := newFixture(t, t.TempDir())
	f.write("data/file", []byte("content"))
	f.pods.all = []*corev1.Pod{newPod("db", nil, "data")}
	ctx, stopAgent := context.WithCancel(t.Context())
	defer stopAgent()
	f.pods.atPause = stopAgent
	_, failure := f.send(ctx, volumebackup.BackupPath, f.backupJob("data"))
	if failure == nil || !strings.Contains(failure.Message, "has stopped; try again") {
		t.Errorf("got %v", failure)
	}
}
