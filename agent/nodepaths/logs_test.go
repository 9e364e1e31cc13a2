package nodepaths_test

import (
	"os"
	"strings"
	"testing"

	"github.com/holt-project/holt/agent/nodepaths"
	"github.com/holt-project/holt/internal/testkit"
)

func TestLinks(t *testing.T) {
	m := newMachine(t, t.TempDir(), "m", "mkdir -p pods/ns_web_9/app containers; ln -s /var/log/pods/ns_web_9/app/0.log containers/web_ns_app-9.log")
	p := nodepaths.Paths{Logs: m.root}
	web := nodepaths.PodLog{Paths: p, Namespace: "ns", Name: "web", UID: "1"}
	long := nodepaths.PodLog{Paths: p, Namespace: "ns", Name: strings.Repeat("n", 248), UID: "2"}
	for attempt, id := range []string{"a", "b", "b"} {
		for _, l := range []nodepaths.PodLog{web, long} {
			testkit.Must(t, l.Link("app", min(attempt, 1), id))
			testkit.Must(t, os.WriteFile(l.File("app", min(attempt, 1)), []byte(id), 0o600))
		}
	}
	if got := m.shell("cat containers/web_ns_app-[ab].log containers/nnn*"); got != "abb" {
		t.Errorf("the links lead to %q", got)
	}
	testkit.Must(t, web.Unlink("app", 0))
	m.shell("[ ! -L containers/web_ns_app-a.log ]; [ -L containers/web_ns_app-b.log ]")

	own, err := p.OwnLogs()
	testkit.Must(t, err)
	for _, l := range own {
		testkit.Must(t, l.Remove())
	}
	if got := m.shell("ls -A containers pods"); got != "containers:\nweb_ns_app-9.log\n\npods:\nns_web_9\n" {
		t.Errorf("a kubelet's files should be left, and nothing else:\n%s", got)
	}
}
