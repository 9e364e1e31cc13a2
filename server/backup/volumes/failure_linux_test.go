package volumes

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"

	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

const password = "hunter2"

// expectReaders checks which users find the text in the list of backups, on the leader and through a follower. No claim and no
// Event may have it.
func (w *world) expectReaders(text string, want map[string]bool) {
	w.t.Helper()
	follower := serveAPI(w.t, New(w.Config), w.api)
	for _, server := range []string{w.api.URL, follower.URL} {
		for _, user := range []string{clusterAdmin, tenant, viewer} {
			_, body := w.call(user, "GET", server+holtapi.PathVolumeBackups+"?namespace=default", "")
			if strings.Contains(body, text) != want[user] {
				w.t.Errorf("%s gets %s", user, body)
			}
		}
	}
	for _, resource := range []string{volumeutil.Claims, "events"} {
		for o := range w.State.View().List(resource, "") {
			if stored := fmt.Sprint(o.Value); strings.Contains(stored, text) {
				w.t.Errorf("the API has %s", stored)
			}
		}
	}
}

func TestOnlyUsersWhoMayReadADumpSeeACommandsOutput(t *testing.T) {
	for name, failure := range map[string]*volumebackup.Failure{
		"new agent":       {Message: "the backup command failed", Output: "wrong password " + password + "\n"},
		"agent of v0.4.0": {Message: `the backup command failed ("wrong password ` + password + `")`},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			var log strings.Builder
			w.Log = slog.New(slog.NewTextHandler(&log, nil))
			w.agentsAreOld = failure.Output == ""
			w.addClaim("a", "n1", nil)
			w.duringJob = func(context.Context, volumebackup.Repository) error { return failure }
			_, err := w.ask(tenant, holtapi.PathVolumeBackup, "claim=a")
			expectError(t, err, password)
			w.expectState("a", volumebackup.Failing, "holt volume backups -n default shows the output")
			w.expectReaders(password, map[string]bool{clusterAdmin: true, tenant: true})
			if !strings.Contains(w.CommandOutput(w.claim("a")), password) {
				t.Error("the alerts do not get the output")
			}
			if strings.Contains(log.String(), password) {
				t.Errorf("the log has %s", &log)
			}

			// A follower of v0.4.0 does not say whether its tenant may read dumps.
			if body, err := w.ask(clusterAdmin, holtapi.PathVolumeBackups, paramTenant); err != nil || strings.Contains(body, password) {
				t.Errorf("the tenant of an old follower gets %s, %v", body, err)
			}
			if text := (request{}).explain(separateOutput(failure, "n1")); strings.Contains(text, password) {
				t.Errorf("a user who may only take backups gets %s", text)
			}
		})
	}
}

func TestOutputThatAnOldLeaderHasStoredLeavesTheClaim(t *testing.T) {
	w := newWorld(t)
	w.addClaim("a", "n1", nil)
	old := volumebackup.Status{Claim: w.claim("a").UID, Problem: `the backup command failed ("` + password + `")`}
	w.annotate("a", map[string]string{volumebackup.StatusAnnotation: old.Encode()})
	for _, hasOutput := range []bool{true, false} { // the second election loses the output, but not the failure
		w.beginTerm(w.Service)
		testkit.Must(t, w.refresh(t.Context()))
		w.publish(t.Context())
		w.expectState("a", volumebackup.Failing, "before the upgrade")
		w.expectReaders(password, map[string]bool{clusterAdmin: hasOutput, tenant: hasOutput})
	}
}

func TestOnlyAdministratorsSeeWhereTheLocationIs(t *testing.T) {
	for name, breakLocation := range map[string]func(w *world) error{
		"a write fails": func(w *world) error {
			return os.WriteFile(w.store.Repository("a").Files.Address("snapshots"), nil, 0o600)
		},
		"it is emptied": func(w *world) error { return os.Remove(w.store.files.Address(markerFile)) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.addClaim("a", "n1", nil)
			w.publish(t.Context())
			testkit.Must(t, breakLocation(w))
			_, err := w.ask(tenant, holtapi.PathVolumeBackup, "claim=a")
			expectError(t, err, locationFailed)
			w.expectReaders(w.Address, map[string]bool{clusterAdmin: true})
			if problem := w.clusterProblem(); !strings.Contains(problem, w.Address) {
				t.Errorf("the cluster's problem is %q", problem)
			}
		})
	}
}
