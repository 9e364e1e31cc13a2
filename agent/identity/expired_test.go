package identity

import (
	"context"
	"encoding/json"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/testkit"
)

// fakeServer answers on the join route as a server in one of the states below does.
type fakeServer struct {
	ca    *pki.Authority
	url   string
	state atomic.Int32
}

const (
	renewing = iota
	leaderless
	rejecting // it accepts only a join with a token
	rejectingAll
)

func newFakeServer(t *testing.T, ca *pki.Authority, state int32) *fakeServer {
	f := &fakeServer{ca: ca}
	f.state.Store(state)
	pair, err := ca.Issue(pki.Subject{User: "s1", Groups: []string{pki.ServersGroup}, IPs: []net.IP{net.IPv4(127, 0, 0, 1)}}, time.Now())
	testkit.Must(t, err)
	server := httptest.NewUnstartedServer(f)
	server.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug)
	server.TLS, err = pki.Identity{Pair: pair, AuthorityPEM: ca.CertPEM}.ServerTLS()
	testkit.Must(t, err)
	server.StartTLS()
	t.Cleanup(server.Close)
	f.url = server.URL
	return f
}

func (f *fakeServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == join.PathCA {
		_, _ = w.Write(f.ca.CertPEM)
		return
	}
	var req join.Request
	if err := json.NewDecoder(r.Body).Decode(&req); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	switch {
	case f.state.Load() == leaderless:
		w.WriteHeader(http.StatusServiceUnavailable)
	case f.state.Load() == rejectingAll, f.state.Load() == rejecting && req.TokenID == "":
		w.WriteHeader(http.StatusConflict)
		_ = json.NewEncoder(w).Encode(join.Refusal{Error: "the name is taken"})
	default:
		cert, _ := f.ca.Sign(req.CSR, nodeSubject, time.Now()) // the agent rejects an empty certificate
		_ = json.NewEncoder(w).Encode(join.Grant{Certificate: cert, Trust: &pki.Trust{AuthorityPEM: f.ca.CertPEM}})
	}
}

var nodeSubject = pki.Subject{User: nodePrefix + "n1", IPs: []net.IP{net.IPv4(192, 0, 2, 9)}}

// joined returns the configuration of an agent whose certificate was issued the given number of years from now.
func joined(t *testing.T, years int, states ...int32) (Config, []*fakeServer) {
	ca, err := pki.NewAuthority(time.Now().AddDate(-3, 0, 0))
	testkit.Must(t, err)
	c := Config{Name: "n1", DataDir: t.TempDir(), NodeIP: netip.MustParseAddr("192.0.2.9"), Log: slog.New(slog.DiscardHandler)}
	var servers []*fakeServer
	for _, state := range states {
		server := newFakeServer(t, ca, state)
		servers = append(servers, server)
		c.Join = append(c.Join, server.url)
	}
	pair, err := ca.Issue(nodeSubject, time.Now().AddDate(years, 0, 0))
	testkit.Must(t, err)
	testkit.Must(t, c.save(pki.Identity{Pair: pair, AuthorityPEM: ca.CertPEM}, join.Grant{}))
	return c, servers
}

func savedIsValid(t *testing.T, c Config) bool {
	id, err := pki.LoadIdentity(c.data(identityDir))
	testkit.Must(t, err)
	holder, err := pki.NewHolder(id)
	testkit.Must(t, err)
	return holder.Valid()
}

func TestOneServerThatRenewsIsEnough(t *testing.T) {
	for _, years := range []int{-2, 1} {
		c, _ := joined(t, years, rejecting, leaderless, renewing)
		id, err := Open(t.Context(), c)
		testkit.Must(t, err)
		if !id.Valid() || !savedIsValid(t, c) {
			t.Errorf("a certificate issued %d years from now was not renewed", years)
		}
	}
}

func TestARejectedRenewalNeedsAToken(t *testing.T) {
	c, servers := joined(t, -2, rejecting)
	_, err := Open(t.Context(), c)
	if err == nil || !strings.Contains(err.Error(), "the name is taken") || !strings.Contains(err.Error(), "holt token create --role agent") {
		t.Errorf("without a token: %v", err)
	}
	fingerprint, err := pki.Fingerprint(servers[0].ca.CertPEM)
	testkit.Must(t, err)
	token, err := pki.NewToken(pki.RoleAgent, fingerprint)
	testkit.Must(t, err)
	c.Token = token.String()
	if _, err := Open(t.Context(), c); err != nil || !savedIsValid(t, c) {
		t.Errorf("with a token: %v", err)
	}
}

func TestAnAgentWithASlowClockStartsDespiteARejection(t *testing.T) {
	c, _ := joined(t, 1, rejecting)
	_, err := Open(t.Context(), c)
	testkit.Must(t, err)
}

// startWithoutLeader opens an expired identity while its server has no leader, and then runs KeepRenewed against the server
// in the next state.
func startWithoutLeader(ctx context.Context, t *testing.T, next int32) (*Identity, <-chan error) {
	c, servers := joined(t, -2, leaderless)
	id, err := Open(ctx, c)
	testkit.Must(t, err)
	if id.Valid() {
		t.Fatal("the certificate was renewed without a leader")
	}
	api, err := id.NewClient(nil)
	testkit.Must(t, err)
	t.Cleanup(api.Close)
	servers[0].state.Store(next)
	done := make(chan error, 1)
	go func() { done <- id.KeepRenewed(ctx, api) }()
	return id, done
}

func TestARunningAgentRenewsWhenTheServersReturn(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	id, done := startWithoutLeader(ctx, t, renewing)
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for !id.Valid() && ctx.Err() == nil {
		<-tick.C
	}
	cancel()
	if err := <-done; err != nil || !savedIsValid(t, id.cfg) {
		t.Errorf("the certificate was not renewed: %v", err)
	}
}

func TestALateRejectionStopsTheAgent(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	_, done := startWithoutLeader(ctx, t, rejecting)
	if err := <-done; err == nil || !strings.Contains(err.Error(), "holt token create --role agent") {
		t.Errorf("got %v, want the advice to use a token", err)
	}
}
