package rollout

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/compat"
	"github.com/holt-project/holt/internal/contract/nodes/fence"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/upgrade"
)

const (
	roleServer = "server"
	roleNode   = "node"
	// maxLag is how many log entries a healthy server may have yet to apply.
	maxLag = 1000
)

// member is a server or the agent of a node.
type member struct {
	role, name string
	leads      bool
	upgrade.Status
}

func (m *member) String() string { return m.role + " " + m.name }

func (m *member) path() string { return upgrade.Path + "/" + m.role + "s/" + m.name }

func withRole(members []*member, role string) []*member {
	return slices.DeleteFunc(slices.Clone(members), func(m *member) bool { return m.role != role })
}

func (r *rollout) get(ctx context.Context, path string, out any) error {
	return r.do(ctx, client.Request{Method: http.MethodGet, Path: path}, out)
}

// refresh reads the member's status. It fails unless the member is ready and has finished any trial of a new binary.
func (r *rollout) refresh(ctx context.Context, m *member) error {
	var s upgrade.Status
	err := r.get(ctx, m.path(), &s)
	switch {
	case statusCode(err) == http.StatusBadGateway && m.role == roleNode:
		return fmt.Errorf("%s: %w; if the servers cannot reach it, add --skip-node %s and upgrade it by hand", m, err, m.name)
	case err != nil:
		return fmt.Errorf("%s: %w", m, err)
	case s.Trial:
		return fmt.Errorf("%s is still testing a newly installed binary", m)
	case !s.Ready:
		return fmt.Errorf("%s is not ready", m)
	}
	m.Status = s
	return nil
}

// servers returns the servers by name. It fails unless all are healthy and recent enough.
func (r *rollout) servers(ctx context.Context) (servers []*member, err error) {
	var list struct {
		Leader  string
		Members []struct {
			Name, Role   string
			Alive        bool
			Lag          uint64
			Capabilities struct{ Features []string }
		}
	}
	if err := r.get(ctx, join.PathMembers, &list); err != nil {
		return nil, err
	}
	for _, s := range list.Members {
		if !s.Alive {
			continue
		}
		if err := compat.CheckFeatures("server "+s.Name, s.Capabilities.Features); err != nil {
			return nil, permanent{err}
		}
	}
	// From here on, problems are collected in err and returned together with the full list.
	if list.Leader == "" {
		err = errors.New("the cluster has no leader: see holt status")
	}
	for _, s := range list.Members {
		m := &member{role: roleServer, name: s.Name, leads: s.Name == list.Leader}
		servers = append(servers, m)
		switch {
		case !s.Alive:
			err = errors.Join(err, fmt.Errorf("%s does not answer: it may be down or only slow, so check holt status, and run the upgrade again once it answers", m))
		case s.Role == "non-voter" || s.Lag > maxLag:
			err = errors.Join(err, fmt.Errorf("%s has not caught up: see holt member list", m))
		default:
			err = errors.Join(err, r.refresh(ctx, m))
		}
	}
	slices.SortFunc(servers, func(a, b *member) int { return cmp.Compare(a.name, b.name) })
	return servers, err
}

// nodes returns the nodes that have an agent and are not skipped. It fails unless all are healthy and recent enough.
// If one is unhealthy, it still returns the Ready nodes.
func (r *rollout) nodes(ctx context.Context) (nodes []*member, err error) {
	var list corev1.NodeList
	if err := r.get(ctx, "/api/v1/nodes", &list); err != nil {
		return nil, err
	}
	for _, name := range r.SkipNodes {
		if !slices.ContainsFunc(list.Items, func(n corev1.Node) bool { return n.Name == name }) {
			return nil, permanent{fmt.Errorf("--skip-node: there is no node %s: see kubectl get nodes", name)}
		}
	}
	// A node that is skipped counts too, because its agent would go on running beside the new servers.
	for _, n := range list.Items {
		if !podrules.NodeReady(&n) {
			continue
		}
		if err := compat.CheckAgent(&n); err != nil {
			return nil, permanent{err}
		}
	}
	// Problems are collected in err, so that one error lists all unhealthy nodes.
	for _, n := range list.Items {
		switch {
		case n.Annotations[fence.Annotation] == "", slices.Contains(r.SkipNodes, n.Name): // a virtual node lacks the annotation
		case podrules.NodeReady(&n):
			nodes = append(nodes, &member{role: roleNode, name: n.Name})
		default:
			err = errors.Join(err, fmt.Errorf("node %[1]s is not Ready: repair it, or add --skip-node %[1]s", n.Name))
		}
	}
	return nodes, errors.Join(err, forEach(nodes, fanOut, func(m *member) error { return r.refresh(ctx, m) }))
}
