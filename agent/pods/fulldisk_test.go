package pods_test

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/pods"
	"github.com/holt-project/holt/agent/pods/status"
	"github.com/holt-project/holt/internal/linux/datadir/datadirtest"
	"github.com/holt-project/holt/internal/testkit"
)

// evictOnAFullDisk returns a node whose pod app has been evicted, while its record still says that it is running.
func evictOnAFullDisk(t *testing.T) (n *node, record string, empty func()) {
	disk := datadirtest.Disk(t)
	n = newNode(t, func(c *pods.Config) { c.DataDir = filepath.Join(disk, "node", "data") })
	pod := newPod("app", container("main", "sleep"))
	n.api.create(pod)
	n.waitReady("app")
	dir := filepath.Join(n.cfg.DataDir, "pods", string(pod.UID))
	// With a second link to each of the pod's files, removing them frees no space.
	testkit.Must(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		if err := os.Link(path, filepath.Join(disk, rand.Text())); !errors.Is(err, unix.EXDEV) {
			return err
		}
		return nil // it is on another mount
	}))
	empty = datadirtest.Fill(t, disk)
	n.End(pod.UID, status.Failure{Reason: "Evicted", Message: "The disk is full"}, time.Second)
	n.waitPhase("app", corev1.PodFailed)
	record = filepath.Join(dir, "record.json")
	if isReleased(t, record) {
		t.Fatal("the record was saved, so the disk was not full")
	}
	return n, record, empty
}

func isReleased(t *testing.T, record string) bool {
	data, err := os.ReadFile(record)
	testkit.Must(t, err)
	return strings.Contains(string(data), `"stage":"released"`)
}

func TestARecordIsSavedOnceThereIsSpace(t *testing.T) {
	t.Parallel()
	n, record, empty := evictOnAFullDisk(t)
	empty()
	n.await("the record to be saved", func() bool { return isReleased(t, record) })
}

func TestAnOutdatedRecordDoesNotChangeAFinalStatus(t *testing.T) {
	t.Parallel()
	n, _, _ := evictOnAFullDisk(t)
	before := n.api.get("app")
	n.stop()
	n.start()
	n.await("the pod's worker", func() bool { return len(n.Running()) == 1 })
	select {
	case <-n.End(before.UID, status.Failure{Reason: "Terminated"}, time.Second):
	case <-time.After(time.Minute):
		t.Fatal("the pod was not released again")
	}
	after := n.api.get("app").Status
	if after.Reason != "Evicted" || after.ContainerStatuses[0].State.String() != before.Status.ContainerStatuses[0].State.String() {
		t.Errorf("the status has changed from %+v to %+v", before.Status, after)
	}
}

func TestATeardownThatKeepsFailingGetsAnEvent(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.api.create(newPod("app", container("main", "sleep")))
	n.waitReady("app")
	n.links.stuck.Store(true)
	n.api.delete("app", 1)
	n.await("an Event with the error", func() bool {
		return slices.Contains(n.api.eventList(), "app Warning FailedKillPod: The node cannot stop and remove the pod: the link is stuck")
	})
	n.links.stuck.Store(false)
	n.waitGone("app")
}
