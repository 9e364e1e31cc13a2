package clusterrecord

import (
	"os"
	"testing"

	"github.com/holt-project/holt/internal/testkit"
)

func TestOnlyTheMachinesOwnServersKeepARecordInEtc(t *testing.T) {
	t.Setenv(Variable, "") // restores the variable after the test
	testkit.Must(t, os.Unsetenv(Variable))
	for _, c := range []struct {
		config         string
		defaultDataDir bool
		want           string
	}{
		{"/etc/holt/server.yaml", true, "/etc/holt/server.cluster"},
		{"/etc/holt/server.yaml", false, "/etc/holt/server.cluster"},
		{"/etc/holt//second.yml", false, "/etc/holt/second.cluster"},
		{"", true, "/etc/holt/server.cluster"},
		{"/srv/server.yaml", true, "/etc/holt/server.cluster"},
		{"/srv/server.yaml", false, ""},
		{"", false, ""},
	} {
		if got := Path(c.config, c.defaultDataDir); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestTheVariableOverridesThePath(t *testing.T) {
	for _, want := range []string{"/persistent/record", ""} {
		t.Setenv(Variable, want)
		if got := Path("/etc/holt/server.yaml", true); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
