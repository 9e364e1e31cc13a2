package volumes

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/plaintext"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/backup/volumes/catalog"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

const (
	// source is the name under which the service writes objects and Events.
	source     = "volume-backups"
	configMaps = "configmaps"
	// joinTimeout is how long restored claims wait for another node to join.
	joinTimeout = 10 * time.Minute

	deleteSettingsCommand = "kubectl delete configmap " + volumebackup.SettingsName + " -n " + volumebackup.SettingsNamespace
)

var settingsKey = fsm.Key{Resource: configMaps, Namespace: volumebackup.SettingsNamespace, Name: volumebackup.SettingsName}

// settingsIn is false if the cluster has no settings.
func settingsIn(v fsm.View) (volumebackup.Settings, bool) {
	o, exists := v.Get(settingsKey)
	if !exists {
		return volumebackup.Settings{}, false
	}
	return volumebackup.SettingsOf(o.Value.(*corev1.ConfigMap)), true
}

// planSettings creates or updates the ConfigMap, unless it is up to date.
func planSettings(plan *controllers.Plan, v fsm.View, settings volumebackup.Settings) {
	o, exists := v.Get(settingsKey)
	if !exists {
		meta := metav1.ObjectMeta{Namespace: settingsKey.Namespace, Name: settingsKey.Name}
		plan.Create(configMaps, &corev1.ConfigMap{ObjectMeta: meta, Data: settings.Data()})
		return
	}
	if stored := o.Value.(*corev1.ConfigMap); !maps.Equal(stored.Data, settings.Data()) {
		next := stored.DeepCopy()
		next.Data = settings.Data()
		plan.Update(configMaps, next)
	}
}

func write(ctx context.Context, writer controllers.Writer, plan controllers.Plan) error {
	if len(plan.Changes) == 0 {
		return nil
	}
	return errors.Join(writer.Write(ctx, source, plan.Changes)...)
}

// reportMissingSetting tells the users if the cluster has been taking backups, but this leader does not.
func (s *Service) reportMissingSetting(ctx context.Context, writer controllers.Writer) {
	for {
		v := s.State.View()
		settings, configured := settingsIn(v)
		if !configured {
			return
		}
		settings.Problem = s.errOff().Error()
		var plan controllers.Plan
		planSettings(&plan, v, settings)
		if err := write(ctx, writer, plan); err == nil || !sleep.For(ctx, tick) {
			return
		}
	}
}

// publish brings the settings and the status of each claim up to date. The next call repeats a write that has failed.
func (t *term) publish(ctx context.Context) {
	t.publishing.Lock()
	defer t.publishing.Unlock()
	v := t.State.View()
	now := time.Now()
	var plan controllers.Plan
	planSettings(&plan, v, t.settings(v, now))
	t.planClaims(&plan, v, now)
	if err := write(ctx, t.writer, plan); err != nil && ctx.Err() == nil {
		t.Log.Debug("cannot write the status of the backups; will retry", "error", err)
	}
}

func (t *term) settings(v fsm.View, now time.Time) volumebackup.Settings {
	settings, _ := settingsIn(v)
	if settings.Location != t.Address {
		settings = volumebackup.Settings{Location: t.Address, Since: now.UTC().Truncate(time.Second)}
	}
	settings.Interval = metav1.Duration{Duration: t.Interval}
	err := t.usable()
	if errors.Is(err, errNotLoaded) {
		return settings
	}
	settings.Used = settings.Used || err == nil
	settings.Missing = errors.Is(err, errMissing)
	if unreadable := t.store.Catalog.Contents().Unreadable; err == nil && len(unreadable) > 0 {
		err = fmt.Errorf("the list of backups has damaged files (%d in all), so some backups may be missing from it; repair or delete "+
			"those files. The first is %w", len(unreadable), unreadable[0])
	}
	settings.PointProblem = t.pointProblem(v)
	settings.Problem = t.locationProblem()
	if err != nil {
		settings.Problem = plaintext.Clip(err.Error(), maxProblem, "...")
	}
	return settings
}

func (t *term) planClaims(plan *controllers.Plan, v fsm.View, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.loaded {
		return // without the catalog, every claim would seem to have no backup
	}
	contents := t.store.Catalog.Contents()
	tried := map[goal]bool{}
	for claim := range claimsIn(v, "") {
		status, isTried := t.statusOf(v, contents, claim)
		status.OutputIsSeparate = status.Problem != ""
		tried[goalOf(claim)] = isTried
		before := volumebackup.StatusOf(claim)
		isEmpty := status == volumebackup.Status{Claim: claim.UID}
		text := status.Encode()
		if isEmpty {
			text = ""
		}
		wait := claim.Annotations[volumebackup.WaitForNodesAnnotation]
		stopsWaiting := wait != "" && nodesHaveJoined(v, wait, now)
		if text == claim.Annotations[volumebackup.StatusAnnotation] && !stopsWaiting {
			continue
		}

		next := claim.DeepCopy()
		volumeutil.Annotate(next, volumebackup.StatusAnnotation, text)
		if isEmpty {
			delete(next.Annotations, volumebackup.StatusAnnotation)
		}
		if stopsWaiting {
			delete(next.Annotations, volumebackup.WaitForNodesAnnotation)
		}
		plan.Update(volumeutil.Claims, next)
		if status.Problem != "" && status.Problem != before.Problem {
			plan.Report(volumeutil.Claims, claim, corev1.EventTypeWarning, failureReason(claim), status.Problem)
		}
	}
	maps.DeleteFunc(t.failures, func(g goal, _ failure) bool { return !tried[g] })
}

func failureReason(claim *corev1.PersistentVolumeClaim) string {
	if volumebackup.IsRestoring(claim) {
		return "VolumeRestoreFailed"
	}
	return "VolumeBackupFailed"
}

// statusOf also reports whether the leader tries to back up or restore the claim. It must be called with mu held.
func (t *term) statusOf(v fsm.View, contents *catalog.Contents, claim *corev1.PersistentVolumeClaim) (_ volumebackup.Status, isTried bool) {
	status := volumebackup.Status{Claim: claim.UID}
	last := t.failures[goalOf(claim)]
	if request, restoring := volumebackup.RestoreOf(claim); restoring {
		entry, err := t.requestedEntry(v, claim, request)
		status.Problem = last.message
		if err != nil {
			status.Problem = err.Error()
		}
		status.TotalBytes = entry.Volume.Bytes
		if running := t.restores[claim.UID]; running != nil {
			status.RestoredBytes = min(running.done, status.TotalBytes)
		}
		return status, true
	}
	held, included := includedTarget(v, claim)
	switch {
	case included && volumeutil.Node(v, held.node) == nil:
		status.Problem = errNoNode(claim).Error()
		status.Unprotected = true
	case included:
		status.Problem = last.messageWithAdvice(claim.Namespace)
		status.Unprotected = last.unprotected
	}
	pv := volumeOf(v, claim)
	if pv == nil {
		return status, included
	}
	if entry, ok := contents.LastGood(pv.Name); ok {
		status.LastGood = entry.Backup.Taken.Truncate(time.Second)
		status.Verified = contents.Repositories[entry.Volume.Repository].Verified.Truncate(time.Second)
		status.Dump = entry.Volume.Dump
	}
	status.Warning = t.warningFor(contents, pv.Name)
	if included {
		t.describeSchedule(v, claim, &status)
	}
	return status, included
}

// warningFor describes a problem with the repositories that hold a volume's backups. It must be called with mu held.
func (t *term) warningFor(contents *catalog.Contents, volume string) string {
	for _, entry := range contents.Of(volume) {
		name := entry.Volume.Repository
		if entry.Damaged {
			return fmt.Sprintf("the backups up to %s may not be restorable (%s), so new backups go to another repository; "+
				"check the storage at --backup-to, and once you no longer want to try any of them, run: holt volume forget %s",
				entry.Backup.Taken.Format(time.RFC3339), contents.Repositories[name].Damage, catalog.VolumeOf(name))
		}
		for _, task := range tasks {
			if last, failed := t.repositoryFailures[chore{task, name}]; failed {
				return fmt.Sprintf("the repository of its backups could not be %s: %s", task, last.message)
			}
		}
	}
	return ""
}

// nodesHaveJoined reports whether a restored cluster has as many nodes as it is waiting for, or is unlikely to get more.
func nodesHaveJoined(v fsm.View, expected string, now time.Time) bool {
	ready := 0
	var lastJoined time.Time
	for o := range v.List("nodes", "") {
		node := o.Value.(*corev1.Node)
		if podrules.NodeReady(node) && !node.Spec.Unschedulable {
			ready++
		}
		if node.CreationTimestamp.After(lastJoined) {
			lastJoined = node.CreationTimestamp.Time
		}
	}
	count, _ := strconv.Atoi(expected) // a malformed number waits for one node
	return ready > 0 && (ready >= count || now.Sub(lastJoined) > joinTimeout)
}
