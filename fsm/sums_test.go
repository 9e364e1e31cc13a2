package fsm_test

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/holt-project/holt/fsm"
)

func TestSumsFollowWritesAndRestores(t *testing.T) {
	summing := func() *fsm.Store {
		return fsm.New(schema().Summing(func(resource string, _ any, size int, add func(string, int64)) { add(resource, int64(size)) }), 0)
	}
	rapid.Check(t, func(rt *rapid.T) {
		check := func(when string, v fsm.View) {
			for _, resource := range []string{"configmaps", "others.example.com"} {
				for _, namespace := range []string{"a", "b"} {
					var want int64
					for o := range v.List(resource, namespace) {
						want += int64(len(o.Raw))
					}
					if got := v.Sum(namespace, resource); got != want {
						rt.Fatalf("%s: the sum of %s in %s is %d, want %d", when, resource, namespace, got, want)
					}
				}
			}
		}
		filled := func() *fsm.Store {
			s := summing()
			for _, batch := range rapid.SliceOfN(rapid.SliceOfN(rapid.Custom(genOp), 0, 4), 1, 10).Draw(rt, "batches") {
				before := s.View()
				apply(t, s, batch...)
				check("after a write", s.View())
				check("in an earlier view", before)
			}
			return s
		}
		data := snapshot(t, filled())
		keep := fsm.Selection{Resource: "configmaps", Namespace: "a"}

		s := filled()
		if r := replaceBy(rt, s, data, keep); r.Err != nil {
			rt.Fatal(r.Err)
		}
		check("after a restore of bytes", s.View())

		s = filled()
		pieces, last := split(rt, data, 100, keep)
		for _, piece := range pieces {
			enter(rt, s, piece)
		}
		if r := enter(rt, s, last); r.Err != nil {
			rt.Fatal(r.Err)
		}
		check("after a restore of objects", s.View())
	})
}
