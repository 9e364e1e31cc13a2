package cli

import (
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/cli/kubectl"
)

// kubectlVerbs are the commands of kubectl that are also commands of holt.
const kubectlVerbs = "annotate apply cordon cp create delete describe diff drain edit events exec explain get label logs " +
	"patch port-forward rollout run scale top uncordon wait"

// kubectlExamples has the arguments of the example in each help page.
var kubectlExamples = map[string]string{
	"annotate":     "deployment/web owner=ann",
	"apply":        "-f web.yaml",
	"cordon":       "agent-1",
	"cp":           "web-0:/etc/hosts hosts",
	"create":       "namespace shop",
	"delete":       "deployment/web",
	"describe":     "pod/web-0",
	"diff":         "-f web.yaml",
	"drain":        "agent-1 --ignore-daemonsets",
	"edit":         "deployment/web",
	"events":       "-n shop",
	"exec":         "-it web-0 -- sh",
	"explain":      "deployment.spec",
	"get":          "pods -A",
	"kubectl":      "config get-contexts",
	"label":        "node/agent-1 disk=ssd",
	"logs":         "web-0 -f",
	"patch":        "deployment/web --patch-file patch.yaml",
	"port-forward": "service/web 8080:80",
	"rollout":      "restart deployment/web",
	"run":          "web --image nginx",
	"scale":        "deployment/web --replicas 3",
	"top":          "nodes",
	"uncordon":     "agent-1",
	"wait":         "deployment/web --for condition=Available",
}

func newKubectlCommands() []*cobra.Command {
	commands := []*cobra.Command{newKubectl("kubectl", "Run kubectl or its plugins; on a server, it uses admin.kubeconfig by default")}
	for verb := range strings.FieldsSeq(kubectlVerbs) {
		commands = append(commands, newKubectl(verb, "Run kubectl "+verb, verb))
	}
	return commands
}

func newKubectl(name, short string, prefix ...string) *cobra.Command {
	return &cobra.Command{
		Use:                name,
		Short:              short,
		Long:               short + ".\n\nTo see kubectl's own help, run holt " + name + " --help.",
		Example:            "  holt " + name + " " + kubectlExamples[name],
		DisableFlagParsing: true,
		RunE: func(_ *cobra.Command, args []string) error {
			return kubectl.Exec(slices.Concat(prefix, args), adminKubeconfig)
		},
		// kubectl answers the shell itself, so Exec only returns if it fails. os.Args[1] is cobra's hidden completion
		// command, which says whether the shell wants descriptions.
		ValidArgsFunction: func(_ *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
			request := slices.Concat(os.Args[1:2], prefix, args, []string{word})
			err := kubectl.Exec(request, adminKubeconfig)
			cobra.CompErrorln(err.Error())
			return nil, cobra.ShellCompDirectiveError
		},
	}
}

// runAsKubectl runs kubectl when holt was started through a link with that name. The user's own kubeconfig then takes
// precedence, as it does with any kubectl.
func runAsKubectl(args []string) error {
	return kubectl.Exec(args, ownKubeconfig(), adminKubeconfig)
}
