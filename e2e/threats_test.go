package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/holt-project/holt/internal/testkit"
)

// threat is a row of the threat model in SECURITY.md. It needs a check, a proof, or both.
type threat struct {
	// attacker is the row's first cell, without links and marks.
	attacker string
	// check tries all that the attacker cannot do. Each attempt has a control: the same request works for a user who may.
	// The checks share one cluster, and must leave it whole. They run in turn, because together they stall a busy server.
	check func(*threatCluster, *testing.T)
	// proofs name other tests of this package, or files such as testdata/own/keys.txtar.
	proofs []string
}

var threats = []threat{
	{attacker: "a route to the ports", check: (*threatCluster).routeToThePorts, proofs: []string{"TestWithoutACertificate", "TestTokens",
		"../internal/connlimit/limiter_test.go"}},
	{attacker: "a place in the nodes' network", check: (*threatCluster).placeInTheNetwork},
	{attacker: "a pod", check: (*threatCluster).tokenOfAPod, proofs: []string{"../agent/network/metadata_test.go"}},
	{attacker: "the role view in a namespace", proofs: []string{"TestUpgradeCommand", "../server/backup/volumes/failure_linux_test.go"}},
	{attacker: "the right to write Services", check: (*threatCluster).writerOfServices},
	{attacker: "the right to write endpoints, which the roles admin and edit lack", check: (*threatCluster).writerOfEndpoints},
	{attacker: "the right to write Ingresses or Gateways", check: (*threatCluster).writerOfSites},
	{attacker: "the role admin in a namespace", proofs: []string{"TestANamespaceHarmsOnlyItself", "TestANamespaceGetsOnlyItsShare"}},
	{attacker: "a flaw in the HTTP or TLS code of sites", proofs: []string{"TestSiteProcess"}},
	{attacker: "a flaw in Holt's own HTTP/2 server, and the valid client certificate of a node or a user",
		proofs: []string{"../server/connections_test.go"}},
	{attacker: "any role, also cluster-admin", check: (*threatCluster).anyRole},
	{attacker: "any login", check: (*threatCluster).anyLogin},
	{attacker: "a web page that a user of the console visits", proofs: []string{"console/safety_test.go"}},
	{attacker: "a token with nodes/metrics or nodes/stats", check: (*threatCluster).tokenOfAScraper},
	{attacker: "a Compose project that you deploy", proofs: []string{"../cli/compose/consent_test.go"}},
	{attacker: "control of an OIDC issuer", check: (*threatCluster).controlOfAnIssuer},
	{attacker: "root on a node", check: (*threatCluster).rootOnANode,
		proofs: []string{"../server/controllers/persistentvolume/hold_test.go", "../server/routerights_test.go"}},
	{attacker: "a node's expired certificate and its key, for example from an old disk",
		proofs: []string{"../server/expired_test.go", "../server/cluster/membership/expired_test.go"}},
	{attacker: "an agent's join token", check: (*threatCluster).joinTokenOfAnAgent, proofs: []string{"TestRotation"}},
	{attacker: "the keys from before a rotation", proofs: []string{"TestRotation"}},
	{attacker: "admin.kubeconfig, if all machines have a key for upgrades", check: (*threatCluster).unsignedBinary,
		proofs: []string{"TestUpgradeCommand"}},
	{attacker: "a backup or a Raft log", check: (*threatCluster).backupOrLog, proofs: []string{"testdata/own/keys.txtar"}},
}

// TestThreats checks the column "cannot" of the threat model.
func TestThreats(t *testing.T) {
	sideBySide(t, long)
	c := newThreatCluster(t)
	for _, row := range threats {
		if row.check != nil {
			name := strings.ReplaceAll(row.attacker, "/", " ") // a slash would split the pattern of -run
			t.Run(name, func(t *testing.T) { row.check(c, t) })
		}
	}
}

// TestEachThreatHasATest needs no cluster.
func TestEachThreatHasATest(t *testing.T) {
	rows := attackersWithLimits(t)
	var sources strings.Builder
	files, err := filepath.Glob("*_test.go")
	testkit.Must(t, err)
	for _, file := range files {
		source, err := os.ReadFile(file)
		testkit.Must(t, err)
		sources.Write(source)
	}
	for _, row := range threats {
		if !rows[row.attacker] {
			t.Errorf("SECURITY.md has no row %q with a \"cannot\": change the name in the list threats, or remove the line", row.attacker)
		}
		if row.check != nil || len(row.proofs) > 0 {
			delete(rows, row.attacker)
		}
		for _, proof := range row.proofs {
			if _, err := os.Stat(proof); err != nil && !strings.Contains(sources.String(), "\nfunc "+proof+"(t *testing.T)") {
				t.Errorf("%s: its proof %s is no test and no script: name the test that has replaced it", row.attacker, proof)
			}
		}
	}
	for attacker := range rows {
		t.Errorf("the row %q of SECURITY.md has no test: add it to the list threats, with a check or a proof", attacker)
	}
}

// attackersWithLimits returns the first cells of the rows whose cell "cannot" is not empty.
func attackersWithLimits(t *testing.T) map[string]bool {
	page, err := os.ReadFile("../SECURITY.md")
	testkit.Must(t, err)
	_, table, found := strings.Cut(string(page), "| an attacker with | can | cannot |\n|---|---|---|\n")
	if !found {
		t.Fatal("SECURITY.md has no table with the columns an attacker with, can and cannot")
	}
	table, _, _ = strings.Cut(table, "\n\n")
	marks := regexp.MustCompile("\\]\\([^)]*\\)|[\\[`*]")
	rows := map[string]bool{}
	for line := range strings.Lines(table) {
		cells := strings.Split(marks.ReplaceAllString(line, ""), "|")
		if len(cells) != 5 {
			t.Fatalf("this row of SECURITY.md must have three cells: %s", line)
		}
		if strings.TrimSpace(cells[3]) != "" {
			rows[strings.TrimSpace(cells[1])] = true
		}
	}
	return rows
}
