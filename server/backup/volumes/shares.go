package volumes

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/server/backup"
	"github.com/holt-project/holt/server/backup/location"
	"github.com/holt-project/holt/server/backup/volumes/catalog"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

const (
	// The backups of volumes leave room for stateCopies more backups of each server's state, and at least minStateReserve bytes.
	stateCopies     = 2
	minStateReserve = 16 << 20
	// contendedPart makes the last fifth of the location available only to namespaces that have less than an equal share.
	contendedPart = 5
	// negligibleSize is the size below which a namespace without claims takes no share, because it has only a few objects.
	negligibleSize = 1 << 20
	// measurementLifetime is how long the sizes in the location count as current.
	measurementLifetime = time.Minute
)

// shares divides a location of known size among the namespaces. The zero value is ready to use.
type shares struct {
	mu sync.Mutex // guards the rest
	// pending is the size of the uploads that are being stored.
	pending  int64
	measured time.Time
	// stateReserve is in bytes. used has the bytes of each namespace, and is nil until the location is nearly full.
	stateReserve int64
	used         map[string]int64
}

// forgetSizes has the location measured again, because files have been deleted.
func (s *shares) forgetSizes() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.measured = time.Time{}
}

// reserveRoom fails unless a namespace may store size more bytes. The caller must call done after its attempt to store them.
func (t *term) reserveRoom(ctx context.Context, namespace string, size int64) (done func(), err error) {
	s := &t.shares
	s.mu.Lock()
	defer s.mu.Unlock()
	room, diskSize, isKnown := t.room()
	if !isKnown {
		return func() {}, nil
	}
	if time.Since(s.measured) > measurementLifetime {
		s.stateReserve, err = t.measureStateReserve(ctx)
		if err != nil {
			return nil, err
		}
		s.used = nil
		s.measured = time.Now()
	}
	room -= s.stateReserve + s.pending
	if room < size {
		return nil, &location.Error{Err: noRoomf("the disk of %s is full, apart from the %d MiB that are kept for backups of the cluster's state: "+
			"free up space there", t.Address, s.stateReserve>>20)}
	}
	// Measuring lists every file, so it is put off for as long as the size of the disk rules out contention.
	if room-size < diskSize/contendedPart {
		if s.used == nil {
			s.used, err = t.measureNamespaces(ctx)
			if err != nil {
				return nil, err
			}
		}
		if err := checkShare(s.used, namespace, room, size); err != nil {
			return nil, err
		}
	}
	s.pending += size
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.pending -= size
		if s.used != nil {
			s.used[namespace] += size
		}
	}, nil
}

// checkShare lets a namespace exceed its share for as long as that leaves room for the others.
func checkShare(used map[string]int64, namespace string, room, size int64) error {
	capacity := room
	namespaces := int64(1)
	for other, bytes := range used {
		capacity += bytes
		if other != namespace {
			namespaces++
		}
	}
	share := capacity / namespaces
	if room-size >= capacity/contendedPart || used[namespace]+size <= share {
		return nil
	}
	return noRoomf("the backup location is nearly full, and the backups of namespace %s would exceed its share of %d MiB; back up less data, "+
		"or ask an administrator to enlarge the location or to delete old backups with holt volume forget", namespace, share>>20)
}

// noRoomf returns an error that delays the next attempt, which would upload the same data again.
func noRoomf(format string, args ...any) error {
	return &volumebackup.Failure{Cause: volumebackup.CauseCostly, Message: fmt.Sprintf(format, args...), OutputIsSeparate: true}
}

func (t *term) measureStateReserve(ctx context.Context) (int64, error) {
	states, err := backup.ListStored(ctx, t.Location)
	if err != nil {
		return 0, err
	}
	var total int64
	counted := map[string]bool{}
	for _, state := range states {
		if !counted[state.Server] {
			counted[state.Server] = true
			total += state.Size
		}
	}
	return max(minStateReserve, stateCopies*total), nil
}

// measureNamespaces returns the size of each namespace's repositories, which includes what failed backups have left. Only the
// namespaces that compete for room have an entry, which may be zero.
func (t *term) measureNamespaces(ctx context.Context) (map[string]int64, error) {
	v := t.State.View()
	used := map[string]int64{}
	contents := t.store.Catalog.Contents()
	for _, name := range contents.RepositoryNames() {
		var namespace string
		if claim := volumeutil.BoundClaim(v, volumeutil.Volume(v, catalog.VolumeOf(name))); claim != nil {
			namespace = claim.Namespace
		} else if entries := contents.In(name); len(entries) > 0 {
			namespace = entries[0].Backup.Namespace
		}
		if namespace == "" {
			continue
		}
		files, err := t.store.Repository(name).Files.List(ctx)
		if err != nil {
			return nil, err
		}
		for _, file := range files {
			used[namespace] += file.Size
		}
	}
	maps.DeleteFunc(used, func(_ string, size int64) bool { return size < negligibleSize })
	for claim := range claimsIn(v, "") {
		_, isListed := used[claim.Namespace]
		if _, included := includedTarget(v, claim); included && !isListed {
			used[claim.Namespace] = 0
		}
	}
	return used, nil
}
