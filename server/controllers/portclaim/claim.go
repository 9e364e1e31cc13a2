package portclaim

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/contract/network/loadbalancer"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/protected"
)

// Claim is an object that wants a port.
type Claim struct {
	Kind, Namespace, Name string
	Since                 time.Time
}

func (c Claim) String() string {
	return problem.Rival{Kind: c.Kind, Namespace: c.Namespace, Name: c.Name}.String()
}

// Holder returns the Service that holds the port.
func Holder(v fsm.View, p loadbalancer.Port) (Claim, bool) {
	for o := range v.ByIndex("services", kinds.ByHeldPort, p.String()) {
		return Claim{"Service", o.Namespace, o.Name, o.Value.GetCreationTimestamp().Time}, true
	}
	return Claim{}, false
}

// Reserved lists the ports on which servers and agents listen.
type Reserved []int32

// Has reports whether the port is in the list or in the range of node ports.
func (r Reserved) Has(port int32) bool {
	isNodePort := admission.DefaultNodePorts.First <= port && port <= admission.DefaultNodePorts.Last
	return isNodePort || slices.Contains(r, port)
}

// ConsoleKey is the key of the ConfigMap that WithConsole reads.
var ConsoleKey = protected.ConsoleOpen

// WithConsole adds the console's port, but only while the console is open. That way, an upgrade never takes the port away
// from a Service or a Gateway.
func (r Reserved) WithConsole(v fsm.View, port uint16) Reserved {
	if _, open := v.Get(ConsoleKey); open {
		return append(slices.Clip(r), int32(port))
	}
	return r
}

// Sites finds the claims of one kind of site.
type Sites struct {
	// Resources are the resources that Oldest reads.
	Resources []string
	// Oldest returns the oldest site that wants the port on the nodes' addresses.
	Oldest func(v fsm.View, tcpPort int32) (Claim, bool)
}

// RangesKey is the key of the ConfigMap with the ranges of load balancers.
var RangesKey = fsm.Key{Resource: "configmaps", Namespace: metav1.NamespaceSystem, Name: loadbalancer.RangesConfigMap}

// Ranges returns the ranges of the flags, and then those of the ConfigMap.
func Ranges(v fsm.View, flags []loadbalancer.Range) []loadbalancer.Range {
	o, ok := v.Get(RangesKey)
	if !ok {
		return flags
	}
	stored, _ := loadbalancer.ParseRanges(o.Value.(*corev1.ConfigMap).Data) // admission reports the errors
	return slices.Concat(flags, stored)
}

// HasRanges reports whether Services can get addresses of their own.
func HasRanges(v fsm.View, flags []loadbalancer.Range) bool { return len(Ranges(v, flags)) > 0 }
