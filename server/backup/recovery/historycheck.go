package recovery

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/holt-project/holt/server/backup/volumes"
	"github.com/holt-project/holt/server/backup/volumes/catalog"
)

// CheckedHistory is the result for all that the catalog lists, which includes earlier backups and those of deleted PVCs.
type CheckedHistory struct {
	// Backups counts each volume of a backup.
	Backups       int `json:"backups"`
	IntactBackups int `json:"intactBackups"`
	Points        int `json:"points"`
	// IntactPoints have their objects and all of their volumes. The files of their images count among the images.
	IntactPoints int `json:"intactPoints"`
	// Warnings are about damage that the cluster already reports.
	Warnings []string `json:"warnings,omitempty"`
}

// checkHistory reads every repository, and the objects that a recovery would take for each namespace.
func (d DataCheck) checkHistory(ctx context.Context, store volumes.Store) (history *CheckedHistory, problems []string) {
	contents := store.Catalog.Contents()
	history = &CheckedHistory{Points: len(contents.Points)}
	intact := map[string]bool{}
	var done int64
	for _, name := range contents.RepositoryNames() {
		entries := contents.In(name)
		if len(entries) == 0 || ctx.Err() != nil {
			continue
		}
		if d.Progress != nil {
			d.Progress("verifying", done, 0)
		}
		done += entries[0].Volume.Bytes
		subject := fmt.Sprintf("the backups of PVC %s/%s", entries[0].Backup.Namespace, entries[0].Volume.Claim)
		if catalog.HoldsObjects(name) {
			subject = "the recovery points of namespace " + entries[0].Backup.Namespace
		}
		err := store.CheckRepository(ctx, name, d.Keys)
		switch {
		case err == nil:
			intact[name] = true
		case entries[0].Damaged:
			history.Warnings = append(history.Warnings, fmt.Sprintf("%s in the repository %s are known to be damaged: %v", subject, name, err))
		default:
			problems = append(problems, fmt.Sprintf("%s in the repository %s cannot all be read: %v", subject, name, err))
		}
	}
	for _, backup := range contents.Backups {
		for _, volume := range backup.Volumes {
			history.Backups++
			if intact[volume.Repository] {
				history.IntactBackups++
			}
		}
	}
	isLost := func(claim catalog.PointClaim) bool {
		entry, _ := contents.Find(claim.Backup, claim.Volume)
		return !claim.Skipped && !intact[entry.Volume.Repository]
	}
	for _, point := range slices.SortedFunc(maps.Values(contents.Points), catalog.NewestPointFirst) {
		if !intact[point.Repository] || !point.Finished || slices.ContainsFunc(point.Claims, isLost) {
			continue
		}
		if last, _ := contents.LastComplete(point.NamespaceUID, d.At); last.ID == point.ID {
			if _, err := store.ReadObjects(ctx, point, d.Keys); err != nil {
				problems = append(problems, fmt.Sprintf("namespace %s: %v", point.Namespace, err))
				continue
			}
		}
		history.IntactPoints++
	}
	return history, problems
}
