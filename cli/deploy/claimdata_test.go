package deploy

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/holt-project/holt/internal/holtapi"
)

const databaseSet = `{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: db}, spec: {replicas: 2,
  template: {spec: {containers: [{name: db, image: "%s"}]}}, volumeClaimTemplates: [{metadata: {name: data}}]}}`

func (s *shop) bindClaim(name string) {
	claim := parse(s.t, `{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {namespace: shop, name: `+name+`}, status: {phase: Bound}}`)
	s.objects[keyOf(claim)] = claim
}

func TestADeployDoesNotHideTheTrashBehindAnEmptyVolume(t *testing.T) {
	s := newShop(t)
	s.bindClaim("data-db-0")
	deleted := []holtapi.DeletedClaim{{Name: "data-db-1", InTrash: true, Command: "holt volume adopt v"}, {Name: "data-db-2", InTrash: true}}
	check := func(allowsEmpty bool) []error {
		p := s.plan(s.manifests(fmt.Sprintf(databaseSet, "db:1")))
		return p.checkDeleted("shop", deleted, p.newClaims(), allowsEmpty)
	}
	if errs := check(false); len(errs) != 1 || !strings.Contains(errs[0].Error(), "run: holt volume adopt v") {
		t.Errorf("got %v", errs)
	}
	if errs := check(true); len(errs) > 0 {
		t.Errorf("with the flag: %v", errs)
	}

	s.deploy(s.manifests(fmt.Sprintf(databaseSet, "db:1")))
	removal, err := s.planRemoval(s.state(), true)
	s.history.RemovedClaims = removedClaims(removal, s.state())
	if err != nil || !slices.Equal(s.history.RemovedClaims, []string{"shop/data-db-1"}) {
		t.Fatalf("the removal gives up %q: %v", s.history.RemovedClaims, err)
	}
	if errs := check(false); len(errs) > 0 {
		t.Errorf("after a removal with --volumes: %v", errs)
	}
	s.bindClaim("data-db-1")
	s.deploy(s.manifests(fmt.Sprintf(databaseSet, "db:1")))
	if len(s.history.RemovedClaims) > 0 {
		t.Errorf("the new PVC is not protected: %q", s.history.RemovedClaims)
	}
}

func TestWhichDeploysNeedARecoveryPoint(t *testing.T) {
	const job = `{apiVersion: batch/v1, kind: Job, metadata: {name: migrate}, spec: {template: {spec: {containers: [{name: m, image: m}]}}}}`
	const web = `{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {template: {spec: {containers: [{name: w, image: w}]}}}}`
	s := newShop(t)
	want := func(what string, needsPoint bool, manifests ...string) {
		t.Helper()
		if got := s.plan(s.manifests(manifests...)).endangeredNamespaces().Has("shop"); got != needsPoint {
			t.Errorf("%s: got %t", what, got)
		}
	}
	first := fmt.Sprintf(databaseSet, "db:1")
	want("the first deploy", false, first, job)
	s.deploy(s.manifests(first))
	s.bindClaim("data-db-0")
	want("no change", false, first)
	want("a service without a volume", false, first, web)
	want("a migration", true, first, job)
	want("a new image", true, fmt.Sprintf(databaseSet, "db:2"))
}
