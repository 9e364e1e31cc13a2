package storage_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/api/storage"
	"github.com/holt-project/holt/server/api/storage/storagetest"
)

func TestAChangeStaysInTheHistoryForFiveToSixMinutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		state := storagetest.NewState()
		s := storage.New(state, &memory{state: state}, 0)
		go storage.ExpireHistory(t.Context(), state)
		sleep.For(t.Context(), time.Second)
		for minute := range 12 {
			if _, err := s.Propose(t.Context(), []fsm.Op{{Verb: fsm.Create, Resource: "nodes", Name: time.Now().String()}}); err != nil {
				t.Fatal(err)
			}
			kept := state.Stats().Events
			want := min(minute+1, 6)
			if kept != want {
				t.Fatalf("in minute %d the history has %d changes, want %d", minute, kept, want)
			}
			sleep.For(t.Context(), time.Minute)
		}
	})
}
