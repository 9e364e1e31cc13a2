package networkpolicy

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

// protocols are the protocols with ports.
var protocols = [...]uint8{protocolTCP, protocolUDP, protocolSCTP}

// portSet has the ports of a rule.
type portSet struct {
	// numbered has the ranges of each of protocols. They are sorted, and neither overlap nor touch.
	numbered [len(protocols)][]portRange
	named    []namedPort
}

// portRange includes both ends.
type portRange struct{ first, last uint16 }

type namedPort struct {
	protocol uint8
	name     string
}

// compilePorts returns nil for a rule without ports, which allows all traffic.
func compilePorts(ports []networkingv1.NetworkPolicyPort) *portSet {
	if len(ports) == 0 {
		return nil
	}
	s := &portSet{}
	for _, p := range ports {
		protocol := protocolNumber(ptr.Deref(p.Protocol, corev1.ProtocolTCP))
		numbered := &s.numbered[slices.Index(protocols[:], protocol)]
		switch {
		case p.Port == nil:
			*numbered = append(*numbered, portRange{0, math.MaxUint16})
		case p.Port.Type == intstr.String:
			s.named = append(s.named, namedPort{protocol, p.Port.StrVal})
		default:
			*numbered = append(*numbered, portRange{uint16(p.Port.IntVal), uint16(ptr.Deref(p.EndPort, p.Port.IntVal))})
		}
	}
	for i, all := range s.numbered {
		s.numbered[i] = mergePorts(all)
	}
	return s
}

// mergePorts returns the union. It sorts its argument.
func mergePorts(all []portRange) (out []portRange) {
	slices.SortFunc(all, func(a, b portRange) int { return cmp.Compare(a.first, b.first) })
	for _, r := range all {
		if n := len(out) - 1; n < 0 || int(out[n].last)+1 < int(r.first) {
			out = append(out, r)
		} else {
			out[n].last = max(out[n].last, r.last)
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

// matches is true for a nil set.
func (s *portSet) matches(protocol uint8, number uint16, server *endpoint) bool {
	if s == nil {
		return true
	}
	if p := slices.Index(protocols[:], protocol); p >= 0 {
		all := s.numbered[p]
		i, _ := slices.BinarySearchFunc(all, number, func(r portRange, n uint16) int { return cmp.Compare(r.last, n) })
		if i < len(all) && all[i].first <= number {
			return true
		}
	}
	return slices.ContainsFunc(s.named, func(p namedPort) bool {
		return p.protocol == protocol && slices.Contains(p.numbers(server), number)
	})
}

// numbers resolves the name. Two containers of a pod may use one name.
func (p namedPort) numbers(server *endpoint) (numbers []uint16) {
	if server == nil || server.pod == nil {
		return nil
	}
	for _, have := range server.pod.Ports {
		if have.Name == p.name && protocolNumber(have.Protocol) == p.protocol {
			numbers = append(numbers, have.Number)
		}
	}
	return numbers
}
