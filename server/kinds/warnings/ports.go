package warnings

import (
	"net/netip"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

// portIndex holds the ports of a pod's containers that were examined so far.
type portIndex struct {
	numbers map[portNumber][]declaredPort
	names   map[string]*field.Path
}

type portNumber struct {
	port     int32
	protocol corev1.Protocol
}

type declaredPort struct {
	hostIP   string
	hostPort int32
	path     *field.Path
}

func (x portIndex) add(l *List, port corev1.ContainerPort, path *field.Path) {
	if port.HostIP != "" {
		_, err := netip.ParseAddr(port.HostIP)
		if port.HostPort == 0 {
			l.add("%s: hostIP set without hostPort: %+v", path, port)
		} else if err != nil {
			l.add("%s: %q is not an IP address, so the host port stays closed", path.Child("hostIP"), port.HostIP)
		}
	}
	number := portNumber{port.ContainerPort, port.Protocol}
	for _, other := range x.numbers[number] {
		switch same := port.HostPort == other.hostPort; {
		case same && port.HostIP == other.hostIP:
			l.add("%s: duplicate port definition with %s", path, other.path)
		case port.HostPort == 0 || other.hostPort == 0:
			l.add("%s: overlapping port definition with %s", path, other.path)
		case same && (port.HostIP == "" || other.hostIP == ""):
			l.add("%s: dangerously ambiguous port definition with %s", path, other.path)
		}
	}
	if len(x.numbers[number]) < maxCount { // keeps the comparisons linear
		x.numbers[number] = append(x.numbers[number], declaredPort{port.HostIP, port.HostPort, path})
	}
	if first := x.names[port.Name]; first != nil {
		l.add("%s: duplicate port name %q with %s, services and probes that select ports by name will use %[3]s", path, port.Name, first)
	} else if port.Name != "" {
		x.names[port.Name] = path
	}
}
