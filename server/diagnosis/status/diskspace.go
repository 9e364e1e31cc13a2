package status

import (
	"fmt"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/consensus/disk"
)

// A disk is nearly full when its free space is below both of these limits.
const (
	nearlyFullPercent = 10
	nearlyFullBytes   = 2 << 30
)

// diskProblems reports a server whose disk is full or nearly full.
func diskProblems(space disk.Space) []holtapi.OwnProblem {
	problem := holtapi.OwnProblem{Command: "holt volume list"}
	switch {
	case space.Pressure != disk.NoPressure:
		problem.Severity = holtapi.SeverityError
		problem.Reason = fmt.Sprintf("its disk is full, and the server will exit when it has used the remaining %s of its reserve; %s",
			holtapi.FormatSize(space.Reserved), consensus.FreeSpaceAdvice)
	case space.Free < min(space.Size*nearlyFullPercent/100, nearlyFullBytes):
		problem.Severity = holtapi.SeverityWarning
		problem.Reason = fmt.Sprintf("its disk is nearly full (%s of %s free); %s",
			holtapi.FormatSize(space.Free), holtapi.FormatSize(space.Size), consensus.FreeSpaceAdvice)
	default:
		return nil
	}
	return []holtapi.OwnProblem{problem}
}
