package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/cli/display"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/releasedata"
)

func TestSuggestedCommandsHaveTheirArguments(t *testing.T) {
	const needsArgument = `(push|upgrade|kubeconfig|member remove|image import|snapshot (save|restore|drill))`
	incomplete := regexp.MustCompile(`([Rr]un|running|:) holt ` + needsArgument + `([",;.:]| (first|instead|and|on) ?)`)
	for _, dir := range []string{".", "../agent", "../internal", "../server"} {
		testkit.Must(t, filepath.WalkDir(dir, func(file string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(file, ".go") || strings.HasSuffix(file, "_test.go") {
				return err
			}
			source, err := os.ReadFile(file)
			for line := range strings.Lines(string(source)) {
				code, _, _ := strings.Cut(line, "// ")
				if strings.Contains(code, " holt ") && incomplete.MatchString(code) {
					t.Errorf("%s: add a placeholder such as FILE: %s", file, strings.TrimSpace(code))
				}
			}
			return err
		}))
	}
}

func TestAMissingScheduledBackupSaysWhereToFindIt(t *testing.T) {
	useHandler(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "{}") })
	t.Chdir(t.TempDir())
	for line, wantHint := range map[string]bool{
		"restore holt-20260102T030405Z.snapshot --yes": true,
		"inspect holt-20260102T030405Z.snapshot":       true,
		"restore state.holt --yes":                     false,
	} {
		_, err := holt(strings.Fields("snapshot " + line)...)
		hasHint := strings.Contains(fmt.Sprint(err), "files on the servers")
		if !errors.Is(err, fs.ErrNotExist) || hasHint != wantHint {
			t.Errorf("holt snapshot %s: %v", line, err)
		}
	}
}

func TestAKeyRingWithoutTheKeyComesWithANextStep(t *testing.T) {
	useHandler(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"metadata": {"resourceVersion": "1"}}`) })
	ring, err := encryption.NewRing(time.Now())
	testkit.Must(t, err)
	exported, err := json.Marshal(ring)
	testkit.Must(t, err)
	keyring := filepath.Join(t.TempDir(), "keyring.json")
	testkit.Must(t, os.WriteFile(keyring, exported, 0o600))
	releasedata.Each(t, func(t *testing.T, dir string) {
		for _, command := range []string{"restore --yes", "inspect"} {
			args := append(strings.Fields("snapshot "+command), filepath.Join(dir, "backup.holt"), "--keyring", keyring)
			if _, err := holt(args...); !strings.Contains(fmt.Sprint(err), "pass --keyring with a file") {
				t.Errorf("holt snapshot %s: %v", command, err)
			}
		}
	})
}

func TestRevokeNotesAnUnknownNode(t *testing.T) {
	useHandler(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/api/v1/nodes/typo" {
			answerError(w, apierrors.NewNotFound(schema.GroupResource{Resource: "nodes"}, path.Base(r.URL.Path)))
			return
		}
		fmt.Fprint(w, "{}")
	})
	for line, wantNote := range map[string]bool{"node/typo": true, "node/typo -o json": true, "node/real": false, "user/typo": false} {
		var stdout, stderr strings.Builder
		testkit.Must(t, execute(t.Context(), strings.Fields("revoke "+line), &stdout, &stderr))
		advisesDeletion := strings.Contains(stdout.String()+stderr.String(), "kubectl delete node")
		if advisesDeletion != (line == "node/real") {
			t.Errorf("holt revoke %s: advice to delete the node is %t", line, advisesDeletion)
		}
		hasNote := strings.Contains(stderr.String(), `no node named "typo"`)
		if hasNote != wantNote || strings.Contains(line, "json") && !json.Valid([]byte(stdout.String())) {
			t.Errorf("holt revoke %s:\nstdout: %s\nstderr: %s", line, &stdout, &stderr)
		}
	}
}

func TestRevokeNotesAnUnknownUser(t *testing.T) {
	useHandler(t, func(w http.ResponseWriter, r *http.Request) {
		if path.Base(r.URL.Path) == "rolebindings" {
			fmt.Fprint(w, `{"items":[{"subjects":[{"kind":"User","name":"ann"},{"kind":"Group","name":"typo"}]}]}`)
			return
		}
		fmt.Fprint(w, "{}")
	})
	for user, wantNote := range map[string]bool{"typo": true, "ann": false} {
		var stdout, stderr strings.Builder
		testkit.Must(t, execute(t.Context(), []string{"revoke", "user/" + user}, &stdout, &stderr))
		if hasNote := strings.Contains(stderr.String(), "check the name"); hasNote != wantNote {
			t.Errorf("holt revoke user/%s:\nstdout: %s\nstderr: %s", user, &stdout, &stderr)
		}
	}
}

func TestRevokeTellsALimitedUserWhatToUse(t *testing.T) {
	useHandler(t, func(w http.ResponseWriter, _ *http.Request) {
		answerError(w, apierrors.NewForbidden(secrets.GroupResource(), "", errors.New("ann cannot create it")))
	})
	if _, err := holt("revoke", "user/bob"); !apierrors.IsForbidden(err) || !strings.Contains(err.Error(), "admin.kubeconfig") {
		t.Errorf("got %v", err)
	}
}

func TestATooLongDurationIsNotCalledMalformed(t *testing.T) {
	for text, want := range map[string]string{
		"999999d": "292 years", "99999999d": "292 years", "9999999h": "292 years", "1d9999999h": "292 years", "106751d24h": "292 years",
		"": "with a unit", "5": "with a unit", "1w": "with a unit", "1h1d": "with a unit", "1.2.3d": "with a unit",
	} {
		if _, err := parseDuration(text); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
		if err := setFlag(newServer().Flag("snapshot-interval"), text); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q in a configuration file: got %v, want %q", text, err, want)
		}
	}
}

func TestHistoryCompletesTypes(t *testing.T) {
	for typed, want := range map[string]string{"r": "rollout restart", "created,e": "created,edited created,event"} {
		if got := completions(t, "history --type "+typed); got != want {
			t.Errorf("%s<Tab>: got %q, want %q", typed, got, want)
		}
	}
}

func TestPlanSaysStopInTheTableAndTheSummary(t *testing.T) {
	var out strings.Builder
	testkit.Must(t, display.Plan(&out, &holtapi.PlanReport{Pods: []holtapi.PlannedPod{{Name: "web", Action: holtapi.ActionEnd}}}))
	if !strings.Contains(out.String(), "\nstop ") || !strings.Contains(out.String(), "1 would stop") {
		t.Error(out.String())
	}
}
