package overview

import (
	"testing"

	"github.com/holt-project/holt/internal/holtapi"
)

func TestProblemsThatAServerReportsAboutItself(t *testing.T) {
	in := input(cluster(t))
	in.Servers[1].Problems = []holtapi.OwnProblem{{Severity: "notice", Reason: "is\nslow", Command: "holt check"}, {Severity: holtapi.SeverityError, Reason: "is full", Command: "df"}}
	wantProblems(t, in, "error server/s2: is full $ df", "warning server/s2: is slow $ holt check")
}

func TestUnsteadyLeadershipIsReportedOnce(t *testing.T) {
	in := input(cluster(t))
	for i := range in.Servers {
		in.Servers[i].Elections = holtapi.Elections{Count: 2 + i, WindowSeconds: 600, HeartbeatMillis: 400, ConfiguredMillis: 400}
	}
	wantProblems(t, in)
	for i := range in.Servers {
		in.Servers[i].Elections.Count += 2
		in.Servers[i].Elections.HeartbeatMillis <<= 2 - i
	}
	wantProblems(t, in, "warning cluster: 6 elections in the last 10 minutes", "warning cluster: the heartbeat timeout has grown from 400ms to 1.6s")
}

func TestSlowNode(t *testing.T) {
	c := cluster(t, `nodes n2 status: {conditions: [{type: Ready, status: "True"}, {type: SlowCPU, status: "True", message: slow CPU}]}`)
	wantProblems(t, input(c), "warning node/n2: slow CPU $ holt check")
}
