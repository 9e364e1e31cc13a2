package volumes

import (
	"context"
	"crypto/rand"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/restic"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/backup/volumes/repository"
)

func TestANamespaceExceedsItsShareOnlyWithoutContention(t *testing.T) {
	for name, c := range map[string]struct {
		used       map[string]int64
		room, size int64
		allowed    bool
	}{
		"alone":                    {map[string]int64{"own": 90}, 10, 10, true},
		"above, with room":         {map[string]int64{"own": 70, "other": 0}, 30, 10, true},
		"above, in the last fifth": {map[string]int64{"own": 70, "other": 0}, 30, 11, false},
		"below, in the last fifth": {map[string]int64{"own": 5, "other": 80}, 15, 15, true},
		"a newcomer":               {map[string]int64{"other": 80}, 20, 20, true},
	} {
		if err := checkShare(c.used, "own", c.room, c.size); (err == nil) != c.allowed {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestABackupLeavesTheStatesReserveAndItsLeftoversArePruned(t *testing.T) {
	w := newResticWorld(t)
	good := w.saveDump("rows")
	before := len(w.filesBelow("a/data/"))
	testkit.Must(t, w.Location.Write(t.Context(), "s1/holt-20030101T000000Z.snapshot", make([]byte, minStateReserve)))
	w.shares.forgetSizes()
	w.room = func() (int64, int64, bool) { return stateCopies*minStateReserve + 1000, 1 << 40, true }
	w.duringJob = func(_ context.Context, repository volumebackup.Repository) error {
		w.call("system:node:n1", "POST", repository.URL+"/data/"+hash("fits"), "fits")
		return nil
	}
	for range 200 {
		w.dump += rand.Text()
	}
	_, err := w.tryBackup("a")
	expectError(t, err, "32 MiB that are kept for backups of the cluster's state")
	if problem := w.status("a").Problem; problem != locationFailed || len(w.filesBelow("a/data/")) == before {
		t.Errorf("nothing was uploaded, or the claim shows %q", problem)
	}
	w.pruneRepositories(t.Context())
	if left := w.filesBelow("a/data/"); len(left) != before {
		t.Errorf("the files %v are left: %v", left, w.repositoryFailures)
	}
	w.expectDump(good, "rows")
}

func TestAJobFailsOnlyWhileARequestStandsStill(t *testing.T) {
	w := newWorld(t)
	w.addClaim("a", "n1", nil)
	members, err := w.groupFor("default", "a")
	testkit.Must(t, err)
	job, err := w.newJob(t.Context(), members[0])
	testkit.Must(t, err)
	defer job.close()
	session := job.open("a", restic.Credentials{}, repository.Append)
	testkit.Must(t, job.checkProgress(0))

	body, sender := io.Pipe()
	request := httptest.NewRequest(http.MethodPost, "/data/"+hash("ab"), body)
	request.ContentLength = 2
	served := make(chan struct{})
	go func() {
		defer close(served)
		session.ServeHTTP(httptest.NewRecorder(), request)
	}()
	const timeout = 300 * time.Millisecond
	testkit.Await(t, "the job has stalled", func() bool { return job.checkProgress(timeout) != nil })
	_, err = io.Copy(sender, strings.NewReader("a"))
	testkit.Must(t, err)
	testkit.Await(t, "a byte counts as progress", func() bool { return job.checkProgress(timeout) == nil })
	sender.Close()
	<-served
	testkit.Must(t, job.checkProgress(0))
}
