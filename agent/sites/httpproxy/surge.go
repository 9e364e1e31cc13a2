package httpproxy

import "github.com/holt-project/holt/internal/contract/workloads/appsleep"

// armAlarms makes each Service of a namespace report its next surge.
func (s *endpoints) armAlarms(namespace string) {
	for name, a := range s.activities.byService.all() {
		if name.Namespace == namespace {
			notice := appsleep.WakeRequest{Namespace: namespace, Service: name.Name, Surge: true}
			a.alarm.Arm(&a.open, a.waiting.Load(), func() { s.config.Wake(notice) })
		}
	}
}
