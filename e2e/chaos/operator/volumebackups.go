package operator

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/e2e/chaos/judge"
	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/holtapi"
)

// volumeBackup is a backup of a PVC, with the copy as it was at that time.
type volumeBackup struct {
	id    string
	claim claim
	data  judge.Copy
}

func (b volumeBackup) restoreCommand(flags ...string) []string {
	return append([]string{"volume", "restore", b.claim.name, "-n", b.claim.namespace, "--backup", b.id}, flags...)
}

// withVolumeBackups leaves an action out if the binary cannot back up volumes.
func withVolumeBackups(do func(*run, context.Context)) func(*run, context.Context) {
	return func(r *run, ctx context.Context) {
		if r.VolumeBackups {
			do(r, ctx)
		}
	}
}

// listVolumeBackups runs holt volume backups. No disk of the backups ever fails, so a damaged one is a violation.
func (r *run) listVolumeBackups(ctx context.Context) (claims []holtapi.BackedUpClaim) {
	out := r.mustQuery(ctx, "volume", "backups", "-A", "-o", "json")
	if err := json.Unmarshal(out, &claims); err != nil {
		r.must(fmt.Errorf("reading the output of holt volume backups: %w", err))
	}
	for _, c := range claims {
		for _, backup := range c.Backups {
			if backup.Damaged {
				r.record(ctx, judge.Violation{Kind: judge.UnreadableBackup, Subject: backup.Repository, Evidence: "it is marked as damaged"})
			}
		}
	}
	return claims
}

// maybeDisturb runs a command in half of the cases, and then kills either the command, the leader or the given host's process.
// The caller has to repeat the command.
func (r *run) maybeDisturb(ctx context.Context, host string, args ...string) {
	if r.oneIn(2) {
		return
	}
	const command = "the command"
	victim := pick(r, []string{command, host, r.leader(ctx)})
	r.during(ctx, args, func(process *background) {
		harness.Sleep(ctx, time.Duration(r.random.IntN(1500))*time.Millisecond) // restic takes about a second to start
		if victim == command {
			r.say("kill -9 the command")
			process.signal(os.Kill)
			return
		}
		r.killAndRestart(ctx, victim)
	})
}

// backUpVolume returns the first backup that it has taken, which may be one that was disturbed.
func (r *run) backUpVolume(ctx context.Context, c claim) (first volumeBackup, ok bool) {
	data, ok := usable(r.look(ctx), c)
	if !ok {
		return first, false
	}
	begun := time.Now()
	command := []string{"volume", "backup", c.name, "-n", c.namespace}
	r.maybeDisturb(ctx, data.Host, command...)
	if _, ok := r.insist(ctx, command...); !ok {
		return first, false
	}
	for _, listed := range r.listVolumeBackups(ctx) {
		for _, backup := range listed.Backups { // the newest comes first
			if backup.Volume == data.Volume && backup.Taken.After(begun) {
				first = volumeBackup{backup.ID, c, data}
				r.volumeBackups = append(r.volumeBackups, first)
			}
		}
	}
	if first.id == "" {
		r.record(ctx, judge.Violation{Kind: judge.UnreadableBackup, Subject: c.String(), Evidence: "its new backup is not listed"})
	}
	return first, first.id != ""
}

func (r *run) backUpAnyVolume(ctx context.Context) {
	r.backUpVolume(ctx, r.usedClaim(ctx, r.anyClass()))
}

// anyVolumeBackup returns a backup of any age, so its PVC may have been moved, deleted or undone by a restore of the state.
func (r *run) anyVolumeBackup(ctx context.Context) (volumeBackup, bool) {
	if len(r.volumeBackups) == 0 {
		return r.backUpVolume(ctx, r.usedClaim(ctx, r.anyClass()))
	}
	return pick(r, r.volumeBackups), true
}

// prepareRestore returns a new PVC and its machine, and the command that restores a backup into it.
func (r *run) prepareRestore(ctx context.Context, backup volumeBackup) (claim, *machine, []string) {
	r.makeRoom(ctx)
	c := claim{backup.claim.namespace, r.newName("restored-")}
	r.ensureNamespace(ctx, c.namespace)
	m := pick(r, r.machines)
	return c, m, backup.restoreCommand("--to", c.name, "--node", m.node, "--storage-class", r.anyClass())
}

// finishRestore runs the command only if the PVC does not exist yet, because the cluster continues a restore by itself.
func (r *run) finishRestore(ctx context.Context, c claim, backup volumeBackup, command []string) bool {
	err := await(ctx, timeout, "the restore has finished", func(context.Context) error {
		var pvc corev1.PersistentVolumeClaim
		if !r.get(ctx, harness.Claims, c.namespace, c.name, &pvc) {
			_, err := r.holt(ctx, command...)
			return err
		}
		if volumebackup.IsRestoring(&pvc) {
			return fmt.Errorf("its status is %+v", volumebackup.StatusOf(&pvc))
		}
		return nil
	})
	if err != nil {
		r.record(ctx, judge.Violation{Kind: judge.Stuck, Subject: c.String(), Evidence: err.Error()})
		return false
	}
	return r.acceptRestore(ctx, c, backup, judge.Copy{})
}

// awaitTokens waits until a PVC is healthy, and has exactly the tokens of one of the given copies.
func (r *run) awaitTokens(ctx context.Context, c claim, allowed ...judge.Copy) (data judge.Copy, ok bool) {
	err := await(ctx, r.Settle, "the PVC has the right data", func(context.Context) error {
		view := r.look(ctx)
		data, ok = usable(view, c)
		if !ok {
			return fmt.Errorf("holt volume list shows %v", view.Rows)
		}
		if !slices.ContainsFunc(allowed, data.SameTokens) {
			return fmt.Errorf("found %s, and expected the tokens of %v", data, allowed)
		}
		return nil
	})
	if err != nil {
		r.record(ctx, judge.Violation{Kind: judge.WrongRestore, Subject: c.String(), Evidence: err.Error()})
	}
	return data, err == nil
}

// acceptRestore checks a PVC that was just restored, and updates the ledger. replaced is the data that the PVC had before, if any.
func (r *run) acceptRestore(ctx context.Context, c claim, backup volumeBackup, replaced judge.Copy) bool {
	restored, ok := r.awaitTokens(ctx, c, backup.data)
	if ok {
		r.ledger.Restore(replaced, restored, r.step)
		r.report.Restores[r.action]++
	}
	return ok
}

func (r *run) restoreVolume(ctx context.Context) {
	backup, ok := r.anyVolumeBackup(ctx)
	if !ok {
		return
	}
	c, m, command := r.prepareRestore(ctx, backup)
	r.maybeDisturb(ctx, m.host, command...)
	if r.finishRestore(ctx, c, backup, command) {
		r.write(ctx, c, "")
	}
}

// restoreInPlace takes a PVC back to a backup, and sometimes moves it first. An interrupted restore must leave all the old data
// or all the new data.
func (r *run) restoreInPlace(ctx context.Context) {
	c := r.usedClaim(ctx, r.anyClass())
	if _, ok := r.backUpVolume(ctx, c); !ok {
		return
	}
	backup := pick(r, slices.DeleteFunc(slices.Clone(r.volumeBackups), func(b volumeBackup) bool { return b.claim != c }))
	r.write(ctx, c, "")
	if r.oneIn(3) {
		r.moveAway(ctx, c)
	}
	r.stopPod(ctx, c)
	old, ok := r.awaitUsable(ctx, c, judge.Stuck)
	if !ok {
		return
	}
	command := backup.restoreCommand("--in-place", "--no-backup", "--yes")
	r.maybeDisturb(ctx, old.Host, command...)
	if _, ok := r.awaitTokens(ctx, c, old, backup.data); !ok {
		return
	}
	if _, ok := r.insist(ctx, command...); ok && r.acceptRestore(ctx, c, backup, old) {
		r.write(ctx, c, "")
	}
}

// restoreLostVolume restores a PVC in place after its disk was destroyed.
func (r *run) restoreLostVolume(ctx context.Context) {
	c := r.newClaim(ctx, r.anyClass(), nil)
	r.write(ctx, c, r.anyNode())
	r.awaitUsable(ctx, c, judge.Stuck)
	backup, ok := r.backUpVolume(ctx, c)
	if !ok {
		return
	}
	r.stopPod(ctx, c)
	r.loseVolumes(ctx, r.machineOf(backup.data.Node))
	r.check(ctx)
	if _, ok := r.insist(ctx, backup.restoreCommand("--in-place", "--yes")...); ok && r.acceptRestore(ctx, c, backup, judge.Copy{}) {
		r.write(ctx, c, "")
	}
}

// restoreDuringVolumeRestore brings back a PVC's request to be restored, after its pod has written more. Serving the request
// again must not cost those writes.
func (r *run) restoreDuringVolumeRestore(ctx context.Context) {
	backup, ok := r.anyVolumeBackup(ctx)
	if !ok {
		return
	}
	c, _, command := r.prepareRestore(ctx, backup)
	var state string
	r.during(ctx, command, func(*background) {
		end := time.Now().Add(shortWait)
		for r.volumeOf(ctx, c) == "" && time.Now().Before(end) && ctx.Err() == nil {
			harness.Sleep(ctx, 20*time.Millisecond)
		}
		state = r.save(ctx)
	})
	if !r.finishRestore(ctx, c, backup, command) {
		return
	}
	r.write(ctx, c, "")
	volume := r.volumeOf(ctx, c)
	r.restore(ctx, state)
	r.repair(ctx, c, volume)
}
