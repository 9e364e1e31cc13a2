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
	return kinds.HealthChecked(spec) && spec.HealthCheckNodePort == 0 ||
		kinds.AllocatesNodePorts(spec) && slices.ContainsFunc(spec.Ports, func(p corev1.ServicePort) bool { return p.NodePort == 0 })
}

// nodePorts reserves the requested node ports, and then chooses the missing ones.
func (t *allocation) nodePorts(spec *corev1.ServiceSpec, r PortRange) (err error) {
	if spec.Type != corev1.ServiceTypeNodePort && spec.Type != corev1.ServiceTypeLoadBalancer {
		return nil
	}
	path := field.NewPath("spec")
	// one port has the same node port in all protocols
	used := map[int32]bool{}
	byPort := map[int32]int32{}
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
	for i := 0; i < len(spec.Ports) && err == nil && kinds.AllocatesNodePorts(spec); i++ {
		p := &spec.Ports[i]
		if byPort[p.Port] == 0 {
			byPort[p.Port], err = t.anyPort(r, used)
		}
		if p.NodePort == 0 {
			p.NodePort = byPort[p.Port]
		}
	}
	return err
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
	free := func(i uint64) bool {
		port = r.First + int32(i)
		return !used[port] && t.take(strconv.Itoa(int(port)))
	}
	if b := r.bands(); !b.scanDynamic(free) && !b.scanStatic(free) {
		return 0, errors.New("failed to allocate a nodePort: range is full")
	}
	used[port] = true
	return port, nil
}
