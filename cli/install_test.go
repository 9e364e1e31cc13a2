package cli

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/pflag"

	"github.com/holt-project/holt/cli/install"
)

func TestApplyTimeoutNeedsApply(t *testing.T) {
	// The absent token keeps a broken check from installing.
	_, err := holt("install", "--apply-timeout=1m", "--token-file", t.TempDir()+"/absent")
	if err == nil || !strings.Contains(err.Error(), "needs --apply") {
		t.Errorf("got %v", err)
	}
}

func TestInstallTakesTheFlagsOfServerAndAgent(t *testing.T) {
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	got := map[string]any{}
	addSettings(flags, got)
	if err := flags.Parse(strings.Fields("--agent=false --wireguard --tls-san a --tls-san b --port 1 --port 2")); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(map[string]any{"agent": false, "wireguard": true, "tls-san": "a,b", "port": "2"}, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	err := checkInstall(newInstall(), []install.Service{{Role: "server", Config: got}}, true)
	if err == nil || !strings.Contains(err.Error(), `"wireguard" is not a setting`) {
		t.Errorf("an agent's flag for a server: %v", err)
	}
	for _, name := range []string{"port", "virtual-ip", "token"} {
		if flags.Set(name, "x") == nil {
			t.Errorf("--%s x is accepted", name)
		}
	}
}
