package httpproxy

import (
	"context"
	"crypto/rsa"
	"crypto/tls"
	"encoding/base64"
	"math/big"
	"net"
	"net/http"
	"net/netip"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/holt-project/holt/internal/sites/routing"
)

// twoNamespaces serves the rule at tenant.test and a copy at bystander.test, each in the namespace of that name. The
// client is a trusted proxy, so no limit of one client applies.
func twoNamespaces(t *testing.T, rules ...routing.Rule) (s *site, tenant *share) {
	s = newSite(t, Config{Settings: Settings{TrustedProxies: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}}})
	var hosts []routing.Host
	for _, namespace := range []string{"tenant", "bystander"} {
		host := routing.Host{Name: namespace + ".test"}
		for _, rule := range rules {
			rule.Source.Namespace = namespace
			host.Rules = append(host.Rules, &rule)
		}
		hosts = append(hosts, host)
	}
	s.serve(hosts...)
	return s, s.proxy.endpoints.shares.of("tenant")
}

// stalling answers the tenant's requests only after release.
func stalling(t *testing.T, arrived *atomic.Int64) (h http.HandlerFunc, release func()) {
	ctx, release := context.WithCancel(t.Context())
	return func(_ http.ResponseWriter, r *http.Request) {
		arrived.Add(1)
		if r.Host == "tenant.test" {
			<-ctx.Done()
		}
	}, release
}

func TestStalledBackendsOfANamespaceLeaveRequestsForOthers(t *testing.T) {
	s, _ := twoNamespaces(t, routing.Rule{Backends: to("web")})
	s.proxy.clients.mu.Lock()
	s.proxy.clients.maxRequests = 10
	s.proxy.clients.mu.Unlock()
	var arrived atomic.Int64
	backend, release := stalling(t, &arrived)
	s.pods("web", backend)
	var wg sync.WaitGroup
	for i := range int64(8) {
		wg.Go(func() { s.get("http://tenant.test").want(200) })
		eventually(t, "the request has arrived", func() bool { return arrived.Load() > i })
	}
	s.get("http://tenant.test").want(503, "Retry-After: 1")
	s.get("http://bystander.test").want(200)
	release()
	wg.Wait()
}

func TestStalledMirrorsOfANamespaceLeaveRoomForOthers(t *testing.T) {
	s, tenant := twoNamespaces(t, routing.Rule{Backends: to("web"),
		Filters: routing.Filters{Mirrors: []routing.Mirror{{Backend: to("copy")[0], Fraction: 1}}}})
	var arrived atomic.Int64
	backend, _ := stalling(t, &arrived)
	s.pods("web", echo(""))
	s.pods("copy", backend)
	for range maxMirrors {
		s.get("http://tenant.test").want(200)
	}
	if held := tenant.mirrors.Load(); held > maxMirrors*4/5+1 {
		t.Fatalf("the namespace holds %d mirrors", held)
	}
	var copied atomic.Bool
	s.pods("copy", func(_ http.ResponseWriter, r *http.Request) { copied.CompareAndSwap(false, r.Host == "bystander.test") })
	s.get("http://bystander.test").want(200)
	eventually(t, "the bystander's request is mirrored", copied.Load)
}

func TestANamespaceLeavesCompressorsForOthers(t *testing.T) {
	s, tenant := twoNamespaces(t, routing.Rule{Backends: to("web"), Compress: true})
	s.pods("web", func(w http.ResponseWriter, _ *http.Request) { w.Write([]byte(strings.Repeat("text ", 100))) })
	const held = maxCompressors - 8
	tenant.compressors.Add(held)
	busyCompressors.Add(held)
	defer busyCompressors.Add(-held)
	s.get("http://tenant.test", "Accept-Encoding: gzip").want(200, "Content-Encoding")
	s.get("http://bystander.test", "Accept-Encoding: gzip").want(200, "Content-Encoding: gzip")
}

func TestCostlyPatternsRunInTheirNamespacesTurn(t *testing.T) {
	s, tenant := twoNamespaces(t, routing.Rule{Status: 403, Match: routing.Match{PathType: routing.PathRegex, Path: "^/secret/a{0,1000}"}},
		routing.Rule{Status: 200})
	long := "/secret/" + strings.Repeat("a", 1000)
	tenant.matching <- struct{}{} // another request of the namespace is being matched
	s.get("http://tenant.test/secret/").want(403)
	s.get("http://bystander.test" + long).want(403)

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	r := &request{ctx: ctx, path: requestPath{decoded: long}}
	if _, err := r.matchesInTurn(s.proxy.table.Load().hosts["tenant.test"][0].routes[0].rule); err == nil {
		t.Error("a costly match has not waited for its turn")
	}
	<-tenant.matching
	s.get("http://tenant.test" + long).want(403)
}

func TestALoginWaitsForOneHashOfAnotherNamespace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sha := func() *user { return &user{hash: "{SHA}" + base64.StdEncoding.EncodeToString(make([]byte, 20))} }
		node := newTurn()
		tenant := newTurn()
		node <- struct{}{}
		var wg sync.WaitGroup
		var hashed atomic.Int64
		for range 100 {
			wg.Go(func() {
				sha().verify(t.Context(), "wrong", tenant, node)
				hashed.Add(1)
			})
		}
		synctest.Wait()
		resume := make(chan struct{})
		wg.Go(func() { node.run(t.Context(), func() { <-resume }) }) // the bystander's hash
		synctest.Wait()
		<-node
		synctest.Wait()
		equal(t, "hashes before the bystander's", hashed.Load(), 1)
		close(resume)
		wg.Wait()
	})
}

func TestOnlyUnusualKeysSignInTurn(t *testing.T) {
	for bits, want := range map[uint]bool{routing.UsualRSABits: false, routing.UsualRSABits + 1: true} {
		cert := tls.Certificate{PrivateKey: &rsa.PrivateKey{PublicKey: rsa.PublicKey{N: new(big.Int).Lsh(big.NewInt(1), bits-1)}}}
		signInTurn(&cert, new(shares).of("tenant"))
		_, slow := cert.PrivateKey.(slowSigner)
		equal(t, "in turn", slow, want)
	}
}

func TestIdleConnectionsOfANamespaceAreBounded(t *testing.T) {
	tenant := new(shares).of("tenant")
	tenant.idle.Store(maxIdleOfNamespace - 1)
	pools := []*pool{{share: tenant}, {share: tenant}}
	for _, p := range pools {
		conn, _ := net.Pipe()
		p.put(&backendConn{conn: conn})
	}
	equal(t, "idle connections", len(pools[0].idle)+len(pools[1].idle), 1)
	pools[0].close()
	equal(t, "after the close", tenant.idle.Load(), maxIdleOfNamespace-1)
}

func TestRulesShareTheirCAs(t *testing.T) {
	var certs certificates
	_, first := newCertificate("a")
	_, second := newCertificate("b")
	a, idA := backendTLS(&routing.BackendTLS{CAs: string(first)}, &certs)
	same, idSame := backendTLS(&routing.BackendTLS{CAs: string(first)}, &certs)
	_, idOther := backendTLS(&routing.BackendTLS{CAs: string(second)}, &certs)
	equal(t, "equal lists have one pool", a.RootCAs == same.RootCAs && idA == idSame && idA != idOther, true)
	eventually(t, "unused pools are dropped", func() bool {
		runtime.GC()
		certs.pools.mu.Lock()
		defer certs.pools.mu.Unlock()
		return len(certs.pools.values) == 0
	})
}
