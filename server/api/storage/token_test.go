package storage_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/api/storage"
	"github.com/holt-project/holt/server/api/storage/storagetest"
	"github.com/holt-project/holt/server/kinds"
)

func TestContinueTokenExpiresAfterFiveMinutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		state := storagetest.NewState()
		s := storage.New(state, &memory{state: state}, 0)
		create := func(name string) {
			if _, err := s.Propose(t.Context(), []fsm.Op{{Verb: fsm.Create, Resource: "nodes", Name: name}}); err != nil {
				t.Fatal(err)
			}
		}
		page := func(token string) (storage.Page, error) {
			return s.List(t.Context(), storage.Scope{Kind: kinds.Builtin().ByStore("nodes")}, storage.ListOptions{Limit: 1, Continue: token})
		}
		create("a")
		create("c")
		first, _ := page("")
		create("b")
		time.Sleep(5 * time.Minute)
		if next, err := page(first.Continue); err != nil || next.Objects[0].Name != "c" {
			t.Fatalf("in time: %+v, %v", next, err)
		}
		time.Sleep(time.Second)
		var expired *storage.ExpiredError
		if _, err := page(first.Continue); !errors.As(err, &expired) {
			t.Fatalf("too late: %v", err)
		}
		if next, err := page(expired.Continue); err != nil || next.Objects[0].Name != "b" {
			t.Errorf("with the offered token: %+v, %v", next, err)
		}
	})
}
