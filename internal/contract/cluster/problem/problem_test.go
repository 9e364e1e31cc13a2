package problem_test

import (
	"errors"
	"fmt"
	"io/fs"
	"testing"

	corev1 "k8s.io/api/core/v1"
	utilerrors "k8s.io/apimachinery/pkg/util/errors"

	"github.com/holt-project/holt/internal/contract/cluster/problem"
)

func TestAReasonSurvivesWrapping(t *testing.T) {
	inner := problem.Errorf(problem.NFSMountFailed, "mount: %w", fs.ErrPermission)
	err := errors.Join(fs.ErrClosed, fmt.Errorf("volume: %w", inner))
	if inner.Error() != "mount: permission denied" || !errors.Is(err, fs.ErrPermission) || problem.Of(err) != problem.NFSMountFailed {
		t.Errorf("got %q with the reason %q", err, problem.Of(err))
	}
	if got := problem.Of(utilerrors.NewAggregate([]error{fs.ErrClosed, err})); got != problem.NFSMountFailed {
		t.Errorf("an aggregate has the reason %q", got)
	}
	if problem.Wrap(problem.NFSMountFailed, nil) != nil || problem.Of(nil) != "" || problem.Of(fs.ErrClosed) != "" {
		t.Error("an error or a reason appeared from nowhere")
	}
}

func TestTags(t *testing.T) {
	for wire, err := range map[string]error{
		"gone [problem: ImageNotPushed]":   problem.Errorf(problem.ImageNotPushed, "gone"),
		"gone":                             errors.New("gone"),
		"a [problem: Other] in the middle": errors.New("a [problem: Other] in the middle"),
	} {
		if got := problem.Tag(err); got != wire {
			t.Errorf("Tag returned %q, want %q", got, wire)
		}
		if text, reason := problem.CutTag(wire); text != err.Error() || reason != problem.Of(err) {
			t.Errorf("CutTag(%q) returned %q and %q", wire, text, reason)
		}
	}
}

func TestAnnotate(t *testing.T) {
	var e corev1.Event
	problem.Annotate(&e, problem.AttacherTimedOut)
	if e.Annotations["holt.dev/problem"] != "AttacherTimedOut" || problem.OfEvent(&e) != problem.AttacherTimedOut {
		t.Errorf("got %v", e.Annotations)
	}
	problem.Annotate(&e, "")
	if len(e.Annotations) > 0 {
		t.Errorf("got %v, want no annotations", e.Annotations)
	}
}

func TestNextSteps(t *testing.T) {
	err := problem.WithNextStep(fmt.Errorf("a; b: %w", fs.ErrClosed), "open it")
	cause, next := problem.SplitNextStep(err)
	if cause != "a; b: file already closed" || next != "open it" || err.Error() != cause+"; "+next || !errors.Is(err, fs.ErrClosed) {
		t.Errorf("%q was split into %q and %q", err, cause, next)
	}
	if cause, next := problem.SplitNextStep(errors.New("a; b")); cause != "a; b" || next != "" {
		t.Errorf("a plain error was split into %q and %q", cause, next)
	}
}
