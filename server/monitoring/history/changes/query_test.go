package changes_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/testkit"
)

func TestAChangeNeedsTheRightToItsObject(t *testing.T) {
	withServer(t, func(t *testing.T, s *server) {
		for _, o := range []fsm.Value{note("default", "a", ""), note("default", "b", ""), note("other", "a", ""),
			&corev1.Secret{ObjectMeta: meta("default", "a")}, event("default", "p", "text")} {
			s.Put(o)
		}
		for range 2 { // from memory, and from the files
			s.expect("nobody", "")
			s.expect("list/configmaps/default/", "", "created a: created", "created b: created")
			s.expect("list/events/default/", "", "event p: Seen: text")
			s.expect("get/pods/default/p list/pods/default/", "kind=pod&namespace=default&name=p")
			s.expect("get/configmaps/default/a", "")
			s.expect("get/configmaps/default/a", "resource=configmaps&namespace=default&name=a", "created a: created")
			s.restart()
		}
		for _, query := range []string{"kind=cm&namespace=other&name=a", "resource=configmaps&name=a", "app=default/deployment/shop"} {
			if w := s.ask("get/configmaps/default/a", query); w.Code != http.StatusForbidden {
				t.Errorf("%s: %s", query, w.Body)
			}
		}
	})
}

func TestARecreatedNamespaceInheritsNothing(t *testing.T) {
	withServer(t, func(t *testing.T, s *server) {
		use := func(name string) {
			s.Create(namespace("team"))
			s.Put(note("team", name, ""))
			_, err := s.Propose(t.Context(), []fsm.Op{{Verb: fsm.Delete, Resource: "namespaces", Name: "team"}})
			testkit.Must(t, err)
		}
		use("first")
		s.expect(admin, "namespace=team", "created first: created")
		s.restart()
		use("second") // in one batch with the next
		s.Create(namespace("team"))
		s.Put(note("team", "third", ""))
		s.expect("list/configmaps/team/", "", "created third: created")
	})
}

func TestQueriesSelectAcrossFilesAndMemory(t *testing.T) {
	withServer(t, func(t *testing.T, s *server) {
		for i := range 6 {
			s.pass(25 * time.Second)
			s.Put(note(fmt.Sprint("n", i%3), fmt.Sprint(i), ""))
		}
		p := s.expect(admin, "limit=3", "created 3: created", "created 4: created", "created 5: created")
		at := p.Changes[2].Time.Format(time.RFC3339Nano)
		if s.expect(admin, "limit=1&since="+at+"&until="+at, "created 3: created").More || !p.More {
			t.Error("more is wrong")
		}
		s.expect(admin, "id="+p.Changes[2].ID, "created 3: created")
		s.expect(admin, "limit=2&until="+at, "created 2: created", "created 3: created")
		if w := s.ask(admin, "type=x"); !strings.Contains(w.Body.String(), "created, edited, deleted") {
			t.Errorf("the types are not listed: %s", w.Body)
		}
		for _, query := range []string{"limit=0", "limit=2001", "since=today", "type=created,x", "app=shop", "id=x", "fields=x", "x=1", "name=a&name=b",
			"kind=x", "kind=lease", "kind=events", "kind=pod&name=a", "kind=pod&resource=pods", "%"} {
			if w := s.ask(admin, query); w.Code != http.StatusBadRequest {
				t.Errorf("%s: %s", query, w.Body)
			}
		}
	})
}
