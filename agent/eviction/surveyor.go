package eviction

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/holt-project/holt/internal/contract/volumes/overflow"
)

// surveyPauseFactor makes the pause after a survey 20 times as long as the survey, which limits surveys to about 5% of a CPU.
const surveyPauseFactor = 20

// surveyor measures the local volumes whenever their disk has changed. It has its own goroutine, because walking a volume can
// take minutes, and the node may run out of memory in the meantime.
type surveyor struct {
	records  VolumeRecords
	files    VolumeFiles
	log      *slog.Logger
	requests chan struct{}

	mu      sync.Mutex
	surveys history       // guarded by mu
	busy    bool          // a survey was requested and has not finished; guarded by mu
	ended   time.Time     // of the last survey; guarded by mu
	took    time.Duration // of the last survey; guarded by mu
	since   time.Time     // surveys that began earlier are ignored; guarded by mu
}

// observe starts a survey if the disk has changed, or if none has begun since needed, which may be zero. It returns the surveys
// so far, and whether they are as recent as needed.
func (s *surveyor) observe(disk Disk, needed time.Time) (surveys history, isRecent bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.surveys) == 0 && s.since.IsZero() {
		// An idle agent walks nothing. Knowing the directories is enough to tell how much a new volume has grown.
		if first, err := s.list(disk); err == nil {
			first.began = time.Time{}
			s.surveys = history{first}
		}
	}
	hasChanged := true
	if len(s.surveys) > 0 {
		latest := s.surveys[len(s.surveys)-1]
		hasChanged = disk.differsFrom(latest.disk)
		isRecent = !latest.began.Before(needed)
	}
	pause := s.took
	if isRecent {
		pause *= surveyPauseFactor
	}
	if (hasChanged || !isRecent) && !s.busy && time.Since(s.ended) >= pause {
		s.busy = true
		s.requests <- struct{}{}
	}
	return s.surveys, isRecent
}

// restart forgets how the volumes have grown so far.
func (s *surveyor) restart() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.surveys = nil
	s.since = time.Now()
}

// run takes the requested surveys until ctx ends.
func (s *surveyor) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.requests:
		}
		if !s.records.AwaitRecords(ctx) {
			return
		}
		began := time.Now()
		result, err := s.measure(ctx)
		s.mu.Lock()
		s.busy = false
		s.ended = time.Now()
		s.took = s.ended.Sub(began)
		if err != nil {
			s.log.Warn("cannot measure the local volumes; will retry", "error", err)
			s.took = stuckDelay
		} else if !began.Before(s.since) {
			s.surveys = s.surveys.with(result)
		}
		s.mu.Unlock()
	}
}

// list returns a survey in which no directory has been measured.
func (s *surveyor) list(disk Disk) (survey, error) {
	result := survey{began: time.Now(), disk: disk, sizes: map[string]*overflow.Amount{}}
	names, err := s.files.Directories()
	for _, name := range names {
		result.sizes[name] = nil
	}
	return result, err
}

// measure walks the directories that belong to a volume. One that cannot be walked stays unmeasured.
func (s *surveyor) measure(ctx context.Context) (survey, error) {
	disk, err := s.files.Disk()
	if err != nil {
		return survey{}, err
	}
	result, err := s.list(disk)
	if err != nil {
		return survey{}, err
	}
	for _, pv := range s.records.List() {
		if _, exists := result.sizes[pv.Name]; !exists {
			continue
		}
		size, err := s.files.Measure(ctx, pv.Name)
		if err != nil {
			s.log.Debug("cannot measure a local volume", "volume", pv.Name, "error", err)
			continue
		}
		result.sizes[pv.Name] = &size
	}
	return result, nil
}
