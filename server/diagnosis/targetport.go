package diagnosis

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/podutil"
)

// listening connects to a pod's target port. Without a symptom, a survey connects only to a port that the pod does not
// declare, and only if a site uses it or the pod declares other ports.
func (v visit) listening(s *corev1.Service, pod *corev1.Pod, port *corev1.ServicePort, target uint16, forSite bool) {
	var declared []string
	var otherProtocol corev1.Protocol
	for c := range podrules.ContainersAndSidecars(&pod.Spec) {
		for _, p := range c.Ports {
			if p.Protocol == port.Protocol {
				declared = append(declared, strconv.Itoa(int(p.ContainerPort)))
			} else if p.ContainerPort == int32(target) {
				otherProtocol = p.Protocol
			}
		}
	}
	known := slices.Contains(declared, strconv.Itoa(int(target)))
	suspect := !known && (forSite || len(declared) > 0 || otherProtocol != "")
	if v.Survey && !v.closely && !suspect {
		return
	}
	next := "set targetPort to the port that the program listens on, check the protocol, and make sure that it listens on all addresses, not just 127.0.0.1"
	if !known && len(declared) > 0 {
		next = "set targetPort to a port that the pod declares: " + strings.Join(declared, ", ")
	}
	if !known && otherProtocol != "" {
		next = fmt.Sprintf("set the protocol of the Service's port to %s, which the pod declares for it", otherProtocol)
	}
	if port.Protocol == corev1.ProtocolTCP && v.Listens != nil && v.probes < maxProbes {
		v.probes++
		// An error means that the answer is unknown, so the port is reported as unchecked below.
		if listens, err := v.Listens(v.ctx, pod, target); err == nil {
			v.checked("a connection to the targetPort")
			switch {
			case listens:
			case v.otherAppListens(s, pod, port, target):
				v.warn(fmt.Sprintf("its selector %s also matches the pods of %s, which refuse connections on port %d",
					labels.Set(s.Spec.Selector), Label(v.appOf(pod)), target), nextNarrowSelector, v.kubectl("describe"))
			default:
				v.refusedPort(pod, target, next)
			}
			return
		}
	}
	v.unchecked("whether the pods listen on %s port %d", port.Protocol, target)
	if !known && len(declared) > 0 && !v.Survey {
		v.warn(fmt.Sprintf("its targetPort is %d, which pod %s does not declare", target, pod.Name), next, "")
	}
}

// otherAppListens reports whether a pod of another app behind the same Service takes the connections that stray refuses. The
// proxy then tries that one, so the Service still works, and its targetPort is right.
func (v visit) otherAppListens(s *corev1.Service, stray *corev1.Pod, port *corev1.ServicePort, target uint16) bool {
	others := slices.DeleteFunc(v.podsBehind(s), func(p *corev1.Pod) bool { return !podutil.Ready(p) || v.appOf(p) == v.appOf(stray) })
	if len(others) == 0 || port.TargetPort.Type == intstr.String {
		return false
	}
	v.probes++
	listens, err := v.Listens(v.ctx, others[0], target)
	return err == nil && listens
}

// refusedPort reports a target port that nothing listens on. A pod without a readiness probe is ready before it listens.
func (v visit) refusedPort(pod *corev1.Pod, target uint16, next string) {
	f := holtapi.Finding{Severity: holtapi.SeverityError, Next: next,
		Cause: fmt.Sprintf("its targetPort is %d, but pod %s refuses connections on that port", target, pod.Name)}
	if v.Survey && !podutil.Available(pod, int32(settling.Seconds()), v.Now) {
		f.Severity = holtapi.SeverityWarning
		f.ResolvesItself = true
		f.Next = "wait for the program to start; if this persists, " + next
	}
	v.addFinding(f)
}

// headlessPorts points out a port that a headless Service cannot translate, because its clients connect to the pods directly.
func (v visit) headlessPorts(s *corev1.Service) {
	if s.Spec.ClusterIP != corev1.ClusterIPNone || len(s.Spec.Selector) == 0 {
		return
	}
	for _, port := range s.Spec.Ports {
		target := port.TargetPort.IntVal // zero for a name
		if target != 0 && target != port.Port {
			v.advise(fmt.Sprintf("is headless, so its port %d is not translated to the targetPort %d", port.Port, target),
				fmt.Sprintf("make its clients connect to port %d, or give them a Service with a cluster IP", target), v.kubectl("describe"))
			return
		}
	}
}
