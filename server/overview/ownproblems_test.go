package overview

import "testing"

func TestProblemsThatAServerReportsAboutItself(t *testing.T) {
	in := input(cluster(t))
	in.Servers[1].Problems = []OwnProblem{{"notice", "is\nslow", "holt \x1bcheck"}, {Error, "is full", "df"}}
	wantProblems(t, in, "error server/s2: is full $ df", "warning server/s2: is slow $ holt check")
}
