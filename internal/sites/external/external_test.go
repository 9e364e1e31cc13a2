package external

import (
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/sites/routing"
)

func TestTheRecordSurvivesItsStoredForm(t *testing.T) {
	want := Record{Servers: []netip.Addr{netip.MustParseAddr("192.0.2.1")}, Kept: map[Target][]netip.Addr{
		{"a", Name, "nas.lan.", 80}:   {netip.MustParseAddr("192.168.1.5"), netip.MustParseAddr("fd00::5")},
		{"b", AuthURL, "fd00::6", 81}: nil,
	}}
	c := want.ConfigMap()
	c.Data[KeptKey] += "\na ExternalName h:80 192.168.1\na url h:80\na ExternalName h\na\n"
	if got, err := ParseRecord(c); !reflect.DeepEqual(*got, want) || strings.Count(fmt.Sprint(err), "must have the form ") != 4 {
		t.Errorf("%v, %v", got, err)
	}
}

func TestTheLargestRecordFitsAConfigMap(t *testing.T) {
	r := Record{Kept: map[Target][]netip.Addr{}}
	for i := range MaxKept {
		r.Kept[Target{strings.Repeat("n", 63), Name, strings.Repeat("h", maxHost), uint16(60000 + i)}] =
			slices.Repeat([]netip.Addr{netip.MustParseAddr("fdff:ffff:ffff:ffff:ffff:ffff:ffff:ffff")}, MaxKeptAddresses)
	}
	if size := len(r.ConfigMap().Data[KeptKey]); size > corev1.MaxSecretSize-4096 {
		t.Error(size)
	}
}

func TestTargetsOfURLs(t *testing.T) {
	for url, want := range map[routing.Template]string{
		"https://$host/check": "site.example:443", "http://Auth.Example:081/?rd=$request_uri": "auth.example:81",
		"https://[fd00::1]/": "[fd00::1]:443", "http://a.example:99999/": "", "http://a\u00a0b.example/": "",
	} {
		got, ok := OfURL(&routing.Rule{ExternalAuth: &routing.ExternalAuth{URL: url}}, "site.example")
		if ok != (want != "") || ok && got.Address() != want {
			t.Errorf("%s: %v, %v", url, got, ok)
		}
	}
}

func TestNamespacesTakeTurns(t *testing.T) {
	targets := []Target{{Namespace: "z"}, {Namespace: "a", Port: 3}, {Namespace: "a", Port: 2}, {Namespace: "a", Port: 1}}
	if got := First(3, slices.Values(targets)); !slices.Equal(got, []Target{targets[3], targets[0], targets[2]}) {
		t.Error(got)
	}
}
