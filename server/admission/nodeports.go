package admission

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/server/kinds"
)

func lacksPort(spec *corev1.ServiceSpec) bool {
	if kinds.HealthChecked(spec) && spec.HealthCheckNodePort == 0 {
		return true
	}
	unassigned := func(p corev1.ServicePort) bool { return p.NodePort == 0 }
	return kinds.AllocatesNodePorts(spec) && slices.ContainsFunc(spec.Ports, unassigned)
}

// nodePorts reserves the requested node ports, and then chooses the missing ones. After an error, what it has reserved stays
// in t until the attempt is settled.
func (t *allocation) nodePorts(spec *corev1.ServiceSpec, r PortRange) (err error) {
	if spec.Type != corev1.ServiceTypeNodePort && spec.Type != corev1.ServiceTypeLoadBalancer {
		return nil
	}
	path := field.NewPath("spec")
	used := map[int32]bool{}
	byPort := map[int32]int32{} // a port gets the same node port for all protocols
	for i, p := range spec.Ports {
		if p.NodePort == 0 {
			continue
		}
		if err := t.requestedPort(p.NodePort, r, used, path.Child("ports").Index(i).Child("nodePort")); err != nil {
			return err
		}
		byPort[p.Port] = p.NodePort
	}

	port := spec.HealthCheckNodePort
	at := path.Child("healthCheckNodePort")
	switch {
	case !kinds.HealthChecked(spec):
	case port == 0:
		spec.HealthCheckNodePort, err = t.anyPort(r, used)
	case used[port]:
		err = field.Invalid(at, port, portAllocated)
	default:
		err = t.requestedPort(port, r, used, at)
	}
	if err != nil || !kinds.AllocatesNodePorts(spec) {
		return err
	}

	for i := range spec.Ports {
		p := &spec.Ports[i]
		if byPort[p.Port] == 0 {
			byPort[p.Port], err = t.anyPort(r, used)
			if err != nil {
				return err
			}
		}
		if p.NodePort == 0 {
			p.NodePort = byPort[p.Port]
		}
	}
	return nil
}

const portAllocated = "provided port is already allocated"

func (t *allocation) requestedPort(port int32, r PortRange, used map[int32]bool, path *field.Path) error {
	switch value := strconv.Itoa(int(port)); {
	case t.own[value]:
	case !r.contains(port):
		return field.Invalid(path, port, fmt.Sprintf("provided port is not in the valid range. The range of valid ports is %d-%d", r.First, r.Last))
	case !t.take(value):
		return field.Invalid(path, port, portAllocated)
	}
	used[port] = true
	return nil
}

func (t *allocation) anyPort(r PortRange, used map[int32]bool) (port int32, err error) {
	tryTake := func(i uint64) bool {
		port = r.First + int32(i)
		return !used[port] && t.take(strconv.Itoa(int(port)))
	}
	if b := r.bands(); !b.scanDynamic(tryTake) && !b.scanStatic(tryTake) {
		return 0, errors.New("failed to allocate a nodePort: range is full; delete a NodePort or LoadBalancer Service")
	}
	used[port] = true
	return port, nil
}
