package cli

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// rbacDenial matches the wording that Kubernetes gives to a missing permission. A quota or an admission policy also answers
// with Forbidden, and only the message is different.
var rbacDenial = regexp.MustCompile(`cannot \w+ resource "`)

// explainForbidden adds the rights that a command needs, and how to get them, to an error that means that the user lacks
// them. It returns other errors unchanged.
func explainForbidden(cmd *cobra.Command, err error) error {
	cluster := clusterOf(cmd)
	if !apierrors.IsForbidden(err) || cluster.kubeconfig == "" {
		return err
	}
	const serverFile = "a server's admin.kubeconfig"
	var needs string
	switch {
	case isOneOf(cmd, "snapshot", "keys", "volume trash on", "volume trash off"):
		needs = serverFile + "; not even the role cluster-admin is enough"
	case isOneOf(cmd, "volume") && rbacDenial.MatchString(err.Error()):
		needs = "the role cluster-admin or " + serverFile + "; a role in a namespace is not enough"
	default:
		return err
	}
	return fmt.Errorf("%w\n%s needs %s.\nYour credentials come from %s (%s).\n"+
		"Ask a cluster administrator to run the command, or run it on a server with: --kubeconfig /var/lib/holt/server/admin.kubeconfig",
		err, cmd.CommandPath(), needs, cluster.kubeconfig, kubeconfigOrigin(cmd))
}

// isOneOf reports whether cmd is one of the commands, such as "volume trash", or is below one of them.
func isOneOf(cmd *cobra.Command, commands ...string) bool {
	for _, command := range commands {
		if strings.HasPrefix(cmd.CommandPath()+" ", "holt "+command+" ") {
			return true
		}
	}
	return false
}
