package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/e2e/chaos/judge"
	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/localcluster"
)

const (
	// backupsDir is the value of --backup-to, relative to the run's directory.
	backupsDir     = "backups"
	backupInterval = 10 * time.Second
	// maxRetention bounds the number of databases that the end of a run has to restore.
	maxRetention  = 2 * time.Minute
	databaseClaim = "data-db-0"
	// firstRestoredPort is the host port of the first restored database.
	firstRestoredPort = 15432
)

// backupSchedule returns the servers' flags for a run of this length. Backups expire early enough to be pruned during the run.
func backupSchedule(length time.Duration) map[string]string {
	retention := min(length/4, maxRetention)
	return map[string]string{
		"snapshot-interval":      backupInterval.String(),
		"snapshot-s3-keep":       "1", // each backup of the state keeps a backup of the volume from expiring
		"backup-keep-all":        retention.String(),
		"backup-keep-daily":      "0",
		"backup-keep-weekly":     "0",
		"backup-verify-interval": "1m",
	}
}

// backups follows the backups of the database's volume.
type backups struct {
	cluster *harness.Cluster
	dir     string
	// taken has the times of all backups that the run has seen, by their IDs.
	taken map[string]time.Time
}

// exportKeys marks the keys as exported, because no PVC counts as Protected before that.
func (b *backups) exportKeys(ctx context.Context) error {
	return harness.Await(ctx, "the keys are exported", func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		var ring encryption.Ring
		if err := b.cluster.FailoverAPI.Do(ctx, client.Request{Method: http.MethodGet, Path: holtapi.PathKeyRing}, &ring); err != nil {
			return err
		}
		marks := holtapi.KeyMarks{Exported: ring.IDs()}
		return b.cluster.FailoverAPI.Do(ctx, client.Request{Method: http.MethodPost, Path: holtapi.PathKeyMarks, Query: marks.Query()}, nil)
	})
}

// list returns the database's claim with its backups.
func (b *backups) list(ctx context.Context) (holtapi.BackedUpClaim, error) {
	var claims []holtapi.BackedUpClaim
	err := harness.Await(ctx, "the backups are listed", func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		return b.cluster.FailoverAPI.Do(ctx, client.Request{Method: http.MethodGet, Path: holtapi.PathVolumeBackups}, &claims)
	})
	if err != nil {
		return holtapi.BackedUpClaim{}, err
	}
	i := slices.IndexFunc(claims, func(c holtapi.BackedUpClaim) bool { return c.Name == databaseClaim && c.Protection != nil })
	if i < 0 {
		return holtapi.BackedUpClaim{}, fmt.Errorf("the list of backups lacks the PVC %s: %+v", databaseClaim, claims)
	}
	for _, backup := range claims[i].Backups {
		b.taken[backup.ID] = backup.Taken
	}
	return claims[i], nil
}

// check fails if a backup is marked as damaged, or if a pod stays frozen. It follows each step, because damaged backups expire too.
func (b *backups) check(ctx context.Context) error {
	claim, err := b.list(ctx)
	if err != nil {
		return err
	}
	for _, backup := range claim.Backups {
		if backup.Damaged {
			return fmt.Errorf("backup %s is marked as damaged: %s", backup.ID, claim.Protection.Warning)
		}
	}
	return harness.Await(ctx, "nothing is frozen", func(context.Context) error { return nothingFrozen(b.cluster) })
}

func nothingFrozen(c *harness.Cluster) error {
	for _, host := range hostsOf(c) {
		groups, err := localcluster.Cgroups(c.Local, host.Name)
		if err != nil {
			return err
		}
		for dir := range groups {
			// Each version of cgroups has only one of these files.
			for _, name := range []string{"freezer.self_freezing", "cgroup.freeze"} {
				state, err := os.ReadFile(filepath.Join(dir, name))
				if err == nil && strings.TrimSpace(string(state)) == "1" {
					return fmt.Errorf("%s is frozen", dir)
				}
			}
		}
	}
	return nil
}

// awaitRecovery waits until the schedule has taken a good backup after the given time, and has pruned the repository.
func (b *backups) awaitRecovery(ctx context.Context, healed time.Time) error {
	return harness.AwaitCommand(ctx, "the backups work again", func(ctx context.Context) error {
		claim, err := b.list(ctx)
		if err != nil {
			return err
		}
		p := claim.Protection
		if p.State != volumebackup.Protected || p.Warning != "" || !p.LastGood.After(healed) {
			return fmt.Errorf("the faults ended at %s, and the status of the PVC is %+v", healed.Format(time.TimeOnly), *p)
		}
		return b.checkPruned(claim.Backups[0].Repository)
	})
}

// checkPruned reads the catalog, because the API does not show prunes.
func (b *backups) checkPruned(repository string) error {
	files, _ := filepath.Glob(filepath.Join(b.dir, "*", "*", "_catalog", "repository-"+repository+".json")) // the pattern is valid
	if len(files) != 1 {
		return fmt.Errorf("the catalog has %d records of the repository %s", len(files), repository)
	}
	data, err := os.ReadFile(files[0])
	if err != nil {
		return err
	}
	var record struct{ Pruned time.Time }
	if err := json.Unmarshal(data, &record); err != nil {
		return err
	}
	if record.Pruned.IsZero() {
		return fmt.Errorf("the repository has never been pruned: %s", data)
	}
	return nil
}

// previous returns the time of the last backup before this one, which cannot have begun earlier. A backup's own time is no
// such bound, because a fault can delay the message from which the leader takes it.
func (b *backups) previous(backup holtapi.VolumeBackup) (latest time.Time) {
	for _, taken := range b.taken {
		if taken.Before(backup.Taken) && taken.After(latest) {
			latest = taken
		}
	}
	return latest
}

// exclude keeps the schedule from backing up a claim.
func (b *backups) exclude(ctx context.Context, claim string) error {
	patch := fmt.Appendf(nil, `{"metadata": {"annotations": {%q: "false"}}}`, volumebackup.IncludeAnnotation)
	return harness.Await(ctx, claim+" is excluded from backups", func(ctx context.Context) error {
		return b.cluster.FailoverAPI.Patch(ctx, harness.Claims, namespace, claim, "", types.MergePatchType, patch, &corev1.PersistentVolumeClaim{})
	})
}

// verifyBackups ends a run. It restores every backup that is still listed, and compares its rows with the acknowledged ones.
// The database has had its table since prepared.
func (r *run) verifyBackups(ctx context.Context, prepared time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, 2*patience)
	defer cancel()
	if err := r.backups.awaitRecovery(ctx, r.healed); err != nil {
		return err
	}
	r.say("the schedule has taken a new backup, and has pruned the repository")
	lastID, lastBegun, err := r.backUpWhileWriting(ctx)
	if err != nil {
		return err
	}
	// A newer backup would make the listed ones expire.
	if err := r.backups.exclude(ctx, databaseClaim); err != nil {
		return err
	}
	claim, err := r.backups.list(ctx)
	if err != nil {
		return err
	}
	r.say("restoring the %d backups that are left of at least %d", len(claim.Backups), len(r.backups.taken))
	failures := make([]error, len(claim.Backups))
	var restores sync.WaitGroup
	for n, backup := range claim.Backups {
		span := judge.Backup{Begun: r.backups.previous(backup), Taken: backup.Taken}
		if backup.ID == lastID {
			span.Begun = lastBegun
		}
		restores.Go(func() {
			failures[n] = r.restoreBackup(ctx, n, backup.ID)
			if failures[n] == nil && backup.Taken.After(prepared) { // an earlier backup may have caught initdb at work
				failures[n] = r.verifyRows(ctx, n, span)
			}
		})
	}
	restores.Wait()
	r.say("the restores have finished")
	return errors.Join(r.failuresOfListed(ctx, claim.Backups, failures), r.backups.check(ctx))
}

// failuresOfListed leaves out the failures of backups that have expired before their restore began. That can happen to a backup
// that only an old backup of the state was keeping.
func (r *run) failuresOfListed(ctx context.Context, restored []holtapi.VolumeBackup, failures []error) error {
	now, err := r.backups.list(ctx)
	for n, backup := range restored {
		isListed := slices.ContainsFunc(now.Backups, func(other holtapi.VolumeBackup) bool { return other.ID == backup.ID })
		switch {
		case failures[n] == nil:
		case errors.Is(failures[n], errNotRestored) && !isListed && n > 0:
			r.say("backup %s has expired before its restore", backup.ID)
		default:
			err = errors.Join(err, fmt.Errorf("backup %s from %s: %w", backup.ID, backup.Taken.Local().Format(time.TimeOnly), failures[n]))
		}
	}
	return err
}

// backUpWhileWriting takes the one backup whose beginning the run knows exactly.
func (r *run) backUpWhileWriting(ctx context.Context) (id string, begun time.Time, err error) {
	if err := r.rows.writeNext(ctx); err != nil {
		return "", begun, err
	}
	stop := startClients(ctx, r.workloads, r.rows)
	begun = time.Now()
	err = runHolt(ctx, r.cluster, "", "volume", "backup", databaseClaim, "-n", namespace)
	stop()
	if err != nil {
		return "", begun, err
	}
	claim, err := r.backups.list(ctx)
	if err != nil {
		return "", begun, err
	}
	if len(claim.Backups) == 0 {
		return "", begun, errors.New("holt volume backup has succeeded, but no backup is listed")
	}
	return claim.Backups[0].ID, begun, nil
}

var errNotRestored = errors.New("the restore has failed")

// restoredPlace returns the PVC and the host for the nth backup. The host is a server, because the worker's disk is small.
func (r *run) restoredPlace(n int) (string, localcluster.Host) {
	return "restored-" + strconv.Itoa(n), r.cluster.Servers()[n%servers]
}

func (r *run) restoreBackup(ctx context.Context, n int, id string) error {
	name, host := r.restoredPlace(n)
	err := runHolt(ctx, r.cluster, "", "volume", "restore", databaseClaim, "-n", namespace, "--backup", id, "--to", name, "--node", host.Name)
	if err != nil {
		return fmt.Errorf("%w: %w", errNotRestored, err)
	}
	return r.backups.exclude(ctx, name)
}

// verifyRows starts PostgreSQL on the nth restored backup, and judges its rows.
func (r *run) verifyRows(ctx context.Context, n int, span judge.Backup) error {
	name, host := r.restoredPlace(n)
	port := firstRestoredPort + n
	if err := r.startDatabase(ctx, name, port); err != nil {
		return err
	}
	var keys []string
	err := harness.AwaitCommand(ctx, "the database "+name+" answers", func(ctx context.Context) (err error) {
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		keys, err = query(ctx, net.JoinHostPort(host.Address, strconv.Itoa(port)), "select n from written")
		return err
	})
	if err != nil {
		return err
	}
	stored, err := r.rows.parse(keys)
	if err != nil {
		return err
	}
	if violations := r.rows.writes.BackupViolations(span, stored); len(violations) > 0 {
		return errors.New(strings.Join(violations, "; "))
	}
	return nil
}

// startDatabase starts a pod like db-0 on the claim with the given name.
func (r *run) startDatabase(ctx context.Context, name string, port int) error {
	var original corev1.Pod
	if err := r.cluster.FailoverAPI.Get(ctx, harness.PodsKind, namespace, "db-0", &original); err != nil {
		return err
	}
	postgres := original.Spec.Containers[0]
	pod := harness.PodWithClaim(name, corev1.Container{Image: postgres.Image, Command: postgres.Command, Env: postgres.Env,
		Ports: []corev1.ContainerPort{{ContainerPort: 5432, HostPort: int32(port)}}})
	pod.Namespace = namespace
	return r.cluster.FailoverAPI.Create(ctx, harness.PodsKind, pod)
}
