package overview

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/cluster/limits"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/objects/savednamespace"
)

// checkNamespaces warns of unfinished restores, and before a limit starts to reject writes. After an upgrade, a namespace may
// already be over a limit.
func checkNamespaces(r *Result, in Input) {
	for ns := range list[*corev1.Namespace](in.View, "namespaces") {
		if in.Namespace != "" && ns.Name != in.Namespace {
			continue
		}
		if restore := savednamespace.HalfRestored(in.View, ns.Name); restore != nil {
			r.add(holtapi.SeverityWarning, "", "namespace/"+ns.Name, restore.Cause+"; "+restore.Next, restore.Command)
		}
		for _, l := range limits.All {
			used := in.View.Sum(ns.Name, l.Name)
			limit := l.In(ns.Annotations)
			if used > 0 && used >= limit-limit/10 {
				p := r.add(holtapi.SeverityWarning, "", "namespace/"+ns.Name, fmt.Sprintf("is using %d of the %d allowed by its %q limit: %s", used, limit, l.Name, l.Advice),
					fmt.Sprintf("kubectl annotate --overwrite namespace %s %s%s=%d", ns.Name, limits.Prefix, l.Name, 2*max(used, limit)))
				p.ID = topicID("", p.Object, l.Name) // the command changes with the usage
			}
		}
	}
}
