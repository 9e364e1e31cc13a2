package operator

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/e2e/chaos/judge"
	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/contract/volumes/restorejournal"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/holtapi"
)

var (
	leases = coordinationv1.SchemeGroupVersion.WithResource("leases")
	// undoPoint finds the point with which the restore of a namespace offers to undo itself.
	undoPoint = regexp.MustCompile(`To undo this, run: holt namespace restore \S+ --point (\S+)`)
)

// withApp gives an action a new app, and checks afterward that the neighbor is untouched. It leaves the action out if the binary
// has no recovery points.
func withApp(do func(*run, context.Context, app)) func(*run, context.Context) {
	return withVolumeBackups(func(r *run, ctx context.Context) {
		if r.OtherBuild && !strings.Contains(string(r.mustQuery(ctx, "--help")), "  namespace ") {
			return
		}
		a, ok := r.newApp(ctx)
		if !ok {
			return
		}
		before := r.read(ctx, a.neighbor)
		do(r, ctx, a)
		r.expectUnchanged(ctx, before, a.neighbor)
	})
}

// takePoint returns the first complete point that it has taken, which may be one that was disturbed.
func (r *run) takePoint(ctx context.Context, a app) (first holtapi.RecoveryPoint, ok bool) {
	begun := time.Now()
	command := []string{"namespace", "backup", appNamespace}
	r.runWithKill(ctx, "take point", 2*time.Second, command...)
	if _, ok := r.insist(ctx, command...); !ok {
		return first, false
	}
	var points []holtapi.RecoveryPoint
	r.must(json.Unmarshal(r.mustQuery(ctx, "namespace", "backups", appNamespace, "-o", "json"), &points))
	for _, point := range points { // the newest comes first
		if point.Complete && point.Taken.After(begun) {
			first = point
		}
	}
	if first.ID == "" {
		r.record(ctx, judge.Violation{Kind: judge.UnreadableBackup, Subject: appNamespace, Evidence: "its new recovery point is not listed"})
	}
	return first, first.ID != ""
}

// takePointAndVerify checks that a point leaves its namespace alone, and restores one of its volumes into a new PVC.
func (r *run) takePointAndVerify(ctx context.Context, a app) {
	saved := r.read(ctx, a.claims...)
	point, ok := r.takePoint(ctx, a)
	if !ok {
		return
	}
	r.expectUnchanged(ctx, saved, a.claims...)
	r.change(ctx, a) // the pods must not stay frozen
	for _, c := range point.Claims {
		if c.Backup == nil {
			r.record(ctx, judge.Violation{Kind: judge.UnreadableBackup, Subject: c.Name, Evidence: "the point lacks it: " + c.Missing})
			return
		}
	}
	c := pick(r, point.Claims)
	backup := volumeBackup{c.Backup.ID, claim{appNamespace, c.Name}, saved.Data[c.Name]}
	restored := claim{appNamespace, r.newName("restored-")}
	r.finishRestore(ctx, restored, backup, backup.restoreCommand("--to", restored.name))
}

// goBackAndUndo takes a namespace back to a point, and then forward again with the point that the restore has taken.
func (r *run) goBackAndUndo(ctx context.Context, a app) {
	saved := r.read(ctx, a.claims...)
	point, ok := r.takePoint(ctx, a)
	if !ok {
		return
	}
	r.change(ctx, a)
	present := r.read(ctx, a.claims...)
	undo, ok := r.restoreNamespace(ctx, "restore in place", a, saved, present, "--point", point.ID)
	if !ok {
		return
	}
	if undo == "" {
		r.record(ctx, judge.Violation{Kind: judge.BadAdvice, Subject: appNamespace, Evidence: "its restore has no point that undoes it"})
		return
	}
	r.restoreNamespace(ctx, "restore in place", a, present, r.read(ctx, a.claims...), "--point", undo)
}

// restoreFromTrash must also bring back what is newer than the last point.
func (r *run) restoreFromTrash(ctx context.Context, a app) {
	if r.oneIn(2) {
		r.takePoint(ctx, a)
		r.change(ctx, a)
	}
	saved := r.read(ctx, a.claims...)
	r.deleteNamespace(ctx, appNamespace)
	r.restoreNamespace(ctx, "restore from trash", a, saved, judge.Namespace{})
}

// restoreFromPoint must prefer the point to the earlier namespaces with the same name, which are still in the trash.
func (r *run) restoreFromPoint(ctx context.Context, a app) {
	saved := r.read(ctx, a.claims...)
	if _, ok := r.takePoint(ctx, a); ok && r.deleteAndErase(ctx, a) {
		r.restoreNamespace(ctx, "restore from point", a, saved, judge.Namespace{})
	}
}

// copyNamespace makes a copy, and writes to it. Neither may change the original.
func (r *run) copyNamespace(ctx context.Context, a app) {
	original := r.read(ctx, a.claims...)
	stopped := judge.Namespace{Data: maps.Clone(original.Data), Objects: maps.Clone(original.Objects)}
	var duplicate app
	for _, c := range a.claims {
		duplicate.claims = append(duplicate.claims, claim{copyNamespace, c.name})
		delete(stopped.Objects, podKey(c))
		if c.statefulSet() != "" {
			stopped.Objects[statefulSetKey(c)] = judge.Object{Content: describeReplicas(0)}
		}
	}
	if _, ok := r.restoreNamespace(ctx, "copy", duplicate, stopped, judge.Namespace{}, "--into", copyNamespace); !ok {
		return
	}
	for _, c := range duplicate.claims {
		r.write(ctx, c, "")
	}
	r.expectUnchanged(ctx, original, a.claims...)
}

// restoreNamespace restores the app's namespace with a kill at each stage, and checks that the target ends up like saved. present is
// what the target has now, if it exists. It returns the point that undoes the restore.
//
// Before the command is repeated, the pods that are running write more. Those tokens are added to present if the restore has yet to
// replace the data, and otherwise to saved.
func (r *run) restoreNamespace(ctx context.Context, name string, target app, saved, present judge.Namespace,
	flags ...string) (undo string, ok bool) {
	namespace := target.claims[0].namespace
	var last restorejournal.Journal
	op := operation{name: name, resource: harness.Namespaces}
	op.args = append([]string{"namespace", "restore", appNamespace, "--yes"}, flags...)
	op.stage = func(ctx context.Context) stage {
		var live corev1.Namespace
		r.get(ctx, harness.Namespaces, "", namespace, &live)
		if journal, exists := restorejournal.Decode(live.Annotations); exists {
			last = journal
			return journal.Stage
		}
		if last.Stage == "" || last.Stage == restorejournal.Backup { // a restore whose backup fails removes its journal
			return starting
		}
		return finished
	}
	op.beforeRepeat = func(ctx context.Context) {
		if !r.oneIn(4) { // the next command would wait for 15 s, until the Lease has expired
			r.remove(ctx, leases, namespace, restorejournal.ConfigMap)
		}
		switch op.stage(ctx) {
		case starting, restorejournal.Backup:
			r.writeToRunning(ctx, target, present)
		case restorejournal.Workloads, restorejournal.Ready:
			r.writeToRunning(ctx, target, saved)
		}
	}
	out, ok := r.runWithKills(ctx, op)
	if !ok || !r.acceptNamespace(ctx, target, saved, present) {
		return "", false
	}
	r.writeToRunning(ctx, target, saved)
	if match := undoPoint.FindStringSubmatch(out); match != nil {
		return match[1], true
	}
	return last.Undo, true
}

// acceptNamespace checks a namespace that was just restored, and updates the ledger.
func (r *run) acceptNamespace(ctx context.Context, a app, saved, replaced judge.Namespace) bool {
	var restored judge.Namespace
	ok := r.expect(ctx, func() []judge.Violation {
		restored = r.read(ctx, a.claims...)
		return restored.RestoredFrom(saved)
	})
	if !ok {
		return false
	}
	for name, data := range restored.Data {
		r.ledger.Restore(replaced.Data[name], data, r.step)
		r.ledger.Keep(data)
	}
	r.report.Restores[r.action]++
	r.check(ctx)
	return true
}

// eraseNamespace first deletes one PVC by itself. The namespace did not have that one at its deletion, so its tokens stay owed.
func (r *run) eraseNamespace(ctx context.Context, a app) {
	r.deleteClaim(ctx, pick(r, a.claims))
	r.deleteAndErase(ctx, a)
}

// deleteAndErase deletes the app's namespace, and erases it from the trash.
func (r *run) deleteAndErase(ctx context.Context, a app) bool {
	var live corev1.Namespace
	r.get(ctx, harness.Namespaces, "", appNamespace, &live)
	var volumes []string
	for _, pvc := range r.claims(ctx, appNamespace) {
		volumes = append(volumes, pvc.Spec.VolumeName)
	}
	isListed := func() bool {
		var trash []holtapi.TrashedNamespace
		r.must(json.Unmarshal(r.mustQuery(ctx, "namespace", "trash", "-o", "json"), &trash))
		return slices.ContainsFunc(trash, func(n holtapi.TrashedNamespace) bool { return n.UID == live.UID })
	}
	r.deleteNamespace(ctx, appNamespace)
	harness.Sleep(ctx, calm) // the nodes report what has gone to the trash
	if !isListed() {
		r.record(ctx, judge.Violation{Kind: judge.Hidden, Subject: appNamespace, Evidence: "holt namespace trash does not list it"})
		return false
	}
	r.ledger.EraseVolumes(volumes, r.look(ctx))

	command := []string{"namespace", "trash", "empty", string(live.UID), "--yes"}
	out := r.runWithKill(ctx, "empty namespace trash", 300*time.Millisecond, command...)
	if isListed() {
		out, _ = r.insist(ctx, command...)
	}
	if strings.Contains(out, "To erase the remaining volumes later") {
		harness.Sleep(ctx, calm) // the restarted agent reports what it has erased
		for _, left := range judge.Erased(volumes, r.disks(ctx)) {
			r.insist(ctx, "volume", "trash", "empty", left.Subject, "--yes")
		}
	}
	return r.expect(ctx, func() []judge.Violation {
		violations := judge.Erased(volumes, r.disks(ctx))
		if isListed() {
			violations = append(violations, judge.Violation{Kind: judge.NotErased, Subject: appNamespace, Evidence: "it is still listed"})
		}
		return violations
	})
}

// restoreLostNode destroys the plain agent's machine, and restores all its volumes with one command. The app's pods stay, as they
// would after a real loss.
func (r *run) restoreLostNode(ctx context.Context, a app) {
	m := r.plainMachine()
	lost := m.node
	for _, c := range a.claims {
		r.move(ctx, c, lost)
		r.write(ctx, c, "")
	}
	for _, row := range r.rows(ctx) { // the command fails if a PVC on the node has no backup
		if row.Namespace != appNamespace && row.Claim != "" && !row.Unused() && slices.Contains(row.Nodes, lost) {
			r.deleteClaim(ctx, claim{row.Namespace, row.Claim})
		}
	}
	saved := r.read(ctx, a.claims...)
	if _, ok := r.takePoint(ctx, a); !ok || !r.replace(ctx, m, true) {
		return
	}
	r.check(ctx)

	op := operation{name: "restore lost node", resource: harness.Claims, namespace: appNamespace}
	op.args = []string{"volume", "restore", "--all", "--from", lost, "--node", m.node, "--yes"}
	op.stage = func(ctx context.Context) stage {
		pvcs := r.claims(ctx, appNamespace)
		isDeleted := func(pvc corev1.PersistentVolumeClaim) bool { return pvc.DeletionTimestamp != nil }
		isFilling := func(pvc corev1.PersistentVolumeClaim) bool { return volumebackup.IsRestoring(&pvc) }
		switch {
		case len(pvcs) < len(a.claims) || slices.ContainsFunc(pvcs, isDeleted):
			return claimDeleted
		case slices.ContainsFunc(pvcs, isFilling):
			return claimFilling
		}
		return starting
	}
	if _, ok := r.runWithKills(ctx, op); !ok {
		return
	}
	for _, c := range a.claims {
		if r.acceptRestore(ctx, c, volumeBackup{data: saved.Data[c.name]}, judge.Copy{}) {
			r.awaitOpen(ctx, c)
			r.write(ctx, c, "")
		}
	}
}

// awaitOpen waits until a restore that the cluster finishes by itself lets pods use the PVC.
func (r *run) awaitOpen(ctx context.Context, c claim) {
	err := await(ctx, r.Settle, "pods may use the PVC", func(context.Context) error {
		var pvc corev1.PersistentVolumeClaim
		if !r.get(ctx, harness.Claims, c.namespace, c.name, &pvc) {
			return errors.New("it does not exist")
		}
		if !open(&pvc) {
			return fmt.Errorf("it has the annotations %v", pvc.Annotations)
		}
		return nil
	})
	if err != nil {
		r.record(ctx, judge.Violation{Kind: judge.Stuck, Subject: c.String(), Evidence: err.Error()})
	}
}
