package sshinstall

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holt-project/holt/internal/kubeconfig"
	"github.com/holt-project/holt/internal/testkit"
)

func (w *world) wantFlags(want map[string]string) {
	w.t.Helper()
	got := map[string]string{}
	for name, m := range w.machines {
		if m.facts.Service != nil {
			got[name] = m.flags
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		w.t.Errorf("the flags of holt install (-want +got):\n%s", diff)
	}
}

func (w *world) wantURLs(want string) {
	w.t.Helper()
	c, err := kubeconfig.Load(w.kubeconfig)
	testkit.Must(w.t, err)
	if got := strings.Join(c.Addresses().URLs, " "); got != want {
		w.t.Errorf("the kubeconfig has %s, want %s", got, want)
	}
}

// rented returns a world of machines that have a public address, and share a private network.
func rented(t *testing.T, names ...string) *world {
	w := newWorld(t)
	private := w.lan("10.0.0.254", "")
	for i, name := range names {
		w.add(name, fmt.Sprint("198.51.100.", i+1), private, fmt.Sprint("10.0.0.", i+1))
	}
	return w
}

var rentedFlags = map[string]string{
	"a": "--bind=10.0.0.1 --node-external-ip=198.51.100.1 --external-api",
	"b": "--join=https://10.0.0.1:6443 --bind=10.0.0.2 --node-external-ip=198.51.100.2 --external-api",
	"c": "--join=https://10.0.0.1:6443 --bind=10.0.0.3 --node-external-ip=198.51.100.3 --external-api",
	"d": "--join=https://10.0.0.1:6443,https://10.0.0.2:6443,https://10.0.0.3:6443 --node-ip=10.0.0.4 --node-external-ip=198.51.100.4",
}

func TestASharedPrivateNetworkIsPreferred(t *testing.T) {
	w := rented(t, "a", "b", "c", "d")
	out := w.mustInstall("a,b,c,d", Options{})
	wantText(t, out, "uses a private network", "is not encrypted", "because this computer cannot reach the private network")
	w.wantFlags(rentedFlags)
	w.wantURLs("https://198.51.100.1:6443 https://198.51.100.2:6443 https://198.51.100.3:6443")
}

func TestTheAPIStaysPrivateIfTheLaptopIsInTheNetwork(t *testing.T) {
	w := newWorld(t)
	private := w.lan("10.0.0.254", "")
	w.add("a", "198.51.100.1", private, "10.0.0.1")
	w.add("b", "", private, "10.0.0.2")
	w.plug(w.laptop, private, "10.0.0.9")
	w.mustInstall("a,b", Options{Encryption: "always", TLSNames: []string{"192.0.2.254"}})
	w.wantFlags(map[string]string{
		"a": "--bind=10.0.0.1 --node-external-ip=198.51.100.1 --tls-san=192.0.2.254 --pod-encryption=always",
		"b": "--join=https://10.0.0.1:6443 --node-ip=10.0.0.2",
	})
	w.wantURLs("https://192.0.2.254:6443 https://10.0.0.1:6443")

	w.add("c", "198.51.100.3", nil, "")
	_, err := w.install("a,b,c", Options{})
	wantText(t, fmt.Sprint(err), "c: cannot reach a", "holt install --external-api")
}

func TestEqualPrivateAddressesAreNoSharedNetwork(t *testing.T) {
	w := newWorld(t)
	for i, name := range []string{"a", "b", "c"} {
		w.add(name, fmt.Sprint("198.51.100.", i+1), w.lan("10.0.0.254", ""), "10.0.0.1")
	}
	wantText(t, w.mustInstall("a,b,c", Options{}), "uses public addresses", "encrypted with WireGuard")
	w.wantFlags(map[string]string{
		"a": "--bind=198.51.100.1",
		"b": "--join=https://198.51.100.1:6443 --bind=198.51.100.2",
		"c": "--join=https://198.51.100.1:6443 --bind=198.51.100.3",
	})
}

func TestMachinesAtHomeBecomeAgents(t *testing.T) {
	w := newWorld(t)
	w.add("vps", "198.51.100.1", nil, "")
	for i, name := range []string{"home1", "home2"} {
		public := fmt.Sprint("203.0.113.", i+1)
		home := w.add(name, "", w.lan("192.168.1.254", public), "192.168.1.10")
		home.dialed = []netip.Addr{netip.MustParseAddr(public)} // the router forwards only SSH
	}
	_, err := w.install("vps,home1,home2", Options{})
	wantText(t, fmt.Sprint(err), "home1: ", "--servers 1")
	if strings.Contains(err.Error(), "firewall") {
		t.Errorf("a firewall is blamed although the connection has worked: %v", err)
	}
	w.wantFlags(map[string]string{})

	wantText(t, w.mustInstall("vps,home1,home2", Options{Servers: 1}), "home2 is behind NAT, and needs no open port", "encrypted with WireGuard")
	const join = "--join=https://198.51.100.1:6443"
	w.wantFlags(map[string]string{"vps": "--bind=198.51.100.1", "home1": join, "home2": join})
}

func TestServersBehindOneToOneNAT(t *testing.T) {
	w := newWorld(t)
	cloud := w.lan("172.31.0.254", "198.51.100.100")
	w.add("a", "", cloud, "172.31.0.1").forward(cloud, "198.51.100.1")
	w.add("home", "", w.lan("192.168.1.254", "203.0.113.1"), "192.168.1.10")
	w.add("b", "", cloud, "172.31.0.2")
	_, err := w.install("a,b,home", Options{})
	wantText(t, fmt.Sprint(err), "home: it would be a server, but cannot reach a", "--servers 1")
	wantText(t, w.mustInstall("a,home", Options{}), "agents outside of it connect to the servers' public addresses")
	w.wantFlags(map[string]string{"a": "--bind=172.31.0.1 --node-external-ip=198.51.100.1", "home": "--join=https://198.51.100.1:6443"})
	w.wantURLs("https://198.51.100.1:6443")
}

func TestAnAgentBehindOneToOneNATNeedsAnOpenPort(t *testing.T) {
	w := newWorld(t)
	w.add("vps", "198.51.100.1", nil, "")
	cloud := w.lan("172.31.0.254", "198.51.100.100")
	w.add("b", "", cloud, "172.31.0.1").forward(cloud, "198.51.100.2")
	wantText(t, w.mustInstall("vps,b", Options{}), "b is behind NAT, and must accept UDP port 51872 at 198.51.100.2")
}

func TestEveryInterruptionIsResumed(t *testing.T) {
	testkit.Slow(t)
	const steps = 4 * 4
	for step := 1; step <= steps; step++ {
		t.Run(fmt.Sprint("step", step), func(t *testing.T) {
			w := rented(t, "a", "b", "c", "d")
			w.failAt = step
			_, err := w.install("a,b,c,d", Options{})
			wantText(t, fmt.Sprint(err), "killed", "run the same command again")
			again := "a,b,c,d"
			if step > 1 { // a has its configuration, so the order must not matter
				again = "b,a,c,d"
			}
			w.mustInstall(again, Options{})
			w.wantFlags(rentedFlags)
			if w.founded != 1 {
				t.Errorf("%d clusters were created", w.founded)
			}
		})
	}
}

func TestMachinesAreAdded(t *testing.T) {
	w := rented(t, "a", "b", "c", "d", "e")
	w.mustInstall("a,b,c", Options{})
	steps := w.steps
	w.mustInstall("a,b,c", Options{})
	if w.steps != steps {
		t.Error("a complete cluster was installed again")
	}
	// The cluster has three servers already, although only one is listed.
	w.mustInstall("d,e,a", Options{})
	for _, name := range []string{"d", "e"} {
		if m := w.machines[name]; m.facts.Service.Role != "agent" || m.cluster != w.machines["a"].cluster {
			t.Errorf("%s: %+v", name, m.facts.Service)
		}
	}
}

func TestOtherClustersAreLeftAlone(t *testing.T) {
	w := rented(t, "a", "b", "c", "d", "new", "twin")
	w.mustInstall("a", Options{})
	w.mustInstall("b,c", Options{})
	w.failAt = w.steps + 2 // d has a token, but has not joined
	_, err := w.install("b,d", Options{})
	wantText(t, fmt.Sprint(err), "killed")
	w.machines["twin"].facts.Name = "c"
	steps := w.steps
	for destinations, want := range map[string]string{
		"new,a,b":  "a and b belong to different clusters",
		"a,c":      "a and c belong to different clusters",
		"a,d":      "a and d belong to different clusters",
		"new,c":    "none of that cluster's servers is listed",
		"new,d":    "none of that cluster's servers is listed",
		"b,c,twin": `both called "c"`,
		"b,twin":   "running this on b: holt delete node c",
	} {
		_, err := w.install(destinations, Options{})
		wantText(t, fmt.Sprint(err), want)
	}
	if w.steps != steps {
		t.Error("something was installed")
	}
}

func TestNothingIsInstalledWithoutConsent(t *testing.T) {
	w := rented(t, "a", "b")
	wantText(t, w.mustInstall("a,b", Options{DryRun: true}), "holt install --bind=10.0.0.1")
	_, err := w.install("a,b", Options{Confirm: func(string) error { return errors.New("declined") }})
	wantText(t, fmt.Sprint(err), "declined")

	w.machines["b"].checkJSON = `{"findings": [{"level": "failure", "message": "no cgroups", "remedy": "mount them"}]}`
	out, err := w.install("a,b", Options{})
	wantText(t, fmt.Sprint(out, err), "failure: no cgroups", "fix: mount them", "b: holt check failed")

	overtake := func(string) error {
		w.machines["a"].facts.Obstacle = "busy"
		return nil
	}
	_, err = w.install("a,b", Options{SkipCheck: true, Confirm: overtake})
	wantText(t, fmt.Sprint(err), "since the plan was made")
	w.wantFlags(map[string]string{})
	if _, err := os.Stat(w.kubeconfig); err == nil {
		t.Error("a kubeconfig was written")
	}
}

func TestSuccessNeedsReadyNodesAndAWorkingContext(t *testing.T) {
	w := rented(t, "a", "b")
	w.machines["b"].notReady = "no network"
	_, err := w.install("a,b", Options{})
	wantText(t, fmt.Sprint(err), "node b is not Ready (no network)", "holt why node/b --context holt")

	// A machine that is not listed, such as one that is switched off at home, does not hold up the command.
	wantText(t, w.mustInstall("a", Options{}), "warning: node b is not Ready (no network)", "the listed machines are Ready")

	w.machines["b"].notReady = ""
	w.apiErr = errors.New("timeout")
	_, err = w.install("a,b", Options{})
	wantText(t, fmt.Sprint(err), "does not work from this computer: timeout", "6443")
}

func TestTheCheckLeavesTheChoiceOfAddressesToThePlan(t *testing.T) {
	w := rented(t, "a")
	w.machines["a"].checkJSON = `{"findings": [{"topic": "address", "level": "warning", "message": "pass --bind"}]}`
	if out, _ := w.install("a", Options{}); strings.Contains(out, "pass --bind") {
		t.Error(out)
	}
}
