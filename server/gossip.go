package server

import (
	"cmp"
	"net"
	"strconv"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/gossip"
)

// aliveNode reports whether gossip knows a live member of the role and name.
func (s *server) aliveNode(role, name string) bool {
	return s.pool.Alive(gossip.MemberName(role, name))
}

// gossipPeers returns the gossip addresses of all Raft members and of all agents that have a Node.
func (s *server) gossipPeers() []string {
	var peers []string
	port := strconv.Itoa(int(s.cfg.GossipPort))
	for _, m := range s.raft.Members() {
		peers = append(peers, net.JoinHostPort(hostOf(m.Address), port))
	}
	for o := range s.store.View().List("nodes", "") {
		node := o.Value.(*corev1.Node)
		for _, a := range node.Status.Addresses {
			if a.Type == corev1.NodeInternalIP {
				peers = append(peers, net.JoinHostPort(a.Address, cmp.Or(node.Annotations[gossip.PortAnnotation], port)))
				break // an agent listens on its first address only
			}
		}
	}
	return peers
}
