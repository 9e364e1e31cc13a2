package volumes

import (
	"context"
	"time"

	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/server/backup/volumes/catalog"
)

// noteLeftovers has the data pruned that a failed job has uploaded. That can usually wait as long as any prune, so that the next
// attempt need not upload the data again. It cannot wait if the job has run out of room, or if its command has run away.
func (j *job) noteLeftovers(err error) {
	due := time.Now()
	if causeOf(err) != volumebackup.CauseCostly {
		due = due.Add(intervalsPerPrune * j.term.Interval)
	}
	for _, s := range j.sessions {
		if s.Sent() == 0 {
			continue
		}
		earlier, isNoted := j.term.leftovers.Load(s.repository)
		if !isNoted || due.Before(earlier.(time.Time)) {
			j.term.leftovers.Store(s.repository, due)
		}
	}
}

// pruneLeftovers prunes the repositories that noteLeftovers has made due.
func (t *term) pruneLeftovers(ctx context.Context) {
	for key, due := range t.leftovers.Range {
		name := key.(string)
		if !time.Now().Before(due.(time.Time)) {
			t.doChore(ctx, chore{pruning, name}, []string{catalog.VolumeOf(name), deletionsIn(name)}, t.pruneLeftoversOf)
		}
	}
}

func (t *term) pruneLeftoversOf(ctx context.Context, name string) error {
	contents := t.store.Catalog.Contents()
	// restic could delete what is still intact in a damaged repository.
	if record, exists := contents.Repositories[name]; exists && record.Damage == "" {
		if err := t.pruneData(ctx, name, contents.In(name)); err != nil {
			return err
		}
	}
	t.leftovers.Delete(name)
	t.shares.forgetSizes()
	return nil
}
