package compose

import (
	"strings"
	"testing"
)

// A Job with another name would run again, although the copy's data has been migrated.
func TestACopyKeepsTheNamesOfTheOriginal(t *testing.T) {
	render := func(namespace, origin, databaseIn string) (names string) {
		archive := strings.NewReplacer("NAMESPACE", namespace, "DATABASE", databaseIn).Replace(`services:
  db: {image: holt.local/NAMESPACE/db}
  migrate:
    image: holt.local/NAMESPACE/web
    deploy: {mode: replicated-job}
    environment: {HOST: db.DATABASE.svc}
    depends_on: {db: {condition: service_started, restart: true}}`)
		p := load(t, Options{Dir: shop(t, archive), Name: namespace})
		p.Key = []byte("key")
		p.Origin = origin
		stages, err := p.Stages(nil)
		must(t, err)
		for _, stage := range stages {
			for _, u := range stage {
				if u.GetKind() == "Job" || u.GetKind() == "Secret" {
					names += " " + u.GetName()
				}
			}
		}
		return names
	}
	original := render("shop", "", "shop")
	if copied := render("staging", "shop", "staging"); copied != original {
		t.Errorf("the copy has%s, want%s", copied, original)
	}
	// The copied Secret has db.staging.svc, and is immutable.
	if other := render("staging", "shop", "shop"); other == original {
		t.Errorf("another value gets the same names:%s", other)
	}
}
