package fsm_test

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/testkit"
)

// split returns the pieces of a snapshot, and the Replace that follows them.
func split(t rapid.TB, data []byte, size int, keep ...fsm.Selection) (pieces []fsm.Stage, last fsm.Replace) {
	t.Helper()
	count, err := fsm.SplitSnapshot(bytes.NewReader(data), "r", size, func(piece fsm.Stage, _ []string) error {
		pieces = append(pieces, piece)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return pieces, fsm.Replace{ID: "r", Size: count, Keep: keep}
}

// copyOf returns a store that has got the state of s as a Raft snapshot, which verifies the digest.
func copyOf(t rapid.TB, s *fsm.Store) *fsm.Store {
	t.Helper()
	var data bytes.Buffer
	twin := newStore()
	if _, err := s.View().WriteTo(&data); err != nil {
		t.Fatal(err)
	}
	if err := twin.Restore(&data); err != nil {
		t.Fatal(err)
	}
	return twin
}

func values(s *fsm.Store) (out []string) {
	for o := range s.View().All() {
		out = append(out, fmt.Sprintf("%s %x", o.Key, o.Raw))
	}
	return append(out, names(s.View().ByIndex("configmaps", "value", "1"))...)
}

// TestStagedObjectsEqualStagedBytes: both ways restore the same objects, while writes go on and whenever a server gets
// the state as a snapshot.
func TestStagedObjectsEqualStagedBytes(t *testing.T) {
	testkit.WithoutRace(t)
	rapid.Check(t, func(r *rapid.T) {
		requests := byte(0)
		write := func(stores ...*fsm.Store) {
			b := rapid.Uint16().Draw(r, "write")
			op := cm(string(rune('a'+b%2)), fmt.Sprint(b>>1%12), fmt.Sprint(b>>8%3)).op(fsm.Verb(1 + b>>5%5%3))
			requests++
			op.Request.ID = fsm.RequestID{requests}
			for _, s := range stores {
				enter(r, s, fsm.Command{Ops: []fsm.Op{op}})
			}
		}
		from := newStore()
		s := newStore()
		whole := newStore()
		for range rapid.IntRange(0, 30).Draw(r, "writes") {
			write(from)
			write(s, whole)
		}
		keep := []fsm.Selection{{Resource: "configmaps", Namespace: "b", Name: "1", Prefix: true},
			{Resource: "configmaps", Namespace: "b", Name: "10"}, {Resource: "configmaps", Namespace: "a", Name: "1"}}
		data := snapshot(t, from)
		pieces, last := split(r, data, rapid.IntRange(1, 5000).Draw(r, "size"), keep...)
		twin := copyOf(r, s)
		for _, piece := range pieces {
			if err := errors.Join(enter(r, s, piece).Err, enter(r, twin, piece).Err); err != nil {
				r.Fatal(err)
			}
			write(s, twin, whole)
			if rapid.Bool().Draw(r, "snapshot") {
				twin = copyOf(r, twin)
			}
			if s.View().Digest() != twin.View().Digest() || s.View().Unstaged().Digest() == s.View().Digest() || !slices.Equal(values(s), values(whole)) {
				r.Fatal("the servers differ, the digest leaves the staged objects out, or a piece has changed the state")
			}
		}
		before := s.View()
		got := enter(r, s, last)
		want := replaceBy(r, whole, data, keep...)
		if err := errors.Join(got.Err, want.Err, enter(r, twin, last).Err); err != nil {
			r.Fatal(err)
		}
		want.Replaced.After = s.View().Revision()
		if diff := cmp.Diff(values(whole), values(s)) + cmp.Diff(want.Replaced, got.Replaced); diff != "" {
			r.Fatal(diff)
		}
		if copyOf(r, s).View().Digest() != twin.View().Digest() || s.View().Staged() != "" || s.View().Revision() <= before.Revision() {
			r.Fatalf("digests %s and %s after %s", s.View().Digest(), twin.View().Digest(), before.Digest())
		}
		for o := range s.View().All() {
			old, _ := before.Get(o.Key)
			if o != old && o.Revision <= max(before.Revision(), from.View().Revision()) || o.Revision > s.View().Revision() ||
				o.Value.GetResourceVersion() != fmt.Sprint(o.Revision) {
				r.Fatalf("%s has revision %d", o.Key, o.Revision)
			}
		}
	})
}

func TestReplaceOfStagedObjectsDecodesNothing(t *testing.T) {
	decoded := 0
	s := fsm.New(fsm.NewSchema(nil, fsm.Resource{Name: "configmaps", Decode: func(raw []byte) (fsm.Value, error) {
		decoded++
		return decode(raw)
	}}), 0)
	from := newStore()
	apply(t, from, create(cm("x", "a", "1")), create(cm("x", "b", "1")))
	pieces, last := split(t, snapshot(t, from), 1)
	w := watch(t, s, "", 0)
	for i, piece := range pieces {
		if r := enter(t, s, piece); r.Err != nil || decoded != i+1 {
			t.Fatalf("piece %d: %d decoded, %v", i, decoded, r.Err)
		}
	}
	if r := enter(t, s, last); r.Err != nil || decoded != 2 || s.View().Len() != 2 {
		t.Errorf("%d decoded, %v", decoded, r.Err)
	}
	if _, err := w.Next(t.Context()); !errors.Is(err, fsm.ErrCompacted) {
		t.Errorf("a watch across it: %v", err)
	}
}

func TestObjectsStagedWrongly(t *testing.T) {
	from := newStore()
	apply(t, from, create(cm("x", "a", "1")), create(cm("x", "b", "1")), create(cm("x", "c", strings.Repeat("x", 5000))))
	p, last := split(t, snapshot(t, from), 1)
	for name, c := range map[string]struct {
		commands []fsm.Encoder
		want     error // of the last
	}{
		"no beginning":       {[]fsm.Encoder{p[1]}, fsm.ErrNotStaged},
		"a hole":             {[]fsm.Encoder{p[0], p[2]}, fsm.ErrNotStaged},
		"a part":             {[]fsm.Encoder{p[0], p[1], last}, fsm.ErrNotStaged},
		"given up":           {[]fsm.Encoder{p[0], fsm.Stage{ID: "r", Drop: true}, p[1]}, fsm.ErrNotStaged},
		"bytes, then these":  {[]fsm.Encoder{fsm.Stage{ID: "r", Data: []byte{1}}, p[1]}, fsm.ErrNotStaged},
		"these, then bytes":  {[]fsm.Encoder{p[0], fsm.Stage{ID: "r", Offset: 1, Data: []byte{1}}}, fsm.ErrNotStaged},
		"an object twice":    {[]fsm.Encoder{p[0], fsm.Stage{ID: "r", Offset: 1, Objects: p[0].Objects}}, fsm.ErrBadSnapshot},
		"damaged":            {[]fsm.Encoder{fsm.Stage{ID: "r", Objects: p[0].Objects[1:]}}, fsm.ErrBadSnapshot},
		"beyond the bound":   {[]fsm.Encoder{p[0], p[1], p[2]}, fsm.ErrBadSnapshot},
		"full with the kept": {[]fsm.Encoder{p[0], p[1], fsm.Replace{ID: "r", Size: 2, Keep: []fsm.Selection{{Resource: "configmaps", Namespace: "x", Name: "mine"}}}}, fsm.ErrFull},
	} {
		t.Run(name, func(t *testing.T) {
			s := fsm.New(schema().Bounded(3000), 0)
			apply(t, s, create(cm("x", "mine", "1")))
			before := s.View().Digest()
			var got fsm.Result
			for _, command := range c.commands {
				got = enter(t, s, command)
			}
			if !errors.Is(got.Err, c.want) || s.View().Unstaged().Digest() != before || s.View().Len() != 1 {
				t.Errorf("%v, want %v; there is %v", got.Err, c.want, names(s.View().All()))
			}
		})
	}
}

// A log that older releases have written must give their result again.
func TestStagedBytesKeepTheirBound(t *testing.T) {
	testkit.WithoutRace(t)
	s := newStore()
	piece := make([]byte, fsm.MaxPiece)
	for at := 0; at <= fsm.MaxStaged; at += len(piece) {
		if err := enter(t, s, fsm.Stage{ID: "r", Offset: uint64(at), Data: piece}).Err; errors.Is(err, fsm.ErrStagedTooLarge) != (at == 256<<20) {
			t.Fatalf("at %d: %v", at, err)
		}
	}
}
