package acmestate

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const someDNS = `resolvers: ["2001:db8::1", "ns.test:5353"]
zones:
  A.test.: {rfc2136: {server: 192.0.2.1, key-name: k, key-secret: hidden00}}
  _acme-challenge.b.test: {cloudflare: {api-token: 0123456}}
domains:
  a.test: {namespaces: [007]}
`

func parseText(text string) (DNS, error) { return ParseDNS(map[string][]byte{dnsKey: []byte(text)}) }

func TestDNSSettingsGetOneSpelling(t *testing.T) {
	got, err := parseText(someDNS)
	want := DNS{Resolvers: []string{"[2001:db8::1]:53", "ns.test:5353"}, Domains: map[string]Domain{"a.test": {Namespaces: []string{"007"}}},
		Zones: map[string]Zone{"a.test": {RFC2136: &RFC2136{"192.0.2.1:53", "k", "hmac-sha256", "hidden00"}},
			"_acme-challenge.b.test": {Cloudflare: &Cloudflare{"0123456"}}}}
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Errorf("%v\n%s", err, diff)
	}
}

func TestTheManualsDNSSettings(t *testing.T) {
	page, err := os.ReadFile("../../../docs/network/certificates.md")
	_, text, _ := strings.Cut(string(page), "# dns.yaml\n")
	text, _, _ = strings.Cut(text, "```")
	if _, wrong := parseText(text); err != nil || wrong != nil {
		t.Error(err, wrong)
	}
}

func TestWrongDNSSettingsNameTheKey(t *testing.T) {
	for _, c := range [][3]string{
		{"hidden00", "hidden!", "a.test: rfc2136: key-secret"},
		{"key-name: k", "key-name: ''", "key-name"},
		{"key-name: k", "key-name: k, key-algorithm: hmac-md5", "key-algorithm"},
		{"192.0.2.1", "'https://hidden'", "server"},
		{"0123456", "Bearer hidden", "api-token"},
		{"api-token: 0123456", "api-key: hidden", `line 4: zones._acme-challenge.b.test.cloudflare: unknown field "api-key"`},
		{"{rfc2136:", "{cloudflare: {}, rfc2136:", "either"},
		{"_acme-challenge.b.test", "a.test", "twice"},
		{"  a.test:", "  '*.a.test':", "without *"},
		{"[007]", "[]", "must list a namespace"},
		{"[007]", "[team-*]", "name of a namespace"},
		{"  a.test: {namespaces: [007]}", "", `"domains" must`},
		{"5353", "0", "resolvers[1]"},
		{someDNS, "", `"zones" must`},
	} {
		_, err := parseText(strings.Replace(someDNS, c[0], c[1], 1))
		if text := fmt.Sprint(err); !strings.Contains(text, c[2]) || strings.Contains(text, "hidden") {
			t.Errorf("%s: %v, want %s", c[1], err, c[2])
		}
	}
	if _, err := ParseDNS(map[string][]byte{"zones.yml": []byte(someDNS)}); !strings.Contains(fmt.Sprint(err), "--from-file=dns.yaml=") {
		t.Errorf("another key: %v", err)
	}
}
