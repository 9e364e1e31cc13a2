package overview

import (
	"maps"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/compat"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/plaintext"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/diagnosis"
)

const (
	maxVersions = 5
	// otherVersion counts the nodes that report no version, and the versions beyond maxVersions.
	otherVersion = "other"
)

func checkNodes(r *Result, in Input) {
	var load diagnosis.Load
	for o := range objects(in.View, "nodes") {
		n := o.Value.(*corev1.Node)
		version := NodeVersion(n)
		tooManyVersions := r.NodeVersions[version] == 0 && len(r.NodeVersions) >= maxVersions
		if version == "" || tooManyVersions {
			version = otherVersion
		}
		r.NodeVersions[version]++

		r.Nodes.Add(podrules.NodeReady(n))
		if podrules.NodeReady(n) {
			load.Add(in.View, n)
		}
		d := in.examiner.Examine(in.ctx, o)
		for _, f := range d.Findings {
			p := r.addFinding(o, &d, f)
			if f.Level() == holtapi.LevelDown {
				p.Since = lostSince(o)
			} else {
				p.ID = topicID("", d.Object, f.Next)
			}
		}
	}
	for i, name := range diagnosis.Resources {
		r.Requested[string(name)] = load.Percent(i)
	}
	ofServers := holtapi.ServerVersions(in.Servers)
	others := maps.Clone(r.NodeVersions)
	maps.DeleteFunc(others, func(version string, _ int) bool { return version == otherVersion || ofServers[version] > 0 })
	if len(ofServers) == 1 && len(others) > 0 {
		checkOtherVersions(r, in, others)
	}
	if r.Nodes.Total == 0 {
		r.advise("", "cluster", "has no nodes, so no pods can run", "holt agent --help")
	}
}

// checkOtherVersions reports the nodes that have one of these versions, which no server runs. holt upgrade is the next step,
// unless a running agent is too old for it.
func checkOtherVersions(r *Result, in Input, versions map[string]int) {
	canUpgrade := true
	for o := range objects(in.View, "nodes") {
		n := o.Value.(*corev1.Node)
		if versions[NodeVersion(n)] == 0 || !podrules.NodeReady(n) || compat.CheckAgent(n) == nil {
			continue
		}
		canUpgrade = false
		reason := "its agent is older than " + compat.OldestRelease + ", which these servers do not support: " +
			"install the servers' release on that machine by hand"
		r.add(holtapi.SeverityWarning, "", "node/"+n.Name, reason, "./install.sh   # of that release, on "+n.Name)
	}
	if canUpgrade {
		r.advise("", "cluster", "some nodes run a different version than the servers: "+holtapi.Tally(versions), upgradeCommand)
	}
}

// NodeVersion returns the version of the node's agent, or "".
func NodeVersion(n *corev1.Node) string {
	return plaintext.ShortLine(strings.TrimPrefix(n.Status.NodeInfo.ContainerRuntimeVersion, "holt://"), 80)
}
