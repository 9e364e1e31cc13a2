package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/holt-project/holt/e2e/chaos/judge"
	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/e2e/torture/fault"
	"github.com/holt-project/holt/internal/localcluster"
)

const (
	// starvedPercent is the share of one core that a starved host has.
	starvedPercent = 5
	// slowWrites is how many writes a slow disk does in a second.
	slowWrites = 60
	// diskSize holds the images, or what a server writes in hours. The file is sparse.
	diskSize = 1 << 30
)

// reach says which hosts a fault strikes.
type reach int

const (
	anyHost reach = iota
	oneServer
	twoServers
	allServers
	allHosts
)

// verb does something to one of a fault's hosts.
type verb func(ctx context.Context, i *injector, host string) error

// kind is a kind of fault. A fault without undo has no duration of its own.
type kind struct {
	name     string
	reach    reach
	effect   judge.Effect
	do, undo verb
}

func (k kind) single() bool { return k.reach <= oneServer && k.undo != nil }

// The faults of the whole cluster that have commands of their own; see operations.go.
const (
	upgradeKind = "upgrade"
	restoreKind = "restore"
)

// The faults that come back several times within a step.
const (
	flappingLink  = "flapping link"
	flappingPower = "flapping power"
)

func (k kind) flaps() bool { return k.name == flappingLink || k.name == flappingPower }

var kinds = []kind{
	{fault.KillProcess, anyHost, judge.Silence, local((*localcluster.Cluster).KillProcess), start},
	{fault.Stop, anyHost, judge.Silence, local((*localcluster.Cluster).Stop), start},
	{fault.PowerCut, anyHost, judge.PowerLoss, powerCut, start},
	{fault.Pause, anyHost, judge.Freeze, local((*localcluster.Cluster).Pause), local((*localcluster.Cluster).Resume)},
	{fault.Cut, anyHost, judge.Silence, local((*localcluster.Cluster).Cut), local((*localcluster.Cluster).Heal)},
	{flappingLink, anyHost, judge.Silence, local((*localcluster.Cluster).Cut), local((*localcluster.Cluster).Heal)},
	{flappingPower, anyHost, judge.PowerLoss, powerCut, start},
	{"starve", anyHost, judge.Silence, limitCPU(starvedPercent), limitCPU(0)},
	{fault.Isolate, oneServer, judge.Partition, drop(harness.Incoming, harness.Outgoing), clearDrops},
	{fault.OneWay, oneServer, judge.Partition, drop(harness.Outgoing), clearDrops},
	{"split", allServers, judge.Partition, drop(harness.Incoming, harness.Outgoing), clearDrops},
	{"kill -9 two", twoServers, judge.Silence, local((*localcluster.Cluster).KillProcess), start},
	{fault.KillAll, allServers, judge.Silence, local((*localcluster.Cluster).KillProcess), start},
	{fault.PowerCutAll, allHosts, judge.PowerLoss, powerCut, start},
	{"slow disk", anyHost, judge.Harmless,
		func(ctx context.Context, i *injector, host string) error {
			return i.disks[host].Throttle(ctx, slowWrites)
		},
		func(ctx context.Context, i *injector, host string) error { return i.disks[host].Unthrottle(ctx) }},
	{fault.FullDisk, oneServer, judge.DiskFailure,
		func(_ context.Context, i *injector, host string) error { return i.disks[host].Fill() },
		func(_ context.Context, i *injector, host string) error { return i.disks[host].Empty() }},
	{"hung disk", oneServer, judge.DiskFailure,
		func(ctx context.Context, i *injector, host string) error {
			return i.disks[host].Freeze(ctx, time.Minute)
		},
		func(_ context.Context, i *injector, host string) error { return i.disks[host].Thaw() }},
	{upgradeKind, oneServer, judge.Harmless, upgrade, nil},
	{restoreKind, oneServer, judge.Harmless, restore, nil},
}

func local(f func(*localcluster.Cluster, context.Context, string) error) verb {
	return func(ctx context.Context, i *injector, host string) error { return f(i.cluster.Local, ctx, host) }
}

func powerCut(ctx context.Context, i *injector, host string) error {
	return i.disks[host].PowerCut(ctx)
}

// start starts a host's process, and waits until its agent answers.
func start(ctx context.Context, i *injector, host string) error {
	if err := i.disks[host].Mount(ctx); err != nil {
		return err
	}
	if err := i.cluster.Local.Start(ctx, host); err != nil {
		return err
	}
	return harness.Await(ctx, "the agent of "+host+" answers", func(ctx context.Context) (err error) {
		for _, server := range i.cluster.Servers() {
			ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
			_, err = i.cluster.At(server.Name).Fetch(ctx, "/api/v1/nodes/"+host+"/proxy/healthz")
			cancel()
			if err == nil {
				return nil
			}
		}
		harness.Sleep(ctx, probePause)
		return err
	})
}

func limitCPU(percent int) verb {
	return func(_ context.Context, i *injector, host string) error {
		return localcluster.LimitCPU(i.cluster.Local, host, percent)
	}
}

// drop parts a server from the other servers.
func drop(directions ...harness.Direction) verb {
	return func(_ context.Context, i *injector, host string) error {
		var peers []netip.Addr
		for _, server := range i.cluster.Servers() {
			if server.Name != host {
				peers = append(peers, netip.MustParseAddr(server.Address))
			}
		}
		return harness.Drop(i.host(host).NetNS, peers, directions...)
	}
}

func clearDrops(_ context.Context, i *injector, host string) error {
	return harness.ClearDrops(i.host(host).NetNS)
}

// injector makes faults. The faults of one step strike different hosts, so they share nothing.
type injector struct {
	cluster *harness.Cluster
	hosts   []localcluster.Host
	disks   map[string]*harness.Disk
	// folder is for binaries and backups.
	folder   string
	restores []judge.Restore
}

// newInjector moves the servers' Raft data and all data of the worker to disks of their own.
func newInjector(ctx context.Context, c *harness.Cluster, folder string) (*injector, error) {
	i := &injector{cluster: c, hosts: hostsOf(c), disks: map[string]*harness.Disk{}, folder: folder}
	disks, err := c.MoveToDisks(ctx, diskSize, i.hosts...)
	for _, d := range disks {
		i.disks[d.Server()] = d
	}
	return i, err
}

func hostsOf(c *harness.Cluster) []localcluster.Host { return slices.Concat(c.Servers(), c.Agents()) }

func names(hosts []localcluster.Host) (out []string) {
	for _, h := range hosts {
		out = append(out, h.Name)
	}
	return out
}

func (i *injector) host(name string) localcluster.Host {
	return i.hosts[slices.Index(names(i.hosts), name)]
}

// targets names the hosts that a fault strikes.
func (i *injector) targets(p plan, leader string) []string {
	all := names(i.hosts)
	if p.leader {
		p.target = slices.Index(all, leader)
	}
	switch p.kind.reach {
	case twoServers:
		return []string{all[p.target], all[(p.target+1)%servers]}
	case allServers:
		return all[:servers]
	case allHosts:
		return all
	}
	return all[p.target : p.target+1]
}

// strike makes the faults of a step and undoes them.
func (i *injector) strike(ctx context.Context, plans []plan, leader string) ([]judge.Fault, error) {
	faults := make([]judge.Fault, len(plans))
	err := concurrently(len(plans), func(n int) error {
		p := plans[n]
		f := &faults[n]
		harness.Sleep(ctx, p.after)
		*f = judge.Fault{Kind: p.kind.name, Effect: p.kind.effect, Hosts: i.targets(p, leader), From: time.Now()}
		// To the judge, a flapping host has one long fault, because it may not have reconnected between two outages.
		err := i.inject(ctx, p.kind, f.Hosts, p.hold)
		for _, again := range p.relapses {
			if err == nil {
				harness.Sleep(ctx, again.after)
				err = i.inject(ctx, p.kind, f.Hosts, again.hold)
			}
		}
		f.To = time.Now()
		if err != nil {
			return fmt.Errorf("%s: %w", f, err)
		}
		return nil
	})
	return faults, err
}

// inject makes a fault on its hosts, and undoes it after hold.
func (i *injector) inject(ctx context.Context, k kind, hosts []string, hold time.Duration) error {
	each := func(v verb) error {
		ctx, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		return concurrently(len(hosts), func(n int) error { return v(ctx, i, hosts[n]) })
	}
	if err := each(k.do); err != nil || k.undo == nil {
		return err
	}
	harness.Sleep(ctx, hold)
	return each(k.undo)
}

// revive starts the hosts whose process has ended by itself, as systemd would, and notes that in the step.
func (i *injector) revive(ctx context.Context, step *judge.Step) error {
	hosts, err := i.cluster.Local.Hosts(ctx)
	if err != nil {
		return err
	}
	stopped := names(slices.DeleteFunc(hosts, func(h localcluster.Host) bool { return h.State != localcluster.StateStopped }))
	for _, host := range stopped {
		step.Exits[host] = fault.NewEnd(host, i.cluster.Local.LogFile(host)).Words
	}
	err = concurrently(len(stopped), func(n int) error { return start(ctx, i, stopped[n]) })
	for n, f := range step.Faults {
		if f.Effect == judge.DiskFailure && slices.Contains(stopped, f.Hosts[0]) {
			step.Faults[n].To = time.Now()
		}
	}
	return err
}

// concurrently calls f with the numbers below n.
func concurrently(n int, f func(int) error) error {
	failures := make([]error, n)
	var group sync.WaitGroup
	for i := range n {
		group.Go(func() { failures[i] = f(i) })
	}
	group.Wait()
	return errors.Join(failures...)
}
