package server_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/server"
)

// A server that starts without a majority cannot learn what is committed, so it stays as far as a server in its replay.
func TestAServerThatHasNotCaughtUpServesOnlyDiagnosis(t *testing.T) {
	t.Parallel()
	first := config(t, "s1")
	second := config(t, "s2")
	stopFirst := run(t, first)
	second.Token = readToken(t, first, "server-token")
	second.Join = []string{fmt.Sprintf("https://%s:%d", first.Bind, first.Port)}
	stopSecond := run(t, second)
	cl := api(t, first)
	if err := cl.Create(t.Context(), configMaps, note("kept")); err != nil {
		t.Fatal(err)
	}
	stopSecond()
	stopFirst()

	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	wg.Go(func() {
		if err := server.Run(ctx, first); err != nil {
			t.Error(err)
		}
	})
	await := func(path string) []byte {
		for tick := time.Tick(20 * time.Millisecond); ; <-tick {
			answer, err := cl.Fetch(ctx, path)
			if err == nil {
				return answer
			}
			if ctx.Err() != nil {
				t.Fatalf("%s: %v", path, err)
			}
		}
	}
	const list = "/api/v1/namespaces/default/configmaps?resourceVersion=0"
	await(join.PathMembers)
	if answer, err := cl.Fetch(ctx, list); !apierrors.IsServiceUnavailable(err) || !strings.Contains(err.Error(), "is waiting for a leader") {
		t.Errorf("a list before the server has caught up: %s, %v", answer, err)
	}
	if report := await(holtapi.PathOverview); !strings.Contains(string(report), "is not serving clients") {
		t.Errorf("holt status: %s", report)
	}
	run(t, second)
	if answer := await(list); !strings.Contains(string(answer), "kept") {
		t.Errorf("the first list after the start: %s", answer)
	}
}
