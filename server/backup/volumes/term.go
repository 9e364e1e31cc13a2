package volumes

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/backup/location"
	"github.com/holt-project/holt/server/backup/volumes/catalog"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

const (
	// tick is the longest that a loop waits before it looks for work, and minTick is the shortest.
	tick    = 2 * time.Second
	minTick = 200 * time.Millisecond
	// refreshInterval is how often the catalog is listed, which shows whether the location still works. refreshRetry is the
	// delay after a failure. Neither is longer than the interval of the backups.
	refreshInterval = 5 * time.Minute
	refreshRetry    = 10 * time.Second
	// saveStateInterval is the least time between two extra backups of the state.
	saveStateInterval = 10 * time.Minute

	// markerFile shows that a location is the one that the cluster has been using.
	markerFile = "README"
	markerText = "Each directory here is a restic repository with the backups of one volume of a Holt cluster, or of the objects of one namespace.\n" +
		"The files in _catalog say which claim each volume belongs to. Do not remove this file.\n"
)

// errNotLoaded is the state of a term until it has read the catalog.
var errNotLoaded = errors.New("the leader has not read the list of backups yet; try again in a moment")

// errMissing is the state of a term whose location has been emptied or replaced.
var errMissing = errors.New("lacks the backups that were written there")

// term is the work of one leadership.
type term struct {
	*Service
	ctx    context.Context
	writer controllers.Writer
	store  Store
	turns  turns
	slots  slots
	// objectUploads is a semaphore.
	objectUploads chan struct{}
	// sessions has a *nodeSession for each repository that a node's job is using, by its ID.
	sessions sync.Map
	// leftovers has the repositories with data of failed backups, and the time.Time at which each is to be pruned.
	leftovers sync.Map
	shares    shares
	// room is Location.Room, unless a test replaces it.
	room func() (room, diskSize int64, isKnown bool)
	// stateIsBehind says that the newest backup of the state may lack a claim that has a backup, or still have a deleted namespace.
	stateIsBehind atomic.Bool
	// withPoints has the namespaces that existed and had a point at the last pass. Only the main loop uses it.
	withPoints sets.Set[types.UID]
	workers    sync.WaitGroup
	// publishing is held while the status is written, so that an older status cannot follow a newer one.
	publishing sync.Mutex

	mu sync.Mutex // guards the rest
	// locationErr is why the location cannot be used. Nothing starts until a refresh has cleared it.
	locationErr error
	// loaded says that the catalog has been read at least once.
	loaded bool
	// failures has the last failure of each goal that is not reached yet, and repositoryFailures has that of each chore.
	failures           map[goal]failure
	repositoryFailures map[chore]failure
	// points is indexed by namespace, and queued has the claims whose scheduled backup outside a point is waiting or running.
	points map[types.UID]*pointState
	queued map[types.UID]bool
	// restores has the running restores by claim.
	restores        map[types.UID]*runningRestore
	restoreRotation rotation
	// suspects has the repositories with which restic has failed, and which are therefore verified early. verifiedEarly has
	// the last such time for each, because a failure that keeps recurring must not keep reading the whole repository.
	suspects      map[string]bool
	verifiedEarly map[string]time.Time
}

// goal is what the leader tries to do with a claim. When that changes, an earlier failure neither shows nor delays anything.
type goal struct {
	claim types.UID
	// restore is the text of the claim's request. It is empty if the goal is a backup.
	restore string
}

func goalOf(claim *corev1.PersistentVolumeClaim) goal {
	if volumebackup.IsRestoring(claim) {
		return goal{claim: claim.UID, restore: claim.Annotations[volumebackup.RestoreAnnotation]}
	}
	return goal{claim: claim.UID}
}

func newTerm(ctx context.Context, s *Service, writer controllers.Writer) *term {
	t := &term{
		Service:            s,
		ctx:                ctx,
		room:               s.Location.Room,
		writer:             writer,
		locationErr:        errNotLoaded,
		failures:           map[goal]failure{},
		repositoryFailures: map[chore]failure{},
		objectUploads:      make(chan struct{}, maxObjectUploads),
		points:             map[types.UID]*pointState{},
		queued:             map[types.UID]bool{},
		restores:           map[types.UID]*runningRestore{},
		suspects:           map[string]bool{},
		verifiedEarly:      map[string]time.Time{},
	}
	t.store = NewStore(s.Location.Guarded(t.mayChangeLocation), s.Restic)
	// A failure stays visible after an election, until an attempt has succeeded.
	for claim := range claimsIn(s.State.View(), "") {
		if status := volumebackup.StatusOf(claim); status.Problem != "" {
			t.failures[goalOf(claim)] = storedFailure(claim, status)
		}
	}
	return t
}

// run returns when ctx has ended and all work has stopped.
func (t *term) run(ctx context.Context) {
	defer t.workers.Wait()
	t.workers.Go(func() { t.keepRefreshing(ctx) })
	t.workers.Go(func() { t.keepStateSaved(ctx) })
	t.workers.Go(func() { t.repeat(ctx, t.updateKeys) })
	t.workers.Go(func() { t.repeat(ctx, t.verifyRepositories) })
	t.workers.Go(func() { t.keepPruning(ctx) })
	for {
		began := time.Now()
		view := t.State.View()
		if t.usable() == nil {
			t.startRestores(ctx)
			t.startBackups(ctx, view)
			t.noteDeletedNamespaces(view)
		}
		t.publish(ctx)
		// Each pass looks at every claim. Rest in between, so that a stream of changes takes at most a tenth of a core.
		if !sleep.For(ctx, max(minTick, 9*time.Since(began))) {
			return
		}
		waiting, cancel := context.WithTimeout(ctx, tick)
		_ = t.State.WaitChange(waiting, view.Revision(), volumeutil.Claims) // reaching the timeout is not a failure
		cancel()
	}
}

// repeat calls step at every tick while the location is usable.
func (t *term) repeat(ctx context.Context, step func(context.Context)) {
	for sleep.For(ctx, tick) {
		if t.usable() == nil {
			step(ctx)
		}
	}
}

// usable returns nil if the catalog is loaded, and the location has worked at the last refresh.
func (t *term) usable() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.locationErr
}

// keepRefreshing wakes up more often than it refreshes, because a request or a write may find the location unusable too.
func (t *term) keepRefreshing(ctx context.Context) {
	var refreshed time.Time
	for {
		if t.usable() != nil || time.Since(refreshed) >= min(refreshInterval, t.Interval) {
			refreshed = time.Now()
			if err := t.refresh(ctx); err != nil && ctx.Err() == nil {
				t.Log.Error("cannot back up volumes; retrying", "error", err)
			}
		}
		if !sleep.For(ctx, min(refreshRetry, t.Interval)) {
			return
		}
	}
}

// refresh checks the location and loads the catalog.
func (t *term) refresh(ctx context.Context) error {
	err := t.Restic.Check(ctx)
	if err == nil {
		err = t.ensureMarker(ctx)
	}
	before := t.State.View()
	if err == nil {
		err = t.store.Catalog.Load(ctx)
	}
	if err == nil {
		t.noteVanishedBackups(before)
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return t.noteLocation(err)
}

// noteVanishedBackups reports the claims whose last good backup has left the catalog, and makes their next backup due. That
// happens if somebody replaces the location's content with an older copy. It goes by the claims' status, because that outlives
// a leader, so before must be a view from before the catalog was loaded.
func (t *term) noteVanishedBackups(before fsm.View) {
	if !t.hasUsedLocation(before) {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	contents := t.store.Catalog.Contents()
	for claim := range claimsIn(before, "") {
		held, included := includedTarget(before, claim)
		lastGood := volumebackup.StatusOf(claim).LastGood
		isAsNew := func(e catalog.Entry) bool { return !e.Backup.Taken.Before(lastGood) }
		if !included || lastGood.IsZero() || slices.ContainsFunc(contents.Of(held.pv.Name), isAsNew) {
			continue
		}
		message := fmt.Sprintf("the backup from %s has disappeared from the location, so a new one is being taken; check the storage at --backup-to",
			lastGood.Format(time.RFC3339))
		t.Log.Warn("a backup has disappeared from the location", "namespace", claim.Namespace, "claim", claim.Name, "taken", lastGood)
		t.failures[goalOf(claim)] = failure{message: message}
	}
}

// hasUsedLocation reports whether the cluster has written to this server's location.
func (t *term) hasUsedLocation(v fsm.View) bool {
	settings, _ := settingsIn(v)
	return settings.Used && settings.Location == t.Address
}

// noteLocation records whether the location is usable, and returns the error that users get.
func (t *term) noteLocation(err error) error {
	if err != nil {
		err = fmt.Errorf("the leader %s cannot use the backup location: %w", t.Name, err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if err == nil && t.locationErr != nil {
		t.forgetLocationProblems()
	}
	t.locationErr = err
	t.loaded = t.loaded || err == nil
	return err
}

// ensureMarker writes the marker, which also proves that a new location accepts files.
func (t *term) ensureMarker(ctx context.Context) error {
	_, err := t.store.files.Size(ctx, markerFile)
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return t.store.files.Write(ctx, markerFile, []byte(markerText))
}

// mayChangeLocation guards each write to the location.
func (t *term) mayChangeLocation(ctx context.Context) error {
	if err := t.confirmLeadership(ctx, t.ctx); err != nil {
		return err
	}
	return t.checkMarker(ctx)
}

// checkMarker fails with errMissing if the location is not the one that the cluster has been using.
func (t *term) checkMarker(ctx context.Context) error {
	if !t.hasUsedLocation(t.State.View()) {
		return nil
	}
	// The mount point of a missing disk looks empty. So do a directory that the servers do not share, and an object store that
	// has started without its disk.
	_, err := t.store.files.Size(ctx, markerFile)
	if errors.Is(err, fs.ErrNotExist) {
		advice := "bring the bucket's content back"
		if t.Location.IsDirectory() {
			advice = "mount the same disk there on all servers"
		}
		err = fmt.Errorf("%s %w (%s is missing): %s, or to start over without the earlier backups, run: %s",
			t.Address, errMissing, t.store.files.Address(markerFile), advice, deleteSettingsCommand)
		err = &location.Error{Err: err}
		// Without this, the settings would come back as Used right after the user has deleted them.
		_ = t.noteLocation(err)
	}
	return err
}

// noteDeletedNamespaces makes a backup of the state due when a namespace with a point has been deleted. A recovery would otherwise
// start its workloads again.
func (t *term) noteDeletedNamespaces(v fsm.View) {
	contents := t.store.Catalog.Contents()
	live := sets.New[types.UID]()
	for o := range v.List("namespaces", "") {
		if uid := o.Value.GetUID(); o.Value.GetDeletionTimestamp() == nil && len(contents.PointsOf(uid)) > 0 {
			live.Insert(uid)
		}
	}
	if !live.IsSuperset(t.withPoints) {
		t.stateIsBehind.Store(true)
	}
	t.withPoints = live
}

// keepStateSaved backs up the state soon after it has fallen behind.
func (t *term) keepStateSaved(ctx context.Context) {
	for sleep.For(ctx, tick) {
		if !t.stateIsBehind.Swap(false) {
			continue
		}
		if err := t.SaveState(ctx); err != nil && ctx.Err() == nil {
			t.Log.Warn("cannot back up the cluster's state ahead of its schedule; retrying", "error", err)
			t.stateIsBehind.Store(true)
		}
		sleep.For(ctx, min(saveStateInterval, t.Interval))
	}
}
