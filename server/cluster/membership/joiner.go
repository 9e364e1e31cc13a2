package membership

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/compat"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/transport/peers"
)

const (
	// askTimeout bounds one request to another server. maxAnswer bounds its response, in bytes.
	askTimeout = 10 * time.Second
	maxAnswer  = 64 << 10
)

// stepRetryDelay is the longest delay before a failed step of becomeReady is retried.
const stepRetryDelay = 200 * time.Millisecond

// votingWait is how long a server waits for its promotion before it reports ready as a non-voter. A non-voter serves
// clients like any other server.
const votingWait = 10 * time.Second

// Joiner makes this server a member of the Raft group and keeps it one.
type Joiner struct {
	// Name and Address are this server's. DataDir appears in errors.
	Name, Address, DataDir string
	// Join has the base URLs of servers to ask, besides the members that this server knows.
	Join  []string
	Store *fsm.Store
	Raft  *consensus.Server
	TLS   func() *tls.Config // dials other servers
	// CheckCertificate fails if the server cannot become ready with its certificate. It may be nil.
	CheckCertificate func() error
	// UpdateCertificate gives the certificate the configured names.
	UpdateCertificate func(context.Context) error
	// WriteFiles writes the kubeconfig and the join tokens.
	WriteFiles func(context.Context) error
	// Ready is called once, when the server is ready. It may be nil.
	Ready func()
	Log   *slog.Logger
}

func (j *Joiner) url() string { return "https://" + j.Address }

// Run makes the server ready, then runs the services and keeps the server a member until ctx ends. It fails if the
// cluster rejects the server, or if another member turns out to be too old while this server starts.
func (j *Joiner) Run(ctx context.Context, services ...func(context.Context)) error {
	if err := j.becomeReady(ctx); err != nil || ctx.Err() != nil {
		return err
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for _, service := range services {
		wg.Go(func() { service(ctx) })
	}
	return j.stayMember(ctx)
}

// becomeReady joins the group, catches up, writes the administrator's files and reports ready. It returns nil without
// reporting ready if ctx is canceled first.
func (j *Joiner) becomeReady(ctx context.Context) error {
	var voteDeadline time.Time
	steps := []struct {
		what string
		do   func(context.Context) error
	}{
		{"becoming a member", j.ensureMember},
		{"catching up", j.catchUp},
		{"checking the other servers' releases", j.Raft.Group().CheckReleases},
		{"reporting its address to the cluster", j.ensureMember},
		{"becoming a voter", func(context.Context) error { return j.awaitVote(&voteDeadline) }},
		{"updating the certificate", j.UpdateCertificate},
		{"writing the administrator's files", j.WriteFiles},
	}
	for _, step := range steps {
		for failures := 0; ; failures++ {
			err := step.do(ctx)
			if err == nil {
				break
			}
			// A rejection by the cluster, a member that is too old and an unusable certificate are final. Otherwise the step
			// is retried until ctx ends.
			if errors.Is(err, join.ErrRefused) || errors.Is(err, compat.ErrTooOld) {
				return err
			}
			if j.CheckCertificate != nil {
				if err := j.CheckCertificate(); err != nil {
					return err
				}
			}
			if failures%50 == 25 { // a few failures are normal during startup
				j.Log.Warn("the server is not ready yet", "while", step.what, "error", err)
			}
			if !awaitChange(ctx, j.Store) {
				return nil
			}
		}
	}
	j.Log.Info("the server is ready", "url", j.url())
	if j.Ready != nil {
		j.Ready()
	}
	return nil
}

// catchUp waits until the store has every committed write. It checks the membership first, because the leader may just
// have removed this server as dead.
func (j *Joiner) catchUp(ctx context.Context) error {
	if err := j.ensureMember(ctx); err != nil {
		return err
	}
	return j.Raft.Linearize(ctx)
}

// awaitChange waits for a change of the state, at most stepRetryDelay. It returns false when ctx has ended.
func awaitChange(ctx context.Context, store *fsm.Store) bool {
	bounded, cancel := context.WithTimeout(ctx, stepRetryDelay)
	defer cancel()
	_ = store.WaitRevision(bounded, store.View().Revision()+1) // an error means that nothing happened
	return ctx.Err() == nil
}

// awaitVote fails until this server is a voter, or until the deadline passes. The first call sets the deadline to
// votingWait from now.
func (j *Joiner) awaitVote(deadline *time.Time) error {
	if j.Raft.Status().Voter {
		return nil
	}
	if deadline.IsZero() {
		*deadline = time.Now().Add(votingWait)
	}
	if time.Now().Before(*deadline) {
		return errors.New("the leader has not promoted this server to voter yet")
	}
	j.Log.Warn("the server is ready, but does not vote yet; the leader makes it a voter once it has caught up")
	return nil
}

const (
	// leaderCheckInterval is how often a server checks that it has a leader. After rejoinAfter without a leader it asks to be a
	// member again.
	leaderCheckInterval = time.Second
	rejoinAfter         = 3 * time.Second
)

// stayMember rejoins whenever the server has had no leader for a while, because the server may have been removed as dead.
// It fails if an administrator removed the server.
func (j *Joiner) stayMember(ctx context.Context) error {
	heard := time.Now()
	for sleep.UntilBeat(ctx, leaderCheckInterval) {
		if _, address, _ := j.Raft.Leader(); address != "" && !j.Raft.Moved() {
			heard = time.Now()
		}
		if time.Since(heard) < rejoinAfter {
			continue
		}
		// Only a rejection is final. Any other error is dropped, and the next tick tries again if there is still no leader.
		if err := j.ensureMember(ctx); errors.Is(err, join.ErrRefused) {
			return err
		}
	}
	return nil
}

// ensureMember asks the leader to add this server, or to record its new address. It does nothing if the server has a leader
// and has not moved, because a leader only contacts members. It also does nothing if the server is the only member.
func (j *Joiner) ensureMember(ctx context.Context) error {
	_, leader, self := j.Raft.Leader()
	if leader != "" && !j.Raft.Moved() {
		return nil
	}
	if self {
		return j.Raft.Join(ctx, j.Name, j.Address)
	}
	members := j.Raft.Members()
	if len(members) == 1 && members[0].ID == j.Raft.Status().ID {
		return nil
	}
	httpClient := &http.Client{Transport: peers.Transport(j.TLS)}
	defer httpClient.CloseIdleConnections()
	known := slices.Concat(j.Join, peers.ServerURLs(j.Raft.Members()))
	targets := slices.DeleteFunc(known, func(url string) bool { return url == j.url() })
	if leader != "" {
		targets = []string{"https://" + leader}
	}
	if len(targets) == 0 {
		return errors.New("this server has a certificate from a cluster, but is not a member: pass one of that cluster's servers with --join")
	}
	return j.askInTurn(ctx, httpClient, targets)
}

// askInTurn asks one server after another to add this server, until one of them accepts or rejects it. If a server points
// to the leader, the leader replaces the remaining targets.
func (j *Joiner) askInTurn(ctx context.Context, httpClient *http.Client, targets []string) error {
	var errs error
	maxRequests := 2*len(targets) + 1 // servers may point to each other in a circle
	for i := 0; i < len(targets) && i < maxRequests; i++ {
		leader, err := j.ask(ctx, httpClient, targets[i])
		if err == nil || errors.Is(err, join.ErrRefused) {
			return err
		}
		if leader != "" {
			targets = append(targets[:i+1:i+1], "https://"+leader)
		}
		errs = errors.Join(errs, err)
	}
	if client.IsUnknownAuthority(errs) {
		return fmt.Errorf("%w; if the cluster replaced its CA while this server was away, move the data directory %s aside, "+
			"and start with --join and a token from: holt token create --role server", errs, j.DataDir)
	}
	return fmt.Errorf("%w; if the other servers have new addresses, pass one of them with --join", errs)
}

// ask sends the request to one server. A server that does not lead returns the address of the leader. That address comes
// along with a non-nil error.
func (j *Joiner) ask(ctx context.Context, httpClient *http.Client, server string) (leader string, err error) {
	body, err := json.Marshal(Member{Name: j.Name, ID: j.Raft.Status().ID, Address: j.Address})
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, server+join.PathMembers, strings.NewReader(string(body)))
	if err != nil {
		return "", err
	}
	resp, err := httpClient.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	var answer struct {
		Redirect
		join.Refusal
	}
	if err := json.NewDecoder(io.LimitReader(resp.Body, maxAnswer)).Decode(&answer); err != nil {
		return "", fmt.Errorf("%s: %s: decode the response: %w", server, resp.Status, err)
	}
	switch resp.StatusCode {
	case http.StatusOK:
		return "", nil
	case http.StatusForbidden:
		return "", fmt.Errorf("%w: %s (its data directory is %s)", join.ErrRefused, answer.Error, j.DataDir)
	}
	// The answer may list members that have moved. Locate ignores an address at which the member does not answer.
	var wg sync.WaitGroup
	for _, m := range answer.Members {
		wg.Go(func() { j.Raft.Locate(ctx, m.ID, m.Address) })
	}
	wg.Wait()
	return answer.Leader, fmt.Errorf("%s: %s %s", server, resp.Status, answer.Error)
}
