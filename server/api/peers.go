package api

import (
	"net/http"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/network/podpeer"
	"github.com/holt-project/holt/internal/contract/nodes/nodepeer"
)

// podPeers shows the pods that have an address of their own. It takes no selector, because a selector would reveal the
// hidden fields.
var podPeers = &view{
	resource: corev1.SchemeGroupVersion.WithResource("pods"),
	of: func(v fsm.Value) (any, bool) {
		p := podpeer.Of(v.(*corev1.Pod))
		return p, len(p.Addrs) > 0
	},
	changed: func(old, now fsm.Value) bool {
		return !podpeer.Of(old.(*corev1.Pod)).Equal(podpeer.Of(now.(*corev1.Pod)))
	},
}

// nodePeers shows what a node needs of the other nodes.
var nodePeers = &view{
	resource: corev1.SchemeGroupVersion.WithResource("nodes"),
	of:       func(v fsm.Value) (any, bool) { return nodepeer.Of(v.(*corev1.Node)), true },
	changed:  func(old, now fsm.Value) bool { return nodepeer.Changed(old.(*corev1.Node), now.(*corev1.Node)) },
}

// slicePeers shows what a node needs of the endpoints.
var slicePeers = &view{
	resource: discoveryv1.SchemeGroupVersion.WithResource("endpointslices"),
	of:       func(v fsm.Value) (any, bool) { return nodepeer.OfSlice(v.(*discoveryv1.EndpointSlice)), true },
	changed:  func(_, _ fsm.Value) bool { return true },
	gzip:     true,
}

// serveAgents serves the requests that only agents make. It reports false for any other request.
func (s *Server) serveAgents(w *responseWriter, r *request) bool {
	wholeCollection := r.http.Method == http.MethodGet && r.info.collectionVerb() && r.info.Name == "" && r.info.Namespace == ""
	wantsView := wholeCollection && r.query.Get(nodepeer.Parameter) == nodepeer.View &&
		!r.query.Has("fieldSelector") && !r.query.Has("labelSelector")
	switch gvr := r.info.gvr(); {
	case gvr == podpeer.Resource && wholeCollection:
		s.serveView(w, r, podPeers)
	case gvr == podpeer.Resource:
		s.out.fail(w, r.http, errMethod(gvr.GroupResource(), r.info.Verb))
	case gvr == nodePeers.resource && wantsView:
		s.serveView(w, r, nodePeers)
	case gvr == slicePeers.resource && wantsView:
		s.serveView(w, r, slicePeers)
	default:
		return false
	}
	return true
}
