package reset

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"os"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/cli/machine"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/pki"
)

// clusterTimeout limits the time to query the cluster for the plan, and the time for each change to the cluster.
const clusterTimeout = 30 * time.Second

var errOtherCluster = errors.New("the kubeconfig and this machine belong to different clusters: pass the right one with --kubeconfig")

// cluster is the cluster that the machine leaves.
type cluster struct {
	api     *client.Client
	admin   bool
	removal []step // removes the server from the cluster, if it is a member
	node    string // the Node to delete, if any
	volumes knownVolumes
}

func (c *cluster) close() {
	if c.api != nil {
		c.api.Close()
	}
}

// planLeaving adds the drain and prepares the server's removal. If either is unsafe or impossible, it adds
// an objection to the plan.
// The caller closes the returned cluster.
func planLeaving(ctx context.Context, p *plan, m machine.Machine, o Options) (*cluster, error) {
	ctx, cancel := context.WithTimeout(ctx, clusterTimeout)
	defer cancel()
	c := &cluster{volumes: knownVolumes{}}
	_, err := os.Lstat(m.Server.Path("raft"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("nothing was removed, because this server may hold the cluster's state: %w", err)
	}
	hasState := err == nil
	// Of these errors, only errOtherCluster is fatal. Any other becomes an objection, which --force can override.
	err = c.plan(ctx, p, m, o, hasState)
	switch {
	case errors.Is(err, errOtherCluster):
		c.close()
		return nil, err
	case apierrors.IsForbidden(err), apierrors.IsUnauthorized(err):
		p.addObjection("the cluster rejected the credentials (%v): pass a server's admin.kubeconfig with --kubeconfig", err)
	case err != nil && hasState:
		p.addObjection("cannot query the cluster (%v), so this server may have the last copy of the state: start the servers", err)
	case err != nil:
		p.addObjection("cannot query the cluster (%v), so this node cannot be drained: start the servers", err)
	}
	return c, nil
}

// plan connects to the cluster, and plans the removal and the drain. The caller must close c even if plan fails.
func (c *cluster) plan(ctx context.Context, p *plan, m machine.Machine, o Options, hasState bool) (err error) {
	// An identity that exists but cannot be read counts as a node. c.certificate reports that error below.
	_, _, err = m.Agent.Identity()
	hasNode := !errors.Is(err, fs.ErrNotExist)
	if !hasState && !hasNode {
		return nil
	}
	if c.api, c.admin, err = m.Connect(ctx, o.Kubeconfig, o.Context); err != nil {
		return err
	}
	last := false
	if hasState {
		if c.removal, last, err = c.planRemoval(ctx, p, m.Server, o.Force); err != nil {
			return err
		}
	}
	if !hasNode {
		return nil
	}
	cert, err := c.certificate(ctx, m.Agent)
	if err != nil {
		return err
	}
	c.readVolumes(ctx, machine.NameIn(cert))
	if last { // the cluster goes away with its last server, so a drain is pointless
		return nil
	}
	return c.planDrain(ctx, p, cert, o.DrainTimeout)
}

// certificate returns the role's certificate, if this cluster has issued it. Another cluster may use the same names.
func (c *cluster) certificate(ctx context.Context, r machine.Role) (*x509.Certificate, error) {
	id, cert, err := r.Identity()
	if err != nil {
		return nil, err
	}
	authority, err := c.api.Fetch(ctx, join.PathCA+"?"+join.AuthorityFingerprint+"="+id.Trust().ClusterID())
	if err == nil && (pki.Trust{AuthorityPEM: authority}).ClusterID() != id.Trust().ClusterID() {
		err = errOtherCluster
	}
	return cert, err
}

func (c *cluster) members(ctx context.Context) (l holtapi.MemberList, err error) {
	err = c.api.Do(ctx, client.Request{Method: http.MethodGet, Path: join.PathMembers}, &l)
	return l, err
}

// planRemoval returns the step that removes the server from the cluster. There is no step if the server is not a member,
// or if it is the last voter, in which case last is true.
func (c *cluster) planRemoval(ctx context.Context, p *plan, server machine.Role, force bool) (removal []step, last bool, err error) {
	cert, err := c.certificate(ctx, server)
	if err != nil {
		return nil, false, err
	}
	l, err := c.members(ctx)
	if err != nil {
		return nil, false, err
	}
	if l.Leader == "" {
		return nil, false, errors.New("the cluster has no leader")
	}
	name := machine.NameIn(cert)
	// A machine that has replaced this one may have its name.
	isSelf := func(s holtapi.MemberStatus) bool {
		// A malformed address yields an empty host, which no certificate matches.
		host, _, _ := net.SplitHostPort(s.Address)
		return s.Name == name && cert.VerifyHostname(host) == nil
	}
	if !slices.ContainsFunc(l.Members, isSelf) {
		return nil, false, nil
	}
	voters, alive := otherVoters(l, name)
	if voters == 0 {
		p.addObjection("%s has the last copy of the cluster's state: back it up with holt snapshot save FILE and holt keys export", name)
		return nil, true, nil
	}
	if alive <= voters/2 {
		p.addObjection("the majority would be lost, because only %d of the %d other voters are reachable: start them, or use holt member remove NAME", alive, voters)
	}
	var others []string
	for _, s := range l.Members {
		if s.Name != name && s.Alive {
			others = append(others, "https://"+s.Address)
		}
	}
	remove := func(ctx context.Context) error {
		c.api.SetServers(others) // this server exits as soon as it is removed
		current, err := c.members(ctx)
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(current.Members, isSelf) {
			return nil // already removed
		}
		return c.api.Do(ctx, client.Request{Method: http.MethodDelete, Path: join.PathMembers + "/" + name, Query: fmt.Sprint("force=", force)}, nil)
	}
	leave := step{
		title:    "Leave the servers",
		items:    []string{fmt.Sprintf("server %s (voters afterwards: %d)", name, voters)},
		forcible: true,
		run:      func(ctx context.Context) error { return retry(ctx, clusterTimeout, remove) },
	}
	return []step{leave}, false, nil
}

func otherVoters(l holtapi.MemberList, name string) (voters, alive int) {
	for _, s := range l.Members {
		if s.Name != name && s.Role != "non-voter" {
			voters++
			if s.Alive {
				alive++
			}
		}
	}
	return voters, alive
}
