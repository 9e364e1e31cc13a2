package main

import (
	"context"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/holt-project/holt/cli/deploy"
	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/releasedata"
)

func TestShopOfEachRelease(t *testing.T) {
	releasedata.EachShop(t, func(t *testing.T, dir string) {
		c := config(t, filepath.Join(dir, "server"))
		c.NoSites = true
		ctx := serve(t, c)
		api := connect(t, c, adminCertificate(t, releasedata.Read[objects](t, dir, "objects.json")))
		var alerts holtapi.AlertSettings
		testkit.Must(t, harness.Await(ctx, "the server lists the receivers of alerts", func(ctx context.Context) error {
			return get(ctx, api, holtapi.PathAlerts, &alerts)
		}))
		onlyTheLeaderKnows := cmpopts.IgnoreFields(holtapi.AlertReceiver{}, "Untried")
		if diff := cmp.Diff(releasedata.Read[holtapi.AlertSettings](t, dir, "alerts.json"), alerts, onlyTheLeaderKnows); diff != "" {
			t.Errorf("the receivers and their open problems (-release +this build):\n%s", diff)
		}
		checkRollback(t, api)
	})
}

// checkRollback plans a rollback to the first of the two saved releases, in which only the service store differs.
func checkRollback(t *testing.T, api *client.Client) {
	var plan strings.Builder
	options := deploy.Options{API: api, Namespace: "shop", DryRun: true, Details: true, Timeout: time.Minute, Patience: time.Minute,
		Out: &plan, Progress: t.Output()}
	project, err := deploy.Find(t.Context(), deploy.Source{Name: "shop"}, options)
	testkit.Must(t, err)
	testkit.Must(t, project.Rollback(t.Context(), deploy.RollbackOptions{}))
	if !regexp.MustCompile(`(?m)^change +Deployment shop/store`).MatchString(plan.String()) {
		t.Errorf("the rollback does not change the service store:\n%s", &plan)
	}
}
