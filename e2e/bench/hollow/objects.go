package hollow

import (
	"fmt"
	"net/http"
	"net/netip"
	"time"

	"github.com/holt-project/holt/e2e/bench/peers/work"
)

const (
	nodesPath  = "/api/v1/nodes"
	podsPath   = "/api/v1/pods"
	slicesPath = "/apis/discovery.k8s.io/v1/endpointslices"
	leasesPath = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
)

// Name is that of the i-th node.
func Name(i int) string { return fmt.Sprintf("hollow-%05d", i) }

const nodeText = `{"apiVersion":"v1","kind":"Node","metadata":{"name":"%[1]s","labels":{"kubernetes.io/hostname":"%[1]s",` +
	`"kubernetes.io/os":"linux","topology.kubernetes.io/zone":"zone-%[2]d"}},` +
	`"status":{"capacity":{"cpu":"32","memory":"256Gi","pods":"110"},"allocatable":{"cpu":"32","memory":"256Gi","pods":"110"},` +
	`"conditions":[{"type":"Ready","status":"True","reason":"KubeletReady","lastHeartbeatTime":"%[3]s","lastTransitionTime":"%[3]s"}]}}`

func register(i int) work.Request {
	now := time.Now().UTC().Format(time.RFC3339)
	return work.Request{Method: http.MethodPost, Path: nodesPath, Type: work.JSON, Body: fmt.Appendf(nil, nodeText, Name(i), i%zones, now)}
}

const leaseText = `{"apiVersion":"coordination.k8s.io/v1","kind":"Lease","metadata":{"name":"%[1]s"},` +
	`"spec":{"holderIdentity":"%[1]s","leaseDurationSeconds":40,"renewTime":"%[2]s"}}`

// renewTime returns the time for a Lease that is renewed again after renewal. A Lease lasts for two usual renewals from that time,
// so a rare renewal names one in the future.
func renewTime(renewal time.Duration) string {
	return time.Now().Add(max(0, renewal-Renewal)).UTC().Format("2006-01-02T15:04:05.000000Z07:00")
}

func begin(i int, renewal time.Duration) work.Request {
	return work.Request{Method: http.MethodPost, Path: leasesPath, Type: work.JSON, Body: fmt.Appendf(nil, leaseText, Name(i), renewTime(renewal))}
}

func renew(i int, renewal time.Duration) work.Request {
	return work.Request{Method: http.MethodPatch, Path: leasesPath + "/" + Name(i), Type: work.MergePatch,
		Body: fmt.Appendf(nil, `{"spec":{"renewTime":"%s"}}`, renewTime(renewal))}
}

// runningText is a pod's status as a kubelet writes it, without the containers.
const runningText = `{"status":{"phase":"Running","startTime":"%[1]s","podIP":"%[2]s","podIPs":[{"ip":"%[2]s"}],"conditions":[` +
	`{"type":"PodScheduled","status":"True","lastTransitionTime":"%[1]s"},{"type":"Initialized","status":"True","lastTransitionTime":"%[1]s"},` +
	`{"type":"ContainersReady","status":"True","lastTransitionTime":"%[1]s"},{"type":"Ready","status":"True","lastTransitionTime":"%[1]s"}]}}`

func (p pod) run() work.Request {
	address := netip.AddrFrom4([4]byte{10, 128 | byte(p.number>>16), byte(p.number >> 8), byte(p.number)})
	now := time.Now().UTC().Format(time.RFC3339)
	return work.Request{Method: http.MethodPatch, Path: p.path() + "/status", Type: work.MergePatch, Body: fmt.Appendf(nil, runningText, now, address)}
}

func (p pod) remove() work.Request {
	return work.Request{Method: http.MethodDelete, Path: p.path(), Query: "gracePeriodSeconds=0"}
}

func (p pod) path() string {
	return "/api/v1/namespaces/" + p.Metadata.Namespace + "/pods/" + p.Metadata.Name
}
