package status

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/backup/s3"
	"github.com/holt-project/holt/server/registry/imagebackup"
	"github.com/holt-project/holt/server/registry/replica"
)

// namedImages bounds the lost images that get a line each.
const namedImages = 20

// imageProblems reports the pushed images that this server lacks. An image that no server has is reported only by the leader,
// so that it appears once. uploader may be nil.
func imageProblems(missing []replica.Missing, uploader *imagebackup.Uploader, leads bool) (problems []holtapi.OwnProblem) {
	const restore = "holt push, or holt snapshot restore-images"
	var lost []string
	var elsewhere []replica.Missing
	restoring := 0
	for _, m := range slices.SortedFunc(slices.Values(missing), byImage) {
		reason := fmt.Sprintf("the image %s is missing: no reachable server has all of its files", m.Image)
		switch {
		case !errors.Is(m.Cause, replica.ErrUnknown):
			elsewhere = append(elsewhere, m)
		case !leads:
		case uploader == nil:
			lost = append(lost, reason)
		default:
			if err := uploader.WhyLost(m); err != nil {
				lost = append(lost, fmt.Sprintf("%s, and %v", reason, err))
			} else {
				restoring++
			}
		}
	}
	for i, reason := range lost[:min(len(lost), namedImages+1)] {
		if i == namedImages {
			reason = fmt.Sprintf("%d more images are missing", len(lost)-i)
		}
		problems = append(problems, holtapi.OwnProblem{Severity: holtapi.SeverityError, Reason: reason, Command: restore})
	}
	if restoring > 0 {
		problems = append(problems, restoreProgress(restoring, uploader.Status()))
	}
	if len(elsewhere) > 0 {
		problems = append(problems, holtapi.OwnProblem{Severity: holtapi.SeverityWarning, Command: "kubectl get imagemanifests -A",
			Reason: fmt.Sprintf("is missing %d of the pushed images, such as %s: %v", len(elsewhere), elsewhere[0].Image, elsewhere[0].Cause)})
	}
	return problems
}

// restoreProgress says how far the leader has got with the images that it is restoring.
func restoreProgress(count int, status imagebackup.Status) holtapi.OwnProblem {
	reason := fmt.Sprintf("is restoring %d of the pushed images from %s", count, status.Dir)
	if status.TotalBytes > 0 {
		reason += fmt.Sprintf(" (%.1f of %.1f MB are back)", float64(status.RestoredBytes)/1e6, float64(status.TotalBytes)/1e6)
	}
	if status.RestoreFailure != "" {
		return holtapi.OwnProblem{Severity: holtapi.SeverityError, Reason: reason + ", but the last attempt failed: " + status.RestoreFailure,
			Command: "holt snapshot list " + status.Dir}
	}
	return holtapi.OwnProblem{Severity: holtapi.SeverityWarning, Reason: reason + "; their pods start as they arrive", Command: "holt status", Advisory: true}
}

func imageUploadProblems(status imagebackup.Status, server string) (problems []holtapi.OwnProblem) {
	place := status.Dir
	if strings.HasPrefix(place, s3.Scheme) {
		place = "S3"
	}
	warn := func(format string, args ...any) {
		problems = append(problems, holtapi.OwnProblem{Severity: holtapi.SeverityWarning, Reason: fmt.Sprintf(format, args...),
			Command: "journalctl -u holt@server   # on " + server})
	}
	if status.Failure != "" {
		warn("the pushed images in %s are not up to date: %s", place, status.Failure)
	}
	if status.VerifyFailure != "" {
		warn("the pushed images in %s could not be read back: %s", place, status.VerifyFailure)
	}
	if status.Damaged > 0 {
		warn("%d of the files of pushed images in %s are damaged and could not be replaced, so some backups lack an image: "+
			"check the storage, and push the image again if you need it", status.Damaged, place)
	}
	return problems
}

func byImage(a, b replica.Missing) int { return strings.Compare(a.Image.String(), b.Image.String()) }
