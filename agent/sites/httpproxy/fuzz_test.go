package httpproxy

import (
	"bufio"
	"bytes"
	"cmp"
	"net/http"
	"net/netip"
	"net/url"
	"path"
	"strings"
	"testing"

	"golang.org/x/net/http/httpguts"

	"github.com/holt-project/holt/internal/sites/routing"
)

// A backend must see the path that the rules saw, also after a rewrite.
func FuzzPath(f *testing.F) {
	f.Add("/a//%2e%2e/b%2F%2fc/.", "/x/$2?q=$1")
	f.Add("/a../%0a", "/%2$2")
	f.Add("/a?b", "")
	m := compileMatch(&routing.Match{PathType: routing.PathRegex, Path: "^/(.?)(.*)"})
	f.Fuzz(func(t *testing.T, escaped, template string) {
		p, ok := parsePath(escaped)
		if !ok {
			return
		}
		seen := func(target string) string {
			head := (&outbound{method: "GET", host: "a", target: target}).appendHead(nil)
			r := must(http.ReadRequest(bufio.NewReader(bytes.NewReader(head))))
			equal(t, "target", r.RequestURI, target)
			equal(t, "a dot segment is left", strings.Contains(r.URL.Path+"/", "/../"), false)
			return path.Clean(r.URL.Path)
		}
		equal(t, "path", seen(p.escaped), cmp.Or(strings.TrimSuffix(p.decoded, "/"), "/"))
		equal(t, "end", p.offset(len(p.decoded)), len(p.escaped))
		if target, ok := p.rewrite(&routing.PathRewrite{Type: routing.ReplaceTemplate, Value: template}, &m, "", func(string) string { return escaped }); ok {
			seen(target)
		}
	})
}

func FuzzHost(f *testing.F) {
	f.Add("A.test.:80")
	f.Add("[::1]:80")
	f.Fuzz(func(t *testing.T, authority string) {
		if name, ok := parseHost(authority); ok {
			u := must(url.Parse("http://" + authority))
			equal(t, "name", strings.Trim(name, "[]"), strings.TrimSuffix(strings.ToLower(u.Hostname()), "."))
			equal(t, "valid", httpguts.ValidHostHeader(authority), true)
		}
	})
}

func FuzzProxyHeader(f *testing.F) {
	for header := range proxyHeaders {
		f.Add(header + "rest")
	}
	f.Fuzz(func(t *testing.T, input string) {
		source := strings.NewReader(input)
		header, rest, err := readProxyHeader(source, netip.IPv6Loopback())
		if err == nil {
			equal(t, "the address is plain", header.client.IsValid() && header.client.Zone() == "", true)
			equal(t, "the rest is kept", strings.HasSuffix(input[:len(input)-source.Len()], string(rest)), true)
		}
	})
}

func FuzzUsers(f *testing.F) {
	f.Add(passwordFile)
	f.Fuzz(func(t *testing.T, file string) {
		parsed, _ := parseUsers([]byte(file))
		for name, u := range parsed.byName {
			equal(t, name+" needs no password", hashMatches(u.hash, ""), false)
		}
	})
}
