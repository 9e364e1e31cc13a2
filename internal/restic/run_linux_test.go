package restic_test

import (
	"context"
	"errors"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/holt-project/holt/internal/restic"
	"github.com/holt-project/holt/internal/restic/restictest"
)

var listSnapshots = restic.Command{Args: []string{"snapshots"}, Credentials: restic.Credentials{Password: "secret"}}

func TestAFailureHasResticsCodeAndMessage(t *testing.T) {
	restictest.Require(t)
	t.Parallel()
	runner := restic.Runner{TempDir: t.TempDir()}
	command := listSnapshots
	command.Repository = http.NotFoundHandler()
	_, err := runner.Run(t.Context(), command)
	exit, ok := errors.AsType[*restic.ExitError](err)
	if !ok || exit.Code != restic.ExitNoRepository || !strings.HasPrefix(err.Error(), "restic snapshots failed: repository does not exist") {
		t.Errorf("got %v", err)
	}
	left, err := os.ReadDir(runner.TempDir)
	if err != nil || len(left) > 0 {
		t.Errorf("the temporary files %v are left: %v", left, err)
	}
}

func TestCancelingKillsResticAndWaitsForTheHandler(t *testing.T) {
	restictest.Require(t)
	t.Parallel()
	ctx, cancel := context.WithCancelCause(t.Context())
	cause := errors.New("the test has canceled it")
	handlerReturned := make(chan struct{})
	command := listSnapshots
	command.Repository = http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		defer close(handlerReturned)
		cancel(cause)
		<-r.Context().Done()
	})
	if _, err := (restic.Runner{TempDir: t.TempDir()}).Run(ctx, command); !errors.Is(err, cause) {
		t.Errorf("got %v", err)
	}
	select {
	case <-handlerReturned:
	default:
		t.Error("a request is still being served")
	}
}
