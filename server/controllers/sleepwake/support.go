package sleepwake

import (
	"errors"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/appsleep"
	"github.com/holt-project/holt/internal/contract/nodesupport"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/controllers"
)

// upgradeGrace is how long a node may look like an older release before sleeping apps are woken. An agent looks like one for a
// moment in every upgrade, which must not wake all apps at once.
const upgradeGrace = 3 * time.Second

var (
	errOlderServer  = errors.New("a server runs a release that cannot wake it; finish the upgrade")
	errSilentServer = errors.New("a server does not answer, and may run a release that cannot wake it; start that server, or remove it")
)

// support knows whether all machines can wake an app.
type support struct {
	servers *controllers.Agreement

	// olderNode is a ready node that cannot, as of the stamp. There has been such a node since olderSince.
	stamp      fsm.Stamp
	olderNode  string
	olderSince time.Time
}

func isOlder(n *corev1.Node) bool {
	return podrules.NodeReady(n) && nodesupport.Lacks(n, appsleep.SupportAnnotation)
}

// check fails if some machine could not wake an app. It may schedule another plan.
func (s *support) check(p *controllers.Plan, v fsm.View, phase appsleep.Phase, now time.Time) error {
	if s.servers.Support() == controllers.OlderServer {
		return errOlderServer
	}
	s.readNodes(v, now)
	if s.olderNode == "" {
		return nil
	}
	due := s.olderSince.Add(upgradeGrace)
	if phase != appsleep.CannotSleep && now.Before(due) { // a new leader must not lift its predecessor's verdict for a moment
		p.At(due)
		return nil
	}
	return fmt.Errorf("node %s runs a release that cannot wake it; upgrade that node", s.olderNode)
}

func (s *support) readNodes(v fsm.View, now time.Time) {
	if v.Stamp("nodes") == s.stamp {
		return
	}
	s.stamp = v.Stamp("nodes")
	if s.olderNode == "" {
		s.olderSince = now
	}
	s.olderNode = ""
	for o := range v.List("nodes", "") {
		if isOlder(o.Value.(*corev1.Node)) {
			s.olderNode = o.Name
			return
		}
	}
}
