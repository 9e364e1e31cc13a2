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

func newKubectlCommands() []*cobra.Command {
	commands := []*cobra.Command{newKubectl("kubectl", "Run kubectl or its plug-ins; on a server, by default with its admin.kubeconfig")}
	for verb := range strings.FieldsSeq(kubectlVerbs) {
		commands = append(commands, newKubectl(verb, "Run kubectl "+verb, verb))
	}
	return commands
}

func newKubectl(name, short string, prefix ...string) *cobra.Command {
	return &cobra.Command{
		Use: name, Short: short, Long: short + ". Its own help is: holt " + name + " --help", DisableFlagParsing: true,
		RunE: func(_ *cobra.Command, args []string) error {
			return kubectl.Exec(slices.Concat(prefix, args), adminKubeconfig)
		},
		// kubectl answers the shell itself. The first argument is cobra's request, with or without descriptions.
		ValidArgsFunction: func(_ *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
			cobra.CompErrorln(kubectl.Exec(slices.Concat(os.Args[1:2], prefix, args, []string{word}), adminKubeconfig).Error())
			return nil, cobra.ShellCompDirectiveError
		},
	}
}

// runAsKubectl serves a link named kubectl. Under that name the user's own kubeconfig comes first, as with any kubectl.
func runAsKubectl(args []string) error {
	return kubectl.Exec(args, ownKubeconfig(), adminKubeconfig)
}
