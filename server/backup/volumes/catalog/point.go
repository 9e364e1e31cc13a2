package catalog

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/contract/workloads/images"
	"github.com/holt-project/holt/internal/restic"
	"github.com/holt-project/holt/server/objects/savednamespace"
)

const (
	pointPrefix   = "point-"
	lineagePrefix = "lineage-"
	// objectsPrefix begins the names of the repositories that hold the objects of a namespace.
	objectsPrefix = "namespace-"
)

var uidPattern = regexp.MustCompile(`^[a-z0-9][a-z0-9-]{0,63}$`)

// Point is a recovery point: the objects of a namespace, its pushed images, and a backup of each of its volumes. It is listed as
// soon as its objects are stored.
type Point struct {
	ID string `json:"id"`
	// Sequence orders the points, even if a clock was wrong.
	Sequence int64 `json:"sequence"`
	// Taken is when the objects were read. All backups of the volumes began later.
	Taken        time.Time `json:"taken"`
	Namespace    string    `json:"namespace"`
	NamespaceUID types.UID `json:"namespaceUID"`
	// Reason is empty for a scheduled point.
	Reason string `json:"reason,omitempty"`
	// Repository and Snapshot say where the objects are, and Objects counts them.
	Repository string `json:"repository"`
	Snapshot   string `json:"snapshot"`
	Objects    int    `json:"objects"`
	// Fingerprint is a hash of the objects' UIDs and resource versions. It shows whether anything has changed since.
	Fingerprint string `json:"fingerprint"`
	// Blobs are the files of the namespace's pushed images.
	Blobs []images.Blob `json:"blobs,omitempty"`
	// Finished says that the location has the blobs, and that each volume has had its attempt.
	Finished bool         `json:"finished,omitempty"`
	Claims   []PointClaim `json:"claims,omitempty"`
	// Undone is when a restore of the namespace went back to an earlier time. Its volumes' later backups do not fit this point's objects.
	Undone time.Time `json:"undone,omitzero"`
}

// PointClaim is a claim's part of a Point.
type PointClaim struct {
	Name string    `json:"name"`
	UID  types.UID `json:"uid"`
	// Volume and Backup are the arguments of Contents.Find. Backup is empty if the point lacks the data, and Missing then says why.
	Volume  string `json:"volume,omitempty"`
	Backup  string `json:"backup,omitempty"`
	Missing string `json:"missing,omitempty"`
	// Skipped says that Holt was not to back the claim up, so the point is complete without it.
	Skipped bool `json:"skipped,omitempty"`
}

// Lineage says that a namespace was restored from earlier ones with the same name, whose backups count as its own.
type Lineage struct {
	UID       types.UID   `json:"uid"`
	Continues []types.UID `json:"continues"`
}

func (p Point) validate() error {
	isInvalid := func(b images.Blob) bool { return !images.IsDigest(b.Digest) }
	hasObjects := repositoryPattern.MatchString(p.Repository) && VolumeOf(p.Repository) == ObjectsOf(p.NamespaceUID) && restic.IsID(p.Snapshot)
	if !IsID(p.ID) || !hasObjects || slices.ContainsFunc(p.Blobs, isInvalid) {
		return errors.New("it does not describe a recovery point")
	}
	return nil
}

func (l Lineage) validate() error {
	if !uidPattern.MatchString(string(l.UID)) || slices.Contains(l.Continues, "") {
		return errors.New("it does not describe the lineage of a namespace")
	}
	return nil
}

// ObjectsOf returns the name that stands for a namespace's objects wherever repositories are named after a volume.
func ObjectsOf(namespace types.UID) string { return objectsPrefix + string(namespace) }

// HoldsObjects reports whether a repository has the objects of a namespace, and not the data of a volume.
func HoldsObjects(repository string) bool { return strings.HasPrefix(repository, objectsPrefix) }

// NewestPointFirst orders points.
func NewestPointFirst(a, b Point) int {
	return cmp.Or(cmp.Compare(b.Sequence, a.Sequence), b.Taken.Compare(a.Taken), cmp.Compare(a.ID, b.ID))
}

// WithPoints adds points and lineages to the result of NewContents, which nobody else may be using yet.
func (c *Contents) WithPoints(points map[string]Point, lineages map[types.UID]Lineage) *Contents {
	c.Points = points
	c.Lineages = lineages
	c.byNamespace = map[types.UID][]Point{}
	for _, p := range slices.SortedFunc(maps.Values(points), NewestPointFirst) {
		c.byNamespace[p.NamespaceUID] = append(c.byNamespace[p.NamespaceUID], p)
		c.byRepository[p.Repository] = append(c.byRepository[p.Repository], c.ObjectsEntry(p))
	}
	return c
}

// ObjectsEntry describes a point's objects as if they were a dump, which is how they are stored.
func (c *Contents) ObjectsEntry(p Point) Entry {
	return Entry{
		Backup:  Backup{ID: p.ID, Sequence: p.Sequence, Taken: p.Taken, Namespace: p.Namespace, NamespaceUID: p.NamespaceUID},
		Volume:  Volume{Name: VolumeOf(p.Repository), Repository: p.Repository, Snapshot: p.Snapshot, Dump: true},
		Damaged: c.Repositories[p.Repository].Damage != "",
	}
}

// PointsOf returns the points that were taken of the namespace with this UID, the newest first.
func (c *Contents) PointsOf(namespace types.UID) []Point { return c.byNamespace[namespace] }

// LastComplete returns a namespace's newest complete point that was not taken after a time. The zero time stands for now.
func (c *Contents) LastComplete(namespace types.UID, at time.Time) (Point, bool) {
	for _, p := range c.PointsOf(namespace) {
		inTime := at.IsZero() || !p.Taken.After(at)
		if inTime && c.IsComplete(p) {
			return p, true
		}
	}
	return Point{}, false
}

// IsComplete reports whether a point has its objects, its images and all of its volumes, and none is known to be damaged.
func (c *Contents) IsComplete(p Point) bool {
	return p.Finished && c.Repositories[p.Repository].Damage == "" && !slices.ContainsFunc(p.Claims, c.Lacks)
}

// Lacks reports whether a claim keeps its point from being complete.
func (c *Contents) Lacks(claim PointClaim) bool {
	if claim.Skipped {
		return false
	}
	isOwn := func(v Volume) bool { return v.Name == claim.Volume && c.Repositories[v.Repository].Damage == "" }
	return !slices.ContainsFunc(c.Backups[claim.Backup].Volumes, isOwn)
}

// Owns reports whether a namespace may use the backups that were taken in another, which may be itself.
func (c *Contents) Owns(namespace, takenIn types.UID) bool {
	return namespace == takenIn || slices.Contains(c.Lineages[namespace].Continues, takenIn)
}

// AddPoint lists a point as the newest one, and sets its Sequence.
func (c *Catalog) AddPoint(ctx context.Context, point *Point) error {
	return c.changePoints(func(points map[string]Point, _ map[types.UID]Lineage) error {
		for _, other := range points {
			point.Sequence = max(point.Sequence, other.Sequence)
		}
		point.Sequence++
		points[point.ID] = *point
		return c.write(ctx, pointPrefix+point.ID+suffix, point)
	})
}

// UpdatePoint changes a point.
func (c *Catalog) UpdatePoint(ctx context.Context, id string, edit func(*Point)) error {
	return c.changePoints(func(points map[string]Point, _ map[types.UID]Lineage) error {
		point, exists := points[id]
		if !exists {
			return errors.New("the recovery point has been deleted")
		}
		point.Claims = slices.Clone(point.Claims)
		edit(&point)
		points[id] = point
		return c.write(ctx, pointPrefix+id+suffix, point)
	})
}

// UndoneAt returns when a point was undone, by a restore of its namespace or by one of the state's rewinds, or the zero time.
func (c *Contents) UndoneAt(p Point, rewinds []savednamespace.Rewind) time.Time {
	if !p.Undone.IsZero() {
		return p.Undone
	}
	for _, rewind := range rewinds {
		if p.Taken.Before(rewind.At) && c.EndsAfter(p, rewind.To) {
			return rewind.At
		}
	}
	return time.Time{}
}

// EndsAfter reports whether a point's objects, or any of its volumes, were saved after a time.
func (c *Contents) EndsAfter(p Point, t time.Time) bool {
	return p.Taken.After(t) || slices.ContainsFunc(p.Claims, func(claim PointClaim) bool { return c.Backups[claim.Backup].Taken.After(t) })
}

// UndoPoints marks the selected points as undone now, unless they already are.
func (c *Catalog) UndoPoints(ctx context.Context, selects func(Point) bool) error {
	now := time.Now().UTC()
	for id, point := range c.Contents().Points {
		if !point.Undone.IsZero() || !selects(point) {
			continue
		}
		if err := c.UpdatePoint(ctx, id, func(p *Point) { p.Undone = now }); err != nil {
			return err
		}
	}
	return nil
}

// RemovePoint takes a point off the list.
func (c *Catalog) RemovePoint(ctx context.Context, id string) error {
	return c.changePoints(func(points map[string]Point, _ map[types.UID]Lineage) error {
		delete(points, id)
		return c.delete(ctx, pointPrefix+id+suffix)
	})
}

// Continue lets a namespace own the backups of an earlier one, and all that the earlier one owned.
func (c *Catalog) Continue(ctx context.Context, namespace, earlier types.UID) error {
	return c.changePoints(func(_ map[string]Point, lineages map[types.UID]Lineage) error {
		continues := slices.Concat(lineages[namespace].Continues, lineages[earlier].Continues, []types.UID{earlier})
		slices.Sort(continues)
		lineage := Lineage{UID: namespace, Continues: slices.Compact(continues)}
		lineages[namespace] = lineage
		return c.write(ctx, lineagePrefix+string(namespace)+suffix, lineage)
	})
}

// changePoints is like change, for the points and lineages.
func (c *Catalog) changePoints(edit func(map[string]Point, map[types.UID]Lineage) error) error {
	c.changing.Lock()
	defer c.changing.Unlock()
	previous := c.Contents()
	points := maps.Collect(maps.All(previous.Points))
	lineages := maps.Collect(maps.All(previous.Lineages))
	if err := edit(points, lineages); err != nil {
		return err
	}
	contents := NewContents(previous.Backups, previous.Repositories).WithPoints(points, lineages)
	contents.Unreadable = previous.Unreadable
	c.contents.Store(contents)
	return nil
}
