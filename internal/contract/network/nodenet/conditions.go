package nodenet

import (
	corev1 "k8s.io/api/core/v1"
)

// A Node has these conditions only while they are true.
const (
	// APIUnreachable means that the agent gossips, but reaches no server. The leader writes it.
	APIUnreachable corev1.NodeConditionType = "APIUnreachable"
	// GossipUnavailable means that the agent reaches the API, but gossip does not reach the agent. The leader writes it.
	GossipUnavailable corev1.NodeConditionType = "GossipUnavailable"
	// PodsUnreachable means that the agent's probes of another node's pod network get no answer. Its reason is a Fault.
	PodsUnreachable corev1.NodeConditionType = "PodsUnreachable"
	// EncryptionPending means that the node still sends plain pod traffic to a node with which it awaits a WireGuard handshake.
	EncryptionPending corev1.NodeConditionType = "EncryptionPending"
)

// NoTunnel is the reason of GossipUnavailable for an outside node, which has a tunnel instead of gossip.
const NoTunnel = "NoTunnel"

// NoAPINote is the note in gossip of an agent that reaches no server.
const NoAPINote = "no-api"

// Fault is the likely cause of a broken path between two nodes.
type Fault string

// The values are reasons of PodsUnreachable.
const (
	SmallPathMTU     Fault = "SmallPathMTU"
	WireGuardBlocked Fault = "WireGuardBlocked"
	OverlayBlocked   Fault = "OverlayBlocked"
	RouteBlocked     Fault = "RouteBlocked"
	NoRoute          Fault = "NoRoute"
	NoRelay          Fault = "NoRelay"
)
