package status

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/holt-project/holt/internal/holtapi/statusapi"
	"github.com/holt-project/holt/internal/holtapi/whyapi"
	"github.com/holt-project/holt/server/registry/replica"
)

// namedImages bounds the lost images that get a line each.
const namedImages = 20

// imageProblems reports the pushed images that this server lacks. An image that no server has is reported only by the leader,
// so that it appears once.
func imageProblems(missing []replica.Missing, leads bool) (problems []statusapi.OwnProblem) {
	const restore = "holt push, or holt snapshot restore-images"
	var lost, elsewhere []replica.Missing
	for _, m := range slices.SortedFunc(slices.Values(missing), byImage) {
		if !errors.Is(m.Cause, replica.ErrUnknown) {
			elsewhere = append(elsewhere, m)
		} else if leads {
			lost = append(lost, m)
		}
	}
	for i, m := range lost[:min(len(lost), namedImages+1)] {
		reason := fmt.Sprintf("the image %s is missing: no reachable server has all of its files", m.Image)
		if i == namedImages {
			reason = fmt.Sprintf("%d more images are missing", len(lost)-i)
		}
		problems = append(problems, statusapi.OwnProblem{Severity: whyapi.Error, Reason: reason, Command: restore})
	}
	if len(elsewhere) > 0 {
		problems = append(problems, statusapi.OwnProblem{Severity: whyapi.Warning, Command: "kubectl get imagemanifests -A",
			Reason: fmt.Sprintf("is missing %d of the pushed images, such as %s: %v", len(elsewhere), elsewhere[0].Image, elsewhere[0].Cause)})
	}
	return problems
}

func imageUploadProblems(failure, server string) []statusapi.OwnProblem {
	if failure == "" {
		return nil
	}
	return []statusapi.OwnProblem{{Severity: whyapi.Warning, Reason: "the pushed images in S3 are not up to date: " + failure,
		Command: "journalctl -u holt@server   # on " + server}}
}

func byImage(a, b replica.Missing) int { return strings.Compare(a.Image.String(), b.Image.String()) }
