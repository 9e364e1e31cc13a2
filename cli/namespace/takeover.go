package namespace

import (
	"context"
	"encoding/hex"
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/internal/contract/volumes/restorejournal"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
)

// readUnfinished returns the journal of a restore that has left the namespace half done, or nil. Any user may have begun it.
func (r *restorer) readUnfinished(ctx context.Context) (*journal, error) {
	stored, err := r.applier.Get(ctx, journalMap(r.target()))
	if err != nil {
		return nil, err
	}
	return unfinishedIn(r.namespace, stored), nil
}

// unfinishedIn is readUnfinished for a Namespace and its journal's ConfigMap, which may be nil.
func unfinishedIn(namespace *corev1.Namespace, configMap object) *journal {
	j := decodeJournal(namespace.Annotations)
	if (j == nil || !j.IsHalfDone()) && configMap != nil {
		j = decodeJournal(configMap.GetAnnotations())
	}
	if j == nil || !j.IsHalfDone() {
		return nil
	}
	// An editor may have written these, and they are printed as part of a command.
	for _, point := range []*string{&j.Point, &j.Undo} {
		if _, err := hex.DecodeString(*point); err != nil {
			*point = ""
		}
	}
	return j
}

// takeOver replaces an unfinished restore, whose point already has the namespace as it was. A new point would lack workloads, and yet
// pass for the way back. Only the volumes are saved again, because pods may have written to them since.
func (r *restorer) takeOver(ctx context.Context, replaced *journal) error {
	r.journal.Undo = replaced.Undo
	all, err := r.list(ctx, apply.Claim)
	if err != nil {
		return err
	}
	hasFailed := false
	for _, claim := range all {
		isMarked := claim.GetAnnotations()[transfer.IncompleteAnnotation] != ""
		// A claim that was held, but has not asked for a backup, still has its data. This restore may not cover it, so it is let go.
		if isMarked && claim.GetAnnotations()[runAnnotation] == replaced.ID && claim.GetAnnotations()[volumebackup.RestoreAnnotation] == "" {
			annotations := map[string]any{runAnnotation: nil, transfer.IncompleteAnnotation: nil}
			if err := r.patchMetadata(ctx, claim, map[string]any{"annotations": annotations}); err != nil {
				return fmt.Errorf("release PVC %s from the unfinished restore: %w", claim.GetName(), err)
			}
			isMarked = false
		}
		hasData := field[string](claim.Object, "spec.volumeName") != "" && !isMarked
		if r.NoBackup || !hasData {
			continue
		}
		if _, err := r.volumes.BackUpClaim(ctx, r.target(), claim.GetName()); err != nil && !lacksBackups(err) {
			r.Note(fmt.Sprintf("The backup of PVC %s has failed: %v", claim.GetName(), err))
			hasFailed = true
		}
	}
	if hasFailed {
		if err := r.ConfirmWithoutBackup(); err != nil {
			return err
		}
	}
	return r.advance(ctx, restorejournal.Volumes)
}
