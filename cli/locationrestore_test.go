//go:build linux

package cli

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/sites/ingress"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/backup/amend/totalloss"
	"github.com/holt-project/holt/server/backup/recovery"
)

func TestInstallDoesNotSaveTheFlagsOfARestore(t *testing.T) {
	cmd := newInstall()
	var restore locationRestoreFlags
	testkit.Must(t, cmd.ParseFlags(strings.Fields("--restore keys.json --restore-at 3h")))
	// A flag that addSettings has copied keeps its value in the settings, and not in itself.
	for name, want := range map[string]string{"restore": "keys.json", "restore-at": "3h"} {
		if got := cmd.Flag(name).Value.String(); got != want {
			t.Errorf("--%s is %q", name, got)
		}
	}

	for line, want := range map[string]string{"--restore=": "--restore is empty", "--restore-at 3h": "needs --restore"} {
		cmd := newInstall()
		testkit.Must(t, cmd.ParseFlags(strings.Fields(line)))
		if err := restore.check(cmd); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", line, err, want)
		}
	}
}

func TestTheSummaryOfARestoreHasAStepForEachKindOfClaim(t *testing.T) {
	taken := time.Date(2026, 3, 1, 15, 4, 5, 0, time.Local)
	var out strings.Builder
	testkit.Must(t, printRestoredLocation(&out, recovery.RestoredLocation{
		Nodes:    3,
		Warnings: []string{"skipped a newer backup"},
		Claims: []recovery.RestoredClaim{
			{Namespace: "shop", Name: "db", Outcome: totalloss.Restore, Taken: taken},
			{Namespace: "shop", Name: "cache", Outcome: totalloss.Lost},
			{Namespace: "shop", Name: "new", Outcome: totalloss.Unprovisioned},
			{Namespace: "shop", Name: "sql", Outcome: totalloss.Restore, Backup: "56ef", Dump: true},
		},
		Namespaces: []recovery.RecoveredNamespace{{Name: "blog", Origin: totalloss.FromState},
			{Name: "new", Origin: totalloss.LeftOut, Point: "90cd"},
			{Name: "shop", Point: "78ab", Taken: taken, Undefined: []string{"Widget.example.com/w"}}},
		HostConflicts: []totalloss.HostConflict{{Holder: ingress.Claim{Kind: "Ingress", Namespace: "blog", Name: "web"},
			Blocked: ingress.Claim{Kind: "Gateway", Namespace: "shop", Name: "web", Host: "a.test"}}},
		Others: []recovery.RestoredClaim{{Namespace: "blog", Name: "uploads", Backup: "ef01", Taken: taken}, {Namespace: "shop", Name: "db", Backup: "12ab"},
			{Namespace: "shop", Name: "cache", Backup: "34cd", Taken: taken, OtherNamespace: true}},
	}))
	text := strings.Join(strings.Fields(out.String()), " ")
	for _, want := range []string{"Warning: skipped a newer backup", "shop db " + taken.Format(time.RFC3339), "shop cache none", "once 3 nodes are Ready",
		"holt volume import PVC", "volumes.holt.dev/incomplete-",
		"holt volume restore uploads -n blog --backup ef01 #", "holt volume restore db -n shop --backup 12ab --to",
		"holt namespace restore new --point 90cd", "Ingress blog/web keeps the host a.test from the Gateway shop/web",
		"shop from recovery point 78ab", "blog from the cluster's state", "Widget.example.com/w", "holt volume restore sql -n shop --backup 56ef",
		"--backup 34cd --to NEW-PVC # " + taken.Format(time.RFC3339) + " (from another namespace with the same name"} {
		if !strings.Contains(text, want) {
			t.Errorf("%q is missing from:\n%s", want, &out)
		}
	}
}
