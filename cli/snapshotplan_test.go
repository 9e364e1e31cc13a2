package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/backup"
)

// useRestoreServer writes state.holt, and starts a server with these answers. Other routes answer with 404. The result lists
// the queries of the restores.
func useRestoreServer(t *testing.T, answers map[string]any) *[]string {
	t.Chdir(t.TempDir())
	view := fsm.New(fsm.NewSchema(nil), 0).View()
	file, err := os.Create("state.holt")
	testkit.Must(t, err)
	testkit.Must(t, backup.Write(file, backup.Header{Digest: view.Digest()}, encryption.Ring{}, view))
	testkit.Must(t, file.Close())

	answers[client.PathLeader] = struct{}{}
	answers["/api/v1/namespaces/kube-system"] = json.RawMessage(`{"metadata":{"resourceVersion":"7"}}`)
	var restores []string
	useHandler(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		if r.URL.Path == holtapi.PathSnapshotRestore {
			restores = append(restores, r.URL.RawQuery)
		}
		if answer, ok := answers[r.URL.Path]; ok {
			_ = json.NewEncoder(w).Encode(answer)
		} else {
			http.NotFound(w, r)
		}
	})
	return &restores
}

func checkRestoreOutput(t *testing.T, line string, succeeds bool, wants ...string) string {
	t.Helper()
	out, err := holt(strings.Fields("snapshot restore " + line)...)
	if (err == nil) != succeeds {
		t.Errorf("%s: %v", line, err)
	}
	text := strings.Join(strings.Fields(fmt.Sprint(out, " ", err)), " ")
	for _, want := range wants {
		if !strings.Contains(text, want) {
			t.Errorf("%s: %q is missing from:\n%s%v", line, want, out, err)
		}
	}
	return text
}

func TestARestoreShowsItsEffects(t *testing.T) {
	const adopt = "holt volume adopt pvc-1 db -n shop --node a"
	plan := holtapi.RestorePlan{UnreportedNodes: []string{"b"}, Omitted: map[holtapi.EffectKind]int{holtapi.EffectRetained: 5}}
	plan.Effects = []holtapi.RestoreEffect{
		{Kind: holtapi.EffectOrphaned, Namespace: "shop", Claim: "db", Volume: "pvc-1", Class: "local", Nodes: []string{"a"}, Command: adopt}}
	for range maxEffectRows + 1 {
		plan.Effects = append(plan.Effects, holtapi.RestoreEffect{Kind: holtapi.EffectRetained})
	}
	answer := holtapi.RestoreAnswer{Volumes: &plan, Backup: &holtapi.StoredSnapshot{Server: "s1", Name: "before", Path: "/backups/before"}}
	restores := useRestoreServer(t, map[string]any{holtapi.PathSnapshotPreview: plan, holtapi.PathSnapshotRestore: answer})

	checkRestoreOutput(t, "state.holt", false, "shop db pvc-1 local a", adopt, "and 6 more", "on their disks: b", "pass --yes")
	checkRestoreOutput(t, "state.holt --context one", false, adopt+" --context one")
	checkRestoreOutput(t, "state.holt -o json", false, `"kind": "Orphaned"`, "pass --yes")
	if text := checkRestoreOutput(t, "missing.holt", false, "missing.holt"); strings.Contains(text, "--yes") {
		t.Errorf("a missing file asks for confirmation: %s", text)
	}
	if len(*restores) > 0 {
		t.Fatal("a preview has restored the backup")
	}

	checkRestoreOutput(t, "state.holt --yes --context one", true, adopt+" --context one", "Server s1 has the previous state in /backups/before",
		"holt snapshot restore before --from-server s1 --context one --role-bindings --yes")
	checkRestoreOutput(t, "state.holt --yes --no-backup", true)
	if got := fmt.Sprint(*restores); got != "[noBackup=false&since=7&roleBindings=false noBackup=true&since=7&roleBindings=false]" {
		t.Errorf("the queries are %s", got)
	}
}

func TestEveryKindOfEffectIsExplained(t *testing.T) {
	for _, kind := range holtapi.EffectKinds {
		if effectTexts[kind].heading == "" || effectTexts[kind].next == "" {
			t.Errorf("%s has no text", kind)
		}
	}
}

func TestOnlyAPVCWithoutOtherDataIsFilledFromAnArchive(t *testing.T) {
	for want, effect := range map[string]holtapi.RestoreEffect{
		"check holt volume list":    {Claim: "db", Command: "holt volume import db FILE -n shop"},
		"adopt that volume":         {Claim: "db", Command: "holt volume adopt v db -n shop --node a --replace"},
		"Delete its VolumeSnapshot": {Volume: "snapshot-daily"},
	} {
		steps := nextSteps(holtapi.EffectWithoutData, []holtapi.RestoreEffect{effect, effect})
		if len(steps) != 1 || !strings.Contains(steps[0], want) {
			t.Errorf("got %q, want %q", steps, want)
		}
	}
}

func TestOnlyOneVolumeOfAClaimIsToBeAdopted(t *testing.T) {
	first := holtapi.RestoreEffect{Kind: holtapi.EffectOrphaned, Namespace: "shop", Claim: "db", Volume: "first"}
	for _, kind := range []holtapi.EffectKind{holtapi.EffectOrphaned, holtapi.EffectMisplaced} {
		for namespace, want := range map[string]bool{"shop": true, "web": false} {
			second := holtapi.RestoreEffect{Kind: kind, Namespace: namespace, Claim: "db", Volume: "second"}
			text := formatPlan(holtapi.RestorePlan{Effects: []holtapi.RestoreEffect{first, second}}, "")
			if strings.Contains(text, "adopt only one") != want {
				t.Errorf("with a second volume in %s:\n%s", namespace, text)
			}
		}
	}
}
