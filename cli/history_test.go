package cli

import (
	"strings"
	"testing"
	"time"
)

func TestHistoryChecksItsArguments(t *testing.T) {
	for args, want := range map[string]string{"deploy/": "KIND/NAME", "a/b/c": "KIND/NAME", "--since 1w": "90m or 2d", "--until -1h": "--until",
		"-o yaml": "json", "-A -n a": "all-namespaces"} {
		if _, err := holt(strings.Fields("history " + args)...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", args, err)
		}
	}
	query, err := historyFlags{since: "2d"}.query([]string{"deploy", "shop"})
	since, _ := time.Parse(time.RFC3339, query.Get("since"))
	if err != nil || time.Since(since).Round(time.Hour) != 48*time.Hour || query.Get("name") != "shop" || !strings.Contains(query.Get("type"), "event") {
		t.Errorf("%v, %v", query, err)
	}
}
