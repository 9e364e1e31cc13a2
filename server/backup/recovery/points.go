package recovery

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/api/customresources"
	"github.com/holt-project/holt/server/backup"
	"github.com/holt-project/holt/server/backup/amend/totalloss"
	"github.com/holt-project/holt/server/backup/volumes"
	"github.com/holt-project/holt/server/backup/volumes/repository"
	"github.com/holt-project/holt/server/kinds"
)

// maxPointReads is how many recovery points are read at once.
const maxPointReads = 4

// RecoveredNamespace says where the objects of a namespace come from.
type RecoveredNamespace struct {
	Name   string
	Origin totalloss.Origin
	// Point and Taken describe the namespace's recovery point, if it has one.
	Point string
	Taken time.Time
	// Unreadable is the reason why that point could not be used.
	Unreadable error
	// Undefined has the point's custom objects that are left out, because the state has no CRD for them.
	Undefined []string
}

// recoveryPlan is what a recovery from a location does.
type recoveryPlan struct {
	totalloss.Plan
	namespaces []RecoveredNamespace
	moved      []totalloss.MovedService
	hosts      []totalloss.HostConflict
}

// planRecovery merges the recovery points into a state from backup.File.LoadAsSaved, amends it, and chooses the backups of its
// claims. A recovery and a drill both call it. The store's catalog must be loaded.
func (choice BackupChoice) planRecovery(ctx context.Context, store volumes.Store, state *fsm.Store, header backup.Header) (recoveryPlan, error) {
	sources := totalloss.Sources{Catalog: store.Catalog.Contents(), Saved: header.Created, At: choice.At, Points: map[string]time.Time{}}
	namespaces, points, err := choice.readPoints(ctx, store, totalloss.ChoosePoints(state.View(), sources))
	if err != nil {
		return recoveryPlan{}, err
	}
	registry := kinds.Builtin()
	registry.Extend(customresources.NewCatalog(state, nil).Kinds)
	saved := state.View()
	merger := totalloss.NewMerger(registry, saved, header.Created)
	var oldestFirst []*RecoveredNamespace
	for i := range namespaces {
		oldestFirst = append(oldestFirst, &namespaces[i])
	}
	slices.SortStableFunc(oldestFirst, func(a, b *RecoveredNamespace) int { return a.Taken.Compare(b.Taken) })
	for _, namespace := range oldestFirst {
		switch namespace.Origin {
		case totalloss.Deleted:
			merger.Remove(namespace.Name)
		case totalloss.FromPoint:
			point := points[namespace.Name]
			namespace.Undefined, namespace.Unreadable = merger.Add(*point)
			if namespace.Unreadable == nil {
				sources.Points[namespace.Name] = point.Taken
			} else {
				namespace.Origin = totalloss.FromState
			}
		}
		_, isSaved := saved.Get(fsm.Key{Resource: "namespaces", Name: namespace.Name})
		if !isSaved && namespace.Origin == totalloss.FromState {
			namespace.Origin = totalloss.LeftOut
		}
	}
	changes, err := merger.Changes()
	if err == nil {
		err = applyChanges(state, changes)
	}
	if err != nil {
		return recoveryPlan{}, fmt.Errorf("add the recovery points to the state: %w", err)
	}

	moved, err := separateServices(ctx, registry, state, sources, header)
	if err != nil {
		return recoveryPlan{}, err
	}
	changes, hosts, err := totalloss.SeparateHosts(registry, saved, state.View(), sources)
	if err == nil {
		err = applyChanges(state, changes)
	}
	if err != nil {
		return recoveryPlan{}, fmt.Errorf("compare the hosts of the namespaces: %w", err)
	}
	if err := backup.AmendLoaded(state, revisionFloor(), choice.At); err != nil {
		return recoveryPlan{}, err
	}
	return recoveryPlan{Plan: totalloss.Match(state.View(), sources), namespaces: namespaces, moved: moved, hosts: hosts}, nil
}

// readPoints reads the objects of the chosen points, by namespace. If a point is damaged or needs another key, its namespace
// comes from the state. Any other failure is an error, because the next attempt may succeed.
func (choice BackupChoice) readPoints(ctx context.Context, store volumes.Store,
	chosen []totalloss.Namespace) ([]RecoveredNamespace, map[string]*holtapi.SavedNamespace, error) {
	namespaces := make([]RecoveredNamespace, len(chosen))
	points := map[string]*holtapi.SavedNamespace{}
	reads, ctx := errgroup.WithContext(ctx)
	reads.SetLimit(maxPointReads)
	for i, c := range chosen {
		namespaces[i] = RecoveredNamespace{Name: c.Name, Origin: c.Origin, Point: c.Point.ID, Taken: c.Point.Taken}
		if c.Origin != totalloss.FromPoint {
			continue
		}
		point := &holtapi.SavedNamespace{}
		points[c.Name] = point
		reads.Go(func() (err error) {
			*point, err = store.ReadObjects(ctx, c.Point, choice.Keys)
			isLasting := errors.Is(err, repository.ErrNoKey) || errors.Is(err, repository.ErrDamaged)
			switch {
			case err == nil:
			case isLasting, choice.SkipUnreadablePoints && ctx.Err() == nil:
				namespaces[i].Origin = totalloss.FromState
				namespaces[i].Unreadable = err
			default:
				return fmt.Errorf("namespace %s: %w; run the command again, or add --ignore-unreadable-volumes to take "+
					"the namespace from the cluster's state", c.Name, err)
			}
			return nil
		})
	}
	return namespaces, points, reads.Wait()
}

func separateServices(ctx context.Context, registry *kinds.Registry, state *fsm.Store, sources totalloss.Sources,
	header backup.Header) ([]totalloss.MovedService, error) {
	ranges, err := RangesOf(header)
	if err != nil {
		return nil, err
	}
	configured := []netip.Prefix{ranges.Services}
	if ranges.SecondaryServices.IsValid() {
		configured = append(configured, ranges.SecondaryServices)
	}
	changes, moved, err := totalloss.SeparateServices(ctx, registry, state.View(), sources, configured)
	if err != nil {
		return nil, err
	}
	return moved, applyChanges(state, changes)
}

// applyChanges skips Renumber, which rewrites the whole state, if there is nothing to change.
func applyChanges(state *fsm.Store, changes map[fsm.Key][]byte) error {
	if len(changes) == 0 {
		return nil
	}
	return state.Renumber(revisionFloor(), changes)
}
