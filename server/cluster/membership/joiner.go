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
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/transport/peers"
)

const (
	// askTimeout bounds one request to another server. maxAnswer bounds its response, in bytes.
	askTimeout = 10 * time.Second
	maxAnswer  = 64 << 10
)

// stepRetry is the longest pause before a failed step of becomeReady is repeated.
const stepRetry = 200 * time.Millisecond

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
	// UpdateCertificate gives the certificate the configured names.
	UpdateCertificate func(context.Context) error
	// WriteFiles writes the kubeconfig and the join tokens.
	WriteFiles func() error
	// Ready is called once, when the server is ready. It may be nil.
	Ready func()
	Log   *slog.Logger
}

func (j *Joiner) url() string { return "https://" + j.Address }

// Run makes the server ready, then runs the services and keeps the server a member until ctx ends. It fails if the
// cluster refuses the server.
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

// becomeReady joins the group, catches up, writes the administrator's files and reports ready.
func (j *Joiner) becomeReady(ctx context.Context) error {
	var votesBy time.Time
	for _, step := range []struct {
		what string
		do   func(context.Context) error
	}{
		{"becoming a member", j.ensureMember},
		{"catching up", j.catchUp},
		{"giving the cluster its address", j.ensureMember},
		{"becoming a voter", func(context.Context) error { return j.awaitVote(&votesBy) }},
		{"updating the certificate", j.UpdateCertificate},
		{"writing the administrator's files", func(context.Context) error { return j.WriteFiles() }},
	} {
		for failures := 0; ; failures++ {
			err := step.do(ctx)
			if err == nil {
				break
			}
			if errors.Is(err, join.ErrRefused) {
				return err
			}
			if failures%50 == 25 {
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

// awaitChange waits for a change of the state, at most stepRetry. It returns false when ctx has ended.
func awaitChange(ctx context.Context, store *fsm.Store) bool {
	bounded, cancel := context.WithTimeout(ctx, stepRetry)
	defer cancel()
	_ = store.WaitRevision(bounded, store.View().Revision()+1) // an error means that nothing happened
	return ctx.Err() == nil
}

// awaitVote fails until this server is a voter, or until the deadline by. The first call sets by to votingWait from now.
func (j *Joiner) awaitVote(by *time.Time) error {
	if j.Raft.Status().Voter {
		return nil
	}
	if by.IsZero() {
		*by = time.Now().Add(votingWait)
	}
	if time.Now().Before(*by) {
		return errors.New("the leader has not made it a voter yet")
	}
	j.Log.Warn("the server is ready, but does not vote yet; the leader makes it a voter once it has caught up")
	return nil
}

const (
	// leaderCheck is how often a server checks that it has a leader. After rejoinAfter without a leader it asks to be a
	// member again.
	leaderCheck = time.Second
	rejoinAfter = 3 * time.Second
)

// stayMember joins again whenever no leader has spoken for a while, because the server may have been removed as dead.
// It fails if an administrator removed the server.
func (j *Joiner) stayMember(ctx context.Context) error {
	tick := time.NewTicker(leaderCheck)
	defer tick.Stop()
	heard := time.Now()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil
		}
		if _, address, _ := j.Raft.Leader(); address != "" && !j.Raft.Moved() {
			heard = time.Now()
		}
		if time.Since(heard) < rejoinAfter {
			continue
		}
		if err := j.ensureMember(ctx); errors.Is(err, join.ErrRefused) {
			return err
		}
	}
}

// ensureMember asks the leader to add this server, or to record its new address. Otherwise it does nothing if the server
// has a leader, since a leader speaks only to members, or if it is the only member.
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
	web := &http.Client{Transport: peers.Transport(j.TLS)}
	defer web.CloseIdleConnections()
	known := slices.Concat(j.Join, peers.ServerURLs(j.Raft.Members()))
	targets := slices.DeleteFunc(known, func(url string) bool { return url == j.url() })
	if leader != "" {
		targets = []string{"https://" + leader}
	}
	if len(targets) == 0 {
		return errors.New("the server is in no cluster, though it has the certificate of one: name a server of it with --join")
	}
	var errs error
	for i, most := 0, 2*len(targets)+1; i < len(targets) && i < most; i++ {
		leader, err := j.ask(ctx, web, targets[i])
		if err == nil || errors.Is(err, join.ErrRefused) {
			return err
		}
		if leader != "" {
			targets = append(targets[:i+1:i+1], "https://"+leader)
		}
		errs = errors.Join(errs, err)
	}
	if client.IsUnknownAuthority(errs) {
		return fmt.Errorf("%w; if the cluster has replaced its CA without this server, move the data folder %s aside, and start with "+
			"--join and a token of: holt token create --role server", errs, j.DataDir)
	}
	return fmt.Errorf("%w; if the other servers have new addresses, name one of them with --join", errs)
}

// ask sends the request to one server. A server that does not lead returns the address of the leader.
func (j *Joiner) ask(ctx context.Context, web *http.Client, server string) (leader string, err error) {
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
	resp, err := web.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	var answer struct {
		Redirect
		join.Refusal
	}
	if err := json.NewDecoder(io.LimitReader(resp.Body, maxAnswer)).Decode(&answer); err != nil {
		return "", fmt.Errorf("%s: %s", server, resp.Status)
	}
	switch resp.StatusCode {
	case http.StatusOK:
		return "", nil
	case http.StatusForbidden:
		return "", fmt.Errorf("%w: %s (its data folder is %s)", join.ErrRefused, answer.Error, j.DataDir)
	}
	var wg sync.WaitGroup
	for _, m := range answer.Members {
		wg.Go(func() { j.Raft.Locate(ctx, m.ID, m.Address) })
	}
	wg.Wait()
	return answer.Leader, fmt.Errorf("%s: %s %s", server, resp.Status, answer.Error)
}
