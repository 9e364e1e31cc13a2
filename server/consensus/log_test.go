package consensus

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestDeadServerIsLoggedSeldom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		log := newHCLog(t.Context(), slog.New(slog.NewTextHandler(&out, nil)))
		for began := time.Now(); time.Since(began) < repeatAfter*3/2; time.Sleep(3 * time.Second) {
			log.Error("failed to heartbeat to", "peer", "192.0.2.1:6443", "error", "no route to host")
		}
		log.Error("failed to heartbeat to", "peer", "192.0.2.2:6443", "error", "no route to host")
		log.Error("failed to install snapshot", "error", "a fault of this server")
		for text, want := range map[string]int{"192.0.2.1": 2, "192.0.2.2": 1, "level=WARN": 3, "level=ERROR": 1} {
			if got := strings.Count(out.String(), text); got != want {
				t.Errorf("%s is logged %d times, want %d", text, got, want)
			}
		}
	})
}

// The reason why a server has stopped must be the last line of its log.
func TestAClosedServerLogsNoErrorsOfTheLibrary(t *testing.T) {
	var out strings.Builder
	running, stop := context.WithCancel(t.Context())
	log := newHCLog(running, slog.New(slog.NewTextHandler(&out, nil)))
	log.Error("failed to decode incoming command", "error", "before")
	stop()
	log.Error("failed to decode incoming command", "error", "after")
	log.Error("failed to heartbeat to", "peer", "192.0.2.1:6443", "error", "after")
	if !strings.Contains(out.String(), "before") || strings.Contains(out.String(), "after") {
		t.Errorf("the log is:\n%s", &out)
	}
}

func TestAGrantedPreVoteIsNoError(t *testing.T) {
	var out strings.Builder
	log := newHCLog(t.Context(), slog.New(slog.NewTextHandler(&out, nil)))
	log.Error("target does not support pre-vote RPC, treating as granted", "target", "s2", "error", errOldServer)
	if out.Len() > 0 {
		t.Errorf("the log is:\n%s", &out)
	}
}
