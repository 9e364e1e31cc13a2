package deploy

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/testkit"
)

// serve returns the options for a server that reads the shop's core objects. It answers a DELETE as if the object had been replaced.
func (s *shop) serve(out io.Writer) Options {
	kinds := map[string]string{"configmaps": "ConfigMap", "persistentvolumeclaims": "PersistentVolumeClaim", "pods": "Pod", "nodes": "Node"}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		parent, last := path.Split(r.URL.Path)
		var answer any
		switch {
		case r.Method == http.MethodDelete:
			w.WriteHeader(http.StatusConflict)
			answer = metav1.Status{TypeMeta: metav1.TypeMeta{Kind: "Status", APIVersion: "v1"},
				Status: metav1.StatusFailure, Code: http.StatusConflict, Reason: metav1.StatusReasonConflict}
		case r.URL.Path == "/api/v1":
			var list metav1.APIResourceList
			for name, kind := range kinds {
				list.APIResources = append(list.APIResources, metav1.APIResource{Name: name, Kind: kind, Namespaced: kind != "Node"})
			}
			answer = list
		case kinds[last] != "":
			answer = map[string]any{"metadata": map[string]any{"resourceVersion": "1"}, "items": s.state().where(func(u object) bool {
				return u.GetKind() == kinds[last] && (parent == "/api/v1/" || path.Base(parent) == u.GetNamespace())
			})}
		case s.objects[key{apply.ConfigMap, "shop", last}] != nil:
			answer = s.objects[key{apply.ConfigMap, "shop", last}]
		default:
			w.WriteHeader(http.StatusNotFound)
		}
		testkit.Must(s.t, json.NewEncoder(w).Encode(answer))
	}))
	s.t.Cleanup(server.Close)
	api, err := client.New([]string{server.URL}, &tls.Config{}, "test")
	testkit.Must(s.t, err)
	return Options{API: api, Out: out, Progress: out, DryRun: true}
}

func (s *shop) find(out io.Writer) *Deployed {
	s.apply(s.record.object())
	d, err := Find(s.t.Context(), Source{Name: "shop"}, s.serve(out))
	testkit.Must(s.t, err)
	return d
}

func TestADamagedRecordIsNotTakenForAMissingOne(t *testing.T) {
	s := newShop(t)
	s.apply(newObject(apply.ConfigMap, "shop", s.record.name))
	testkit.Must(t, os.WriteFile(s.dir+"/a.yaml", []byte("{apiVersion: v1, kind: ConfigMap, metadata: {name: a}}"), 0o600))
	o := s.serve(io.Discard)
	files, err := Load(t.Context(), Source{Path: s.dir, Name: "shop", Namespace: "shop", API: o.API})
	testkit.Must(t, err)
	expect(t, Run(t.Context(), files, o), "is not a valid holt deploy record")
}

func TestAPlanIsOutdatedOnceItsProjectIsRemoved(t *testing.T) {
	s := newShop(t)
	d := s.find(io.Discard)
	testkit.Must(t, d.checkUnchanged(t.Context(), &plan{}))
	s.remove(s.record.object())
	expect(t, d.checkUnchanged(t.Context(), &plan{}), "another command has changed")
}

// Another command learns from the history that its plan is outdated.
func TestEveryDeployThatChangesSomethingChangesTheHistory(t *testing.T) {
	s := newShop(t)
	for _, image := range []string{"web:2", "web:3"} {
		s.fail(s.compose(edited(webAndDB, "web:1", image)))
		if stored, err := s.history.pack(); stored == nil {
			t.Errorf("the deploy of %s leaves no trace: %v", image, err)
		}
	}
}

func TestRemoveKeepsTheOwnerOfAClaimInAnotherNamespace(t *testing.T) {
	s := newShop(t)
	owner := newObject(nodeKind, "", "owner")
	owner.SetLabels(map[string]string{partOfLabel: s.record.id()})
	s.apply(owner)
	claim := parse(t, fmt.Sprintf(`{apiVersion: v1, kind: PersistentVolumeClaim,
  metadata: {name: data, namespace: other, uid: data, ownerReferences: [{uid: %q}]}}`, s.objects[keyOf(owner)].GetUID()))
	s.objects[keyOf(claim)] = claim
	var out strings.Builder
	testkit.Must(t, s.find(&out).Remove(t.Context(), false))
	expect(t, &out, "Node owner: its PVCs would be deleted")
}

// A StatefulSet may replace a broken pod before the deploy evicts it, and the new pod has the same name.
func TestAnObjectThatHasBeenReplacedCountsAsDeleted(t *testing.T) {
	e := newShop(t).find(io.Discard).newExecutor(&plan{}, "")
	testkit.Must(t, e.deleteAll(t.Context(), []object{newObject(apply.Pod, "shop", "db-0")}, metav1.DeletePropagationBackground))
}
