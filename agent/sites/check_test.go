package sites

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/sites/ingress/ingresstest"
	"github.com/holt-project/holt/internal/testkit"
)

func TestChecksOfIngresses(t *testing.T) {
	f := newFixture(t)
	expect := func(want string, pods ...netip.Addr) {
		t.Helper()
		results, err := f.sites.Check(nodestats.Check{Namespace: "default", Pods: pods})
		testkit.Must(t, err)
		var got []string
		for _, r := range results {
			got = append(got, strings.TrimSpace(fmt.Sprint(r.Name, " ", r.Host, r.Path, " ", r.Service, " ", r.Pod, " ", r.Outcome)))
		}
		if strings.Join(got, "; ") != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	expect("")
	f.apply(ingresstest.New("open", "Prefix / a", "Exact /check b", "Prefix /gone missing"),
		ingresstest.New("secure", "Prefix /secure c", "force-ssl-redirect: true"),
		ingresstest.New("office", "Prefix /office a", "whitelist-source-range: 0.0.0.0/0"),
		ingresstest.New("calls", "Prefix /calls a", "backend-protocol: GRPC"))
	expect("open / a 10.42.0.1; open /check b 10.42.0.2 401; secure /secure c 10.42.0.3; open /gone missing invalid IP no-endpoint")
	expect("open /check b 10.42.0.2 401", netip.MustParseAddr("10.42.0.2"), netip.MustParseAddr("10.42.0.99"))
}
