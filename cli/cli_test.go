package cli

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/internal/testkit"
)

// holt runs a command and returns what it printed.
func holt(args ...string) (string, error) {
	var out bytes.Buffer
	err := execute(context.Background(), args, &out, &out)
	return out.String(), err
}

func TestHelp(t *testing.T) {
	var visit func(c *cobra.Command)
	visit = func(c *cobra.Command) {
		if c.DisableFlagParsing { // the process would become kubectl
			return
		}
		args := append(strings.Fields(c.CommandPath())[1:], "--help")
		out, err := holt(args...)
		if err != nil || !strings.Contains(out, "Usage:") || c.Short == "" {
			t.Errorf("%s: %v\n%s", c.CommandPath(), err, out)
		}
		for _, sub := range c.Commands() {
			visit(sub)
		}
	}
	visit(newRoot())
}

func TestVersion(t *testing.T) {
	if out, err := holt("version"); err != nil || out != "holt "+version+"\n" {
		t.Errorf("%q, %v", out, err)
	}
}

func TestMistakes(t *testing.T) {
	dir := t.TempDir()
	file := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	for _, c := range []struct{ args, want string }{
		{"nonsense", "unknown command"},
		{"token nonsense", "unknown command"},
		{"push", "missing argument SOURCE"},
		{"push shop.tar Shop", "not a valid name"},
		{"push shop --engine rkt", "choose docker, podman or buildah"},
		{"volume nonsense", "unknown command"},
		{"volume list -o yaml", `unsupported output format "yaml"; use json`},
		{"volume move data", "missing flag --to"},
		{"volume move --all --to b", "missing flag --from"},
		{"volume move data --all --from a --to b", "one claim"},
		{"volume export data", "missing argument FILE"},
		{"volume backup", "missing argument CLAIM"},
		{"volume backup data --all", "pass either one claim, --all or -A"},
		{"volume backup -A -n shop", "[all-namespaces namespace]"},
		{"volume restore data --in-place --to other", "[in-place to]"},
		{"namespace restore shop --point 1 --at 06:00", "[at point]"},
		{"volume restore data --backup 1 --at 06:00", "[at backup]"},
		{"volume dump data --at someday", "--at"},
		{"volume forget", "missing argument VOLUME"},
		{"deploy", "pass --yes"},
		{"deploy --print --dry-run", "cannot be used together"},
		{"deploy --yes --timeout 0", "must be positive"},
		{"status x", `unexpected argument "x"`},
		{"status -o yaml", `unsupported output format "yaml"; use json`},
		{"upgrade", "--to FILE"},
		{"upgrade --to /proc/self/exe", "not a holt binary"},
		{"upgrade --to " + file("holt.tar.gz", "an archive"), "unpack the archive"},
		{"install --ssh=-oProxyCommand=false --from absent", "invalid --ssh destination"},
		{"install --ssh a,a --from absent", "lists a twice"},
		{"install --ssh a --servers 2 --from absent", "use an odd number"},
		{"install --ssh a --tls-san A_ --from absent", "invalid --tls-san"},
		{"install --ssh a --user ann --from " + file("holt.zip", "PK"), "this is not Holt for Linux"},
		{"install --ssh a --from absent --join https://192.0.2.1", "--join cannot be used with --ssh"},
		{"install --dry-run --token-file absent", "--dry-run needs --ssh"},
		{"install --upgrade-key " + file("minisign.pub", "a key"), "line 1 is not a public key"},
		{"upgrade --to holt --parallel 0", "at least 1"},
		{"upgrade --to holt --timeout 1h", "--timeout must be"},
		{"upgrade describe -- agent --config " + file("retired.yaml", "retired: true"), "is not a setting"},
		{"upgrade describe -- server --token-file " + dir + "/gone", "--token-file"},
		{"upgrade describe -- nonsense", "unknown command"},
		{"up --context test", "--context needs --kubeconfig"},
		{"version x", `unexpected argument "x"`},
		{"agent sites", "only an agent can start"},
		{"server --nonsense", "unknown flag"},
		{"server x", "unknown command"},
		{"server --log-level loud", "debug, info, warn or error"},
		{"server --cluster-cidr x", "--cluster-cidr"},
		{"server --service-cidr 10.0.0.0", "--service-cidr"},
		{"server --bind ::1 --cluster-cidr 10.42.0.0/16", "the first range must be IPv6"},
		{"up --ip-family both", "ipv4, ipv6 or dual"},
		{"server --bind fe80::1", "--bind must be"},
		{"server --bind 127.0.0.1,::1", "one address"},
		{"server --bind ::1 --cluster-cidr fd00:42::/80", "prefix of /64 or shorter"},
		{"server --bind ::1 --cluster-cidr fd00:42:0:1::/48", "write fd00:42::/48"},
		{"server --bind ::1 --cluster-cidr fd00:42::/48,10.42.0.0/16", "same IP families"},
		{"server --bind ::1 --cluster-cidr fd00:42::/48,fd00:44::/48", "one IPv4 and one IPv6"},
		{"server --service-cidr 10.43.0.0/16,fd00:43::/112,10.44.0.0/16", "at most one"},
		{"agent --node-ip 127.0.0.1,127.0.0.2", "one IPv4 and one IPv6"},
		{"agent --node-ip ::1 --join https://::1:6443", "brackets"},
		{"agent --node-ip 192.0.2.1 --log-dir " + dir + "/ --data-dir " + dir, "use a separate directory for each"},
		{"agent --node-ip x", "--node-ip"},
		{"agent --node-ip 192.0.2.1 --sites-memory-limit 512 --data-dir " + dir, "at least 64Mi"},
		{"agent --node-ip 192.0.2.1 --data-dir " + dir, "--join"},
		{"agent --token a --token-file " + file("token", "b"), "cannot be used together"},
		{"agent --token-file /no/such/file --data-dir " + dir, "copy it from the first server's data directory, or run holt token create"},
		{"agent --token-file " + dir, "--token-file"},
		{"server --config /no/such/file", "--config"},
		{"server --config " + file("unknown", "nonsense: 1\n"), `"nonsense" is not a setting; see holt server --help`},
		{"server --config " + file("itself", "config: x\n"), "is not a setting"},
		{"server --config " + file("twice", "port: 1\nport: 2\n"), "port"},
		{"server --config " + file("bad", "port: x\n"), "port: it must be a whole number"},
		{"server --config " + file("unit", "snapshot-interval: 60\n"), "snapshot-interval: it must be a duration with a unit"},
		{"server --config " + file("documents", "port: 1\n---\nname: a\n"), "line 2: a second document"},
		{"server --config " + file("null", "name:\n"), "name: it has no value"},
		{"server --config " + file("map", "name: {a: b}\n"), "it must be a string"},
		{"server --config " + file("list", "- a\n"), "--config"},
		{"agent --node-ip 192.0.2.1 --registries " + file("registries", "mirrors: {a.b: {endpont: []}}\n"), "endpont"},
		{"agent --node-ip 192.0.2.1 --image-gc-low-threshold 90", "--image-gc-high-threshold 85"},
		{"image nonsense", "unknown command"},
		{"image pull", "missing argument IMAGE"},
		{"image import --run-dir " + dir + " a.tar", "no agent is running with the run directory " + dir},
		{"image ls --name no-such-cluster", "no-such-cluster"},
		{"revoke server/s1", "must be node/NAME or user/NAME"},
		{"revoke node/N_1", "must be node/NAME or user/NAME"},
		{"revoke user/system:holt:server:s1", "cannot be revoked"},
		{"kubeconfig", "missing flag --user NAME"},
		{"kubeconfig --user a --group system:masters", "reserved"},
		{"kubeconfig --user a --ttl 0", "between 10m and 365d"},
		{"kubeconfig --user a --ttl 9000h", "between 10m and 365d"},
		{"kubeconfig --user a --server b", "use https://"},
		{"kubeconfig --user a --address http://b", "not a server's address"},
		{"kubeconfig --user a --address=", "at least one HOST"},
		{"kubeconfig --user a --address b --server https://b", "[address server]"},
		{"kubeconfig --user a --role clusterrole/edit", "use the name of a ClusterRole"},
		{"kubeconfig --user a --role edit --namespace=", "--namespace is empty"},
		{"kubeconfig --user a -n Shop", "not a valid name"},
		{"token list -o yaml", `unsupported output format "yaml"; use json`},
		{"token create --role admin", "server or agent"},
		{"token create --ttl -1h", "must not be negative"},
		{"token create --kubeconfig /no/such/file", "kubeconfig"},
		{"token create --kubeconfig " + file("kubeconfig", "apiVersion: v1\n"), "no current context"},
	} {
		args := strings.Fields(c.args)
		t.Run(args[0], func(t *testing.T) {
			if args[0] == "server" || args[0] == "agent" {
				testkit.RequireRoot(t)
			}
			if _, err := holt(args...); err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("holt %s: %v; want %q", c.args, err, c.want)
			}
		})
	}
}

func TestConfigFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "config.yaml")
	text := "name: from-file\nport: 7000\njoin: [https://a:1, b]\nunreachable-seconds: 1000000\nlog-level: warn\n" +
		"oidc-client-id: 123456789012345678901\ntoken: 0123456\noidc-groups-prefix: no\nagent: yes\nsites: off\nsnapshot-keep: 010\n"
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := newServer()
	if err := cmd.ParseFlags([]string{"--name", "from-flag"}); err != nil {
		t.Fatal(err)
	}
	if err := fromFile(cmd, path); err != nil {
		t.Fatal(err)
	}
	for flag, want := range map[string]string{"name": "from-flag", "port": "7000", "unreachable-seconds": "1000000",
		"log-level": "warn", "bind": "", "oidc-client-id": "123456789012345678901", "token": "0123456", "oidc-groups-prefix": "no",
		"agent": "true", "sites": "false", "snapshot-keep": "10"} {
		if got := cmd.Flags().Lookup(flag).Value.String(); got != want {
			t.Errorf("%s is %q, not %q", flag, got, want)
		}
	}
	if join, err := cmd.Flags().GetStringSlice("join"); err != nil || !slices.Equal(join, []string{"https://a:1", "b"}) {
		t.Errorf("join: %q, %v", join, err)
	}
}

func TestOnlyRootRunsNodes(t *testing.T) {
	testkit.RequireRoot(t)
	asNobody(t, func() {
		for _, command := range []string{"server", "agent"} {
			if _, err := holt(command); err == nil || !strings.Contains(err.Error(), "needs root") {
				t.Errorf("%s: %v", command, err)
			}
		}
	})
}
