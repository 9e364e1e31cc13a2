package netpolicy

import (
	"cmp"
	"math"
	"slices"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/utils/ptr"
)

// IANA's protocol numbers.
const (
	protocolTCP  = 6
	protocolUDP  = 17
	protocolSCTP = 132
)

// Protocols are the protocols with ports.
var Protocols = [...]uint8{protocolTCP, protocolUDP, protocolSCTP}

// PortSet has the ports of a rule.
type PortSet struct {
	// Numbered has the ranges of each of Protocols. They are sorted, and neither overlap nor touch.
	Numbered [len(Protocols)][]PortRange
	Named    []NamedPort
}

// PortRange includes both ends.
type PortRange struct{ First, Last uint16 }

// NamedPort is a port whose number depends on the pod that serves it.
type NamedPort struct {
	Protocol uint8
	name     string
}

// compilePorts returns nil for a rule without ports, which allows all traffic.
func compilePorts(ports []networkingv1.NetworkPolicyPort) *PortSet {
	if len(ports) == 0 {
		return nil
	}
	s := &PortSet{}
	for _, p := range ports {
		protocol := protocolNumber(ptr.Deref(p.Protocol, corev1.ProtocolTCP))
		numbered := &s.Numbered[slices.Index(Protocols[:], protocol)]
		switch {
		case p.Port == nil:
			*numbered = append(*numbered, PortRange{0, math.MaxUint16})
		case p.Port.Type == intstr.String:
			s.Named = append(s.Named, NamedPort{protocol, p.Port.StrVal})
		default:
			*numbered = append(*numbered, PortRange{uint16(p.Port.IntVal), uint16(ptr.Deref(p.EndPort, p.Port.IntVal))})
		}
	}
	for i, all := range s.Numbered {
		s.Numbered[i] = mergePorts(all)
	}
	return s
}

// mergePorts returns the union. It sorts its argument.
func mergePorts(all []PortRange) (out []PortRange) {
	slices.SortFunc(all, func(a, b PortRange) int { return cmp.Compare(a.First, b.First) })
	for _, r := range all {
		last := len(out) - 1
		if last < 0 || int(out[last].Last)+1 < int(r.First) {
			out = append(out, r)
		} else {
			out[last].Last = max(out[last].Last, r.Last)
		}
	}
	return out
}

func protocolNumber(p corev1.Protocol) uint8 {
	switch p {
	case corev1.ProtocolUDP:
		return protocolUDP
	case corev1.ProtocolSCTP:
		return protocolSCTP
	}
	return protocolTCP
}

// matches reports whether the set includes a port of the server. A nil set includes every port.
func (s *PortSet) matches(protocol uint8, number uint16, server *Endpoint) bool {
	if s == nil {
		return true
	}
	if p := slices.Index(Protocols[:], protocol); p >= 0 {
		all := s.Numbered[p]
		i, _ := slices.BinarySearchFunc(all, number, func(r PortRange, n uint16) int { return cmp.Compare(r.Last, n) })
		if i < len(all) && all[i].First <= number {
			return true
		}
	}
	return slices.ContainsFunc(s.Named, func(p NamedPort) bool {
		return p.Protocol == protocol && slices.Contains(p.Numbers(server), number)
	})
}

// Numbers resolves the name for a pod. Two containers of a pod may use one name.
func (p NamedPort) Numbers(server *Endpoint) (numbers []uint16) {
	if server == nil || server.Pod == nil {
		return nil
	}
	for _, have := range server.Pod.Ports {
		if have.Name == p.name && protocolNumber(have.Protocol) == p.Protocol {
			numbers = append(numbers, have.Number)
		}
	}
	return numbers
}
