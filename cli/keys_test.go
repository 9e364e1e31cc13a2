package cli

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/holtapi/keysapi"
)

func TestPrintKeys(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	r := keysapi.Report{
		Keys: keysapi.Listing{{ID: "new", Created: now.Add(-time.Minute)}, {ID: "old", Created: now.AddDate(0, 0, -40)}},
		Servers: []keysapi.Server{
			{Name: "s1", Use: keysapi.Use{Primary: "new", Needed: []string{"new"}}},
			{Name: "s2", Use: keysapi.Use{Primary: "new", Needed: []string{"new", "old"}}},
			{Name: "s3", Error: "connection refused"},
		},
	}
	var out bytes.Buffer
	if err := printKeys(&out, r, now); err != nil {
		t.Fatal(err)
	}
	want := `KEY   AGE             PRIMARY ON   NEEDED BY
new   60s (primary)   s1,s2        s1,s2
old   40d             <none>       s2
server s3 did not respond: connection refused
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
