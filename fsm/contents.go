package fsm

import (
	"fmt"
	"io"
)

// Contents summarizes a snapshot.
type Contents struct {
	Revision uint64 `json:"revision"`
	// Index is the last log entry that had been applied to the state.
	Index   uint64 `json:"index"`
	Objects int    `json:"objects"`
	Digest  string `json:"digest"`
	// Usage has the number and size of the objects, by resource.
	Usage map[string]Usage `json:"usage"`
}

// Usage is the number and size of one resource's objects.
type Usage struct {
	Objects int `json:"objects"`
	// Bytes is the size of the encoded objects, before compression.
	Bytes int64 `json:"bytes"`
}

func (c *Contents) count(resource string, raw []byte) {
	u := c.Usage[resource]
	c.Usage[resource] = Usage{Objects: u.Objects + 1, Bytes: u.Bytes + int64(len(raw))}
}

// ReadContents reads a whole snapshot and verifies it, without knowing its kinds. It keeps one object at a time in
// memory. It fails with ErrBadSnapshot, or with the error of r.
func ReadContents(r io.Reader) (Contents, error) {
	return readContents(r, func(uint64, snapshotRecord) error { return nil })
}

// readContents is like ReadContents, but also passes each object to visit, along with the snapshot's revision.
func readContents(r io.Reader, visit func(uint64, snapshotRecord) error) (Contents, error) {
	c := Contents{Usage: map[string]Usage{}}
	s, err := scanSnapshot(r, func(items *itemReader, h snapshotHeader) (*state, error) {
		c.Revision = h.Revision
		c.Index = h.Index
		c.Objects = h.Count
		s := &state{revision: h.Revision, outcomes: outcomes{forgotten: h.Forgotten}}
		for range h.Count {
			var rec snapshotRecord
			if err := items.next(&rec, "object"); err != nil {
				return nil, err
			}
			s.sum.toggleObject(&Object{Key: rec.key(), Revision: rec.Revision, Raw: rec.Raw})
			c.count(rec.Resource, rec.Raw)
			if err := visit(h.Revision, rec); err != nil {
				return nil, err
			}
		}
		for range h.Outcomes {
			var o snapshotOutcome
			if err := items.next(&o, "outcome"); err != nil {
				return nil, err
			}
			s.sum.toggleOutcome(o.outcome())
		}
		if h.Staged != nil {
			return nil, fmt.Errorf("%w: it contains a staged restore", ErrBadSnapshot)
		}
		return s, nil
	})
	if err != nil {
		return c, err
	}
	c.Digest = s.digest()
	return c, nil
}

// StagedContents summarizes the staged snapshot. If the snapshot is staged as objects, Index and Digest are left empty. It
// fails with ErrNotStaged if nothing is staged.
func (v View) StagedContents() (Contents, error) {
	if v.s.staged == nil {
		return Contents{}, ErrNotStaged
	}
	staged := v.s.staged.objects
	if staged == nil {
		return ReadContents(v.s.staged.reader())
	}
	c := Contents{Revision: staged.snapshot, Objects: staged.state.objects.Len(), Usage: map[string]Usage{}}
	for o := range staged.state.objects.WithPrefix(nil) {
		c.count(o.Resource, o.Raw)
	}
	return c, nil
}
