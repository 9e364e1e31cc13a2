package httpproxy

import (
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
)

// armAlarms makes each Service of a namespace report its next surge.
func (s *activities) armAlarms(namespace string) {
	for name, a := range s.byService.all() {
		if name.Namespace == namespace {
			s.armAlarm(name, a)
		}
	}
}

func (s *activities) armAlarm(service types.NamespacedName, a *activity) {
	notice := appsleep.WakeRequest{Namespace: service.Namespace, Service: service.Name, Surge: true}
	a.alarm.Arm(&a.open, a.waiting.Load(), func() { s.config.Wake(notice) })
}
