package operator

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/localcluster"
)

// machine is a host with an agent.
type machine struct {
	host string
	// node is the name under which the agent has joined.
	node    string
	dataDir string
}

// machinesOf returns the servers, and then the plain agent.
func machinesOf(c *harness.Cluster) (machines []*machine) {
	for _, h := range slices.Concat(c.Servers(), c.Agents()) {
		machines = append(machines, &machine{host: h.Name, node: h.Name, dataDir: c.AgentDataDir(h)})
	}
	return machines
}

// machineOf returns nil for a node whose machine was replaced.
func (r *run) machineOf(node string) *machine {
	for _, m := range r.machines {
		if m.node == node {
			return m
		}
	}
	return nil
}

// plainMachine returns the machine that runs no server.
func (r *run) plainMachine() *machine { return r.machines[len(r.machines)-1] }

func (r *run) anyNode() string { return pick(r, r.machines).node }

func (r *run) nodeOtherThan(node string) string {
	others := slices.DeleteFunc(slices.Clone(r.machines), func(m *machine) bool { return m.node == node })
	return pick(r, others).node
}

// awaitMachines starts the processes that are not running, as systemd would, and waits until every machine's Node is Ready.
// It deletes the Nodes of replaced machines, which a restore can bring back.
func (r *run) awaitMachines(ctx context.Context) {
	r.retry(ctx, "all machines are in the cluster", func(ctx context.Context) error {
		hosts, err := r.cluster.Local.Hosts(ctx)
		if err != nil {
			return err
		}
		for _, h := range hosts {
			if h.State == localcluster.StateStopped {
				r.say("start %s", h.Name)
				r.must(r.cluster.Local.Start(ctx, h.Name))
			}
		}
		nodes, err := harness.List[corev1.NodeList](ctx, r.cluster.FailoverAPI, harness.NodesKind, "", "")
		if err != nil {
			return err
		}
		for _, node := range nodes.Items {
			if r.machineOf(node.Name) == nil {
				r.say("delete the Node %s, whose machine is gone", node.Name)
				r.remove(ctx, harness.NodesKind, "", node.Name)
			}
		}
		return r.probeAgents(ctx)
	})
}

// probeAgents asks the agents too, because a Node stays Ready for a while after its agent was killed.
func (r *run) probeAgents(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, shortWait)
	defer cancel()
	for _, m := range r.machines {
		if err := r.cluster.AwaitNode(ctx, m.node, true); err != nil {
			return err
		}
		if _, err := r.cluster.FailoverAPI.Fetch(ctx, "/api/v1/nodes/"+m.node+"/proxy/healthz"); err != nil {
			return err
		}
	}
	return nil
}

// killDuringMove kills the source, the target or the leader at a seeded moment of a move. The check starts it again.
func (r *run) killDuringMove(ctx context.Context) {
	c := r.usedClaim(ctx, r.anyClass())
	target := r.prepareMove(ctx, c)
	source, ok := usable(r.look(ctx), c)
	if target == "" || !ok {
		return
	}
	victim := pick(r, []string{source.Host, r.machineOf(target).host, r.leader(ctx)})
	r.during(ctx, moveCommand(c, target), func(*background) {
		harness.Sleep(ctx, r.moment())
		r.killAndRestart(ctx, victim)
	})
	r.check(ctx)
	r.write(ctx, c, "")
}

func (r *run) leader(ctx context.Context) (host string) {
	r.retry(ctx, "the leader is known", func(ctx context.Context) (err error) {
		host, err = r.cluster.Leader(ctx)
		return err
	})
	return host
}

func (r *run) killAndRestart(ctx context.Context, host string) {
	r.say("kill -9 the process of %s", host)
	r.must(r.cluster.Local.KillProcess(ctx, host))
	harness.Sleep(ctx, time.Duration(r.random.IntN(3000))*time.Millisecond)
	r.awaitMachines(ctx)
}

// destroyDisk cuts a machine's power, and removes directories of its agent. The run stops if it cannot.
func (r *run) destroyDisk(ctx context.Context, m *machine, dirs ...string) {
	r.ledger.DestroyDisk(m.host, r.look(ctx))
	if !r.must(r.cluster.Local.Kill(ctx, m.host)) {
		return
	}
	for _, dir := range dirs {
		r.must(os.RemoveAll(dir))
	}
}

// loseDisk boots a machine with an empty disk for its volumes. The machine keeps its name and identity.
func (r *run) loseDisk(ctx context.Context) {
	c := r.usedClaim(ctx, r.anyClass())
	data, ok := usable(r.look(ctx), c)
	if !ok {
		return
	}
	r.loseVolumes(ctx, r.machineOf(data.Node))
}

func (r *run) loseVolumes(ctx context.Context, m *machine) {
	r.say("%s loses all its volumes", m.node)
	r.destroyDisk(ctx, m, filepath.Join(m.dataDir, directoriesDir), filepath.Join(m.dataDir, imagesDir))
}

// replaceMachine lets the plain agent join under a new name, with either its old disk or an empty one.
func (r *run) replaceMachine(ctx context.Context) {
	m := r.plainMachine()
	c := r.newClaim(ctx, r.anyClass(), nil)
	r.write(ctx, c, m.node)
	volume := r.volumeOf(ctx, c)
	if r.replace(ctx, m, r.oneIn(3)) {
		r.check(ctx)
		r.repair(ctx, c, volume)
	}
}

// replace deletes a machine's Node, and reports whether the machine has joined again under a new name.
func (r *run) replace(ctx context.Context, m *machine, losesDisk bool) bool {
	joinToken := strings.TrimSpace(string(r.mustQuery(ctx, "token", "create")))
	name := r.newName("machine-")
	if losesDisk {
		r.say("%s is replaced by %s, which has an empty disk", m.node, name)
		r.destroyDisk(ctx, m, m.dataDir)
	} else {
		r.say("%s joins again as %s, with its disk", m.node, name)
		r.must(r.cluster.Local.Kill(ctx, m.host))
	}
	r.remove(ctx, harness.NodesKind, "", m.node)
	if ctx.Err() != nil || !r.must(r.cluster.Rejoin(ctx, m.host, m.node, name, joinToken)) {
		return false
	}
	m.node = name
	return true
}
