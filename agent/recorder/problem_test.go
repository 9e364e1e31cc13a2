package recorder_test

import (
	"context"
	"encoding/json"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/recorder"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
)

// bodies receives the body of each request as JSON.
type bodies chan string

func (b bodies) Do(_ context.Context, r client.Request, _ any) error {
	body, err := json.Marshal(r.Body)
	b <- string(body)
	return err
}

func TestARepeatedEventHasItsLatestProblem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := make(bodies)
		r := recorder.New(api, "node", slog.New(slog.DiscardHandler))
		go r.Run(t.Context())
		for _, step := range []struct {
			cause problem.Reason
			want  string
		}{
			{problem.NFSMountFailed, `"annotations":{"holt.dev/problem":"NFSMountFailed"}`},
			{problem.NFSAccessDenied, `"annotations":{"holt.dev/problem":"NFSAccessDenied"}`},
			{"", `"annotations":{"holt.dev/problem":null}`},
		} {
			r.RecordProblem(corev1.ObjectReference{Name: "p", UID: "1"}, "Warning", "FailedMount", "failed", step.cause)
			if body := <-api; !strings.Contains(body, step.want) {
				t.Errorf("sent %s, want %s", body, step.want)
			}
		}
	})
}
