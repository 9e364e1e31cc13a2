package volumes

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/backoff"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/plaintext"
	"github.com/holt-project/holt/server/backup/location"
)

const (
	// maxProblem bounds a message in the API, in bytes.
	maxProblem = 1000

	// locationFailed stands in for an error of the location, which may show where the backups are stored.
	locationFailed = "the backup location has a problem, which holt status explains to administrators"
)

// failure is the outcome of the last attempt at something that is retried.
type failure struct {
	// message is for everyone who may see the claim, so it goes into the claim's status and its Events.
	message string
	// output is the error output of a backup command. It is only for users who may read a dump, and stays in the leader's memory.
	output string
	// locationProblem is the error behind the message locationFailed. It is only for administrators.
	locationProblem string
	unprotected     bool
	// count is the number of failures in a row, and retry is the time of the next attempt.
	count int
	retry time.Time
}

// failureOf splits an error into its parts for each kind of reader.
func failureOf(err error) failure {
	f := failure{message: plaintext.Clip(err.Error(), maxProblem, "...")}
	if _, ok := errors.AsType[*location.Error](err); ok {
		f.locationProblem = f.message
		f.message = locationFailed
	}
	if ofAgent, ok := errors.AsType[*volumebackup.Failure](err); ok {
		f.output = plaintext.ShortLine(ofAgent.Output, maxProblem)
	}
	return f
}

// next returns the state after another failure.
func (f failure) next(err error, delays backoff.Policy) failure {
	next := failureOf(err)
	next.count = f.count + 1
	next.retry = time.Now().Add(delays.After(next.count))
	return next
}

func (f failure) messageForAdmin() string { return cmp.Or(f.locationProblem, f.message) }

// messageWithAdvice returns the message, and says where to find the output if there is any.
func (f failure) messageWithAdvice(namespace string) string {
	if f.output == "" {
		return f.message
	}
	return fmt.Sprintf("%s; holt volume backups -n %s shows the output to users who may create pods", f.message, namespace)
}

// storedFailure returns the failure that an earlier leader has left in a claim's status. If that leader was of v0.4.0, any part
// of the text may be a command's output.
func storedFailure(claim *corev1.PersistentVolumeClaim, status volumebackup.Status) failure {
	ranNoCommand := status.Unprotected || volumebackup.IsRestoring(claim)
	if status.OutputIsSeparate || ranNoCommand {
		return failure{message: status.Problem, unprotected: status.Unprotected}
	}
	return failure{message: "the attempt before the upgrade failed", output: plaintext.ShortLine(status.Problem, maxProblem)}
}

// separateOutput does the same as storedFailure for the error of a backup on an agent of v0.4.0.
func separateOutput(err error, node string) error {
	reported, ok := errors.AsType[*volumebackup.Failure](err)
	if !ok || reported.OutputIsSeparate || reported.Cause == volumebackup.CauseUnprotected {
		return err
	}
	return &volumebackup.Failure{Cause: reported.Cause, Message: "the agent of node " + node + " has reported an error", Output: reported.Message}
}

// CommandOutput returns the error output of the claim's backup command, if this server leads and the last backup has failed.
// The caller must have checked that its reader may see it.
func (s *Service) CommandOutput(claim *corev1.PersistentVolumeClaim) string {
	t := s.term.Load()
	if t == nil {
		return ""
	}
	return t.failureOfClaim(claim).output
}

func (t *term) failureOfClaim(claim *corev1.PersistentVolumeClaim) failure {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.failures[goalOf(claim)]
}

// locationProblem returns one of the errors that the claims show only as locationFailed, or "". It picks the same one each time,
// so that the settings are not written again and again.
func (t *term) locationProblem() (problem string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, f := range t.failures {
		problem = max(problem, f.locationProblem)
	}
	for _, f := range t.repositoryFailures {
		problem = max(problem, f.locationProblem)
	}
	for _, state := range t.points {
		problem = max(problem, state.failure.locationProblem)
	}
	return problem
}

// forgetLocationProblems is for a location that works again, so that the work which it has failed is due at once. It must be
// called with mu held.
func (t *term) forgetLocationProblems() {
	maps.DeleteFunc(t.failures, func(_ goal, f failure) bool { return f.locationProblem != "" })
	maps.DeleteFunc(t.repositoryFailures, func(_ chore, f failure) bool { return f.locationProblem != "" })
	for _, state := range t.points {
		if state.failure.locationProblem != "" {
			state.failure = failure{}
		}
	}
}
