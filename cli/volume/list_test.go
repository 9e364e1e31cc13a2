package volume

import (
	"fmt"
	"strings"
	"testing"

	"github.com/holt-project/holt/internal/testkit"
)

func TestTheListShowsHowToFinishAnInterruptedAdoption(t *testing.T) {
	testkit.Slow(t)
	api := startServer(t)
	for class, holders := range map[string][]string{"local": {"a"}, "sized": {"a"}, "replicated": {"a", "b"}} {
		finished := false
		for lastWrite := 1; !finished && !t.Failed(); lastWrite++ {
			t.Run(fmt.Sprint(class, " ", lastWrite), func(t *testing.T) {
				s := newScene(t, api)
				s.useOther()
				for _, node := range holders {
					s.report(node, trashed(s.data(class)))
				}
				s.locked(func() { s.lastWrite = lastWrite })
				finished = s.adopt(Adoption{Replace: true}) == nil
				s.locked(func() { s.lastWrite = 0 })

				row := s.wantNoDuplicateRows()
				pv := s.stored(s.name).pv
				isUnfinished := pv != nil && pv.Annotations[adoptingAnnotation] != ""
				if strings.Contains(row.Note, "an adoption has not finished") != isUnfinished {
					t.Errorf("got %+v", row)
				}
				if pv == nil || isUnfinished {
					s.follow(row.Command)
				}
				s.wantBound(holders...)
			})
		}
	}
}

// wantNoDuplicateRows checks that each copy of the scene's volume has one row, and that its claim has at most one. It returns
// the volume's last row.
func (s *scene) wantNoDuplicateRows() (last Row) {
	s.t.Helper()
	rows, err := s.List(s.context(), "")
	testkit.Must(s.t, err)
	counts := map[string]int{}
	for _, row := range rows {
		if row.Namespace == s.name {
			counts["PVC "+row.Claim]++
		}
		if row.Volume != s.name {
			continue
		}
		last = row
		for _, node := range row.Nodes {
			counts["node "+node]++
		}
	}
	for subject, count := range counts {
		if count > 1 {
			s.t.Errorf("%s has %d rows", subject, count)
		}
	}
	return last
}
