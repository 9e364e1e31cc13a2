package cli

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/encryption/recoverykey"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/testkit"
)

func TestPrintKeys(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	r := holtapi.KeyReport{
		Keys: holtapi.KeyListing{{ID: "new", Created: now.Add(-time.Minute)}, {ID: "old", Created: now.AddDate(0, 0, -40), Saved: true, Exported: true}},
		Servers: []holtapi.ServerKeys{
			{Name: "s1", KeyUse: holtapi.KeyUse{Primary: "new", Needed: []string{"new"}}},
			{Name: "s2", KeyUse: holtapi.KeyUse{Primary: "new", Needed: []string{"new", "old"}}},
			{Name: "s3", Error: "connection refused"},
		},
	}
	shared := holtapi.BackupStore{Location: "s3://bucket/c/", Keys: map[string]int{"old": 3}}
	r.Servers[0].Backups = []holtapi.BackupStore{{Location: "s1:/backups", Keys: map[string]int{"new": 1, "old": 2}}, shared}
	r.Servers[1].Backups = []holtapi.BackupStore{{Location: "s2:/backups"}, shared}
	var out bytes.Buffer
	if err := printKeys(&out, r, now); err != nil {
		t.Fatal(err)
	}
	want := `KEY   AGE             PRIMARY ON   NEEDED BY                                        EXPORTED
new   60s (primary)   s1,s2        s1,s2,backups(1),backups(unknown)                no
old   40d             <none>       s2,backups(5),backups(manual),backups(unknown)   yes
server s3 did not respond: connection refused
the backups at s3 cannot be checked: the server did not report them
`
	if out.String() != want {
		t.Errorf("it prints\n%s\nwant\n%s", out.String(), want)
	}
}

func TestKeysMistakes(t *testing.T) {
	for args, want := range map[string]string{
		"keys nonsense":                     "unknown command",
		"keys list x":                       `unexpected argument "x"`,
		"keys drop":                         "missing argument ID",
		"keys rotate --kubeconfig /no/such": "/no/such",
	} {
		if _, err := holt(strings.Fields(args)...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("holt %s: %v, want %q", args, err, want)
		}
	}
}

func TestKeysRotateAsksForAnExport(t *testing.T) {
	useHandler(t, func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(holtapi.KeyRotation{Primary: "abc"})
	})
	for _, line := range []string{"keys rotate", "keys rotate -o json"} {
		var stdout, stderr strings.Builder
		testkit.Must(t, execute(t.Context(), strings.Fields(line), &stdout, &stderr))
		if !strings.Contains(stderr.String(), holtapi.KeyExportCommand("abc")) || strings.Contains(stdout.String(), "export") {
			t.Errorf("holt %s\nstdout: %q\nstderr: %q", line, &stdout, &stderr)
		}
	}
}

func TestKeysCountAsExportedOnlyOnceTheyAreWritten(t *testing.T) {
	ring, err := encryption.NewRing(time.Now())
	testkit.Must(t, err)
	var marked atomic.Bool
	useHandler(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == holtapi.PathRecoveryKey { // as v0.4.0 responds
			http.Error(w, "Method Not Allowed", http.StatusMethodNotAllowed)
			return
		}
		var answer any = ring
		if r.URL.Path == holtapi.PathKeyMarks {
			marked.Store(r.URL.Query().Get("exported") == ring.Primary())
			answer = holtapi.KeyListing{{ID: "newer"}, {ID: ring.Primary()}}
		}
		_ = json.NewEncoder(w).Encode(answer)
	})
	file := filepath.Join(t.TempDir(), "keys.json")
	for _, c := range []struct {
		path          string
		flag          int
		fails, marked bool
		stderr        string
	}{
		{path: os.DevNull, flag: os.O_WRONLY, stderr: "do not count as exported"},
		{path: file, flag: os.O_RDONLY | os.O_CREATE, fails: true},
		{path: file, flag: os.O_WRONLY, marked: true, stderr: "this export lacks key newer"},
	} {
		out, err := os.OpenFile(c.path, c.flag, 0o600)
		testkit.Must(t, err)
		var stderr strings.Builder
		err = execute(t.Context(), []string{"keys", "export"}, out, &stderr)
		testkit.Must(t, out.Close())
		if (err != nil) != c.fails || marked.Load() != c.marked || !strings.Contains(stderr.String(), c.stderr) {
			t.Errorf("%+v: marked is %t, the error is %v, and stderr is %q", c, marked.Load(), err, &stderr)
		}
	}
	testkit.Must(t, os.Remove(file))
	testkit.Must(t, execute(t.Context(), []string{"keys", "export", file}, io.Discard, io.Discard))
	marked.Store(false)
	err = execute(t.Context(), []string{"keys", "export", file}, io.Discard, io.Discard)
	if err == nil || !strings.Contains(err.Error(), "already exists") || marked.Load() {
		t.Errorf("an export over an earlier one: marked is %t, and the error is %v", marked.Load(), err)
	}
	written, err := os.ReadFile(file)
	testkit.Must(t, err)
	var exported encryption.Ring
	testkit.Must(t, json.Unmarshal(written, &exported))
	if !exported.Equal(ring) {
		t.Errorf("the file has the keys %v", exported.IDs())
	}
}

func TestTheServersLearnOfARecoveryKeyOnlyAfterItIsWritten(t *testing.T) {
	ring, err := encryption.NewRing(time.Now())
	testkit.Must(t, err)
	t.Chdir(t.TempDir())
	var current atomic.Value
	current.Store("")
	useHandler(t, func(w http.ResponseWriter, r *http.Request) {
		var answer any = ring
		switch r.Method + " " + r.URL.Path {
		case "POST " + holtapi.PathKeyMarks:
			answer = holtapi.KeyListing{}
		case "GET " + holtapi.PathRecoveryKey:
			answer = holtapi.RecoveryKeyStatus{Supported: true, Key: holtapi.RecoveryKey{ID: current.Load().(string)}}
		case "POST " + holtapi.PathRecoveryKey:
			var change struct{ Recipient holtapi.RecoveryKey }
			_ = json.NewDecoder(r.Body).Decode(&change)
			current.Store(change.Recipient.ID)
		}
		_ = json.NewEncoder(w).Encode(answer)
	})
	export := func(file string, flags ...string) []recoverykey.Key {
		testkit.Must(t, execute(t.Context(), append([]string{"keys", "export", file}, flags...), io.Discard, io.Discard))
		written, err := readExport("--keyring", file)
		testkit.Must(t, err)
		return written.RecoveryKeys
	}
	testkit.Must(t, execute(t.Context(), []string{"keys", "export"}, io.Discard, io.Discard))
	if err := execute(t.Context(), []string{"keys", "export", "missing/keys.json"}, io.Discard, io.Discard); err == nil || current.Load() != "" {
		t.Fatalf("without a file, the error is %v and the recovery key %q", err, current.Load())
	}
	first := export("first.json")
	if len(first) != 1 || len(export("second.json")) != 0 || current.Load() != first[0].ID {
		t.Fatalf("the first export has %v, and the cluster %q", first, current.Load())
	}
	both := export("third.json", "--new-recovery-key", "--keyring", "first.json")
	if len(both) != 2 || current.Load() != both[0].ID || both[1].ID != first[0].ID {
		t.Errorf("the replacement has %v, and the cluster %q", both, current.Load())
	}
}
