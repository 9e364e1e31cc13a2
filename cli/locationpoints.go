//go:build linux

package cli

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/holt-project/holt/server/backup/amend/totalloss"
	"github.com/holt-project/holt/server/backup/recovery"
)

// printRecoveredNamespaces says where the objects of each namespace come from. w is a tabwriter, whose Flush reports any error.
func printRecoveredNamespaces(w io.Writer, restored recovery.RestoredLocation) {
	if len(restored.Namespaces) > 0 {
		fmt.Fprintln(w, "\nNAMESPACE\tOBJECTS")
	}
	for _, namespace := range restored.Namespaces {
		fmt.Fprintf(w, "%s\t%s\n", namespace.Name, describeOrigin(namespace))
	}
	for _, namespace := range restored.Namespaces {
		hasRestoredData := slices.ContainsFunc(restored.Claims, func(claim recovery.RestoredClaim) bool {
			return claim.Namespace == namespace.Name && claim.Outcome == totalloss.Restore && claim.Taken.Before(restored.Created)
		})
		if namespace.Origin == totalloss.FromState && hasRestoredData {
			fmt.Fprintf(w, "Warning: the objects of namespace %s are newer than its volumes. If a migration ran in between, run it again.\n", namespace.Name)
		}
		if len(namespace.Undefined) > 0 {
			fmt.Fprintf(w, "Warning: these objects of namespace %s are left out, because the cluster's state has no CRD for them: %s\n",
				namespace.Name, strings.Join(namespace.Undefined, ", "))
		}
	}
	for _, service := range restored.MovedServices {
		fmt.Fprintf(w, "Warning: the Service %s/%s cannot keep %s, which a Service in another namespace has used since.\n",
			service.Namespace, service.Name, strings.Join(service.Lost, " and "))
	}
	for _, conflict := range restored.HostConflicts {
		fmt.Fprintln(w, "Warning: "+describeHostConflict(conflict))
	}
}

func describeHostConflict(c totalloss.HostConflict) string {
	holder := fmt.Sprintf("%s %s/%s", c.Holder.Kind, c.Holder.Namespace, c.Holder.Name)
	blocked := fmt.Sprintf("%s %s/%s", c.Blocked.Kind, c.Blocked.Namespace, c.Blocked.Name)
	if c.Released {
		return fmt.Sprintf("the %s cannot keep the host %s, which the %s has taken over since.", holder, c.Holder.Host, blocked)
	}
	return fmt.Sprintf("the %s keeps the host %s from the %s. If it had given that host up after its backup, remove the host from it again.",
		holder, c.Blocked.Host, blocked)
}

func describeOrigin(namespace recovery.RecoveredNamespace) string {
	point := fmt.Sprintf("recovery point %s, taken at %s", namespace.Point, namespace.Taken.Local().Format(time.RFC3339))
	switch {
	case namespace.Origin == totalloss.FromPoint:
		return "from " + point
	case namespace.Origin == totalloss.Deleted:
		return "none, because it was deleted; holt namespace restore can bring back " + point
	case namespace.Origin == totalloss.LeftOut && namespace.Unreadable != nil:
		return fmt.Sprintf("none, because it is newer than the cluster's state, and its recovery point cannot be used: %v",
			namespace.Unreadable)
	case namespace.Origin == totalloss.LeftOut:
		return fmt.Sprintf("none, because it is newer than the cluster's state, and has no complete recovery point; "+
			"to get what there is, run: holt namespace restore %s --point %s", namespace.Name, namespace.Point)
	case namespace.Unreadable != nil:
		return fmt.Sprintf("from the cluster's state, because its recovery point cannot be used: %v", namespace.Unreadable)
	}
	return "from the cluster's state, because it has no complete recovery point"
}

// stepsForDumps returns lines of advice for the PVCs whose backup is the output of a command.
func stepsForDumps(claims []recovery.RestoredClaim) []string {
	var commands []string
	for _, claim := range claims {
		if claim.Outcome == totalloss.Restore && claim.Dump {
			commands = append(commands, fmt.Sprintf("  holt volume restore %s -n %s --backup %s", claim.Name, claim.Namespace, claim.Backup))
		}
	}
	if len(commands) == 0 {
		return nil
	}
	return append([]string{"Holt cannot load a dump, so the pods of these PVCs wait. Each command prints the steps for loading one yourself:"}, commands...)
}
