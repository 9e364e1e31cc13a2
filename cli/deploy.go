package cli

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/cli/deploy"
	"github.com/holt-project/holt/internal/terminal"
)

type deployOptions struct {
	deploy.Options
	source     deploy.Source
	kubeconfig string
	yes, print bool
}

func newDeploy() *cobra.Command {
	var o deployOptions
	cmd := &cobra.Command{
		Use:   "deploy [PATH]",
		Short: "Build, push and run a compose.yaml or a folder of manifests",
		Long: `Build, push and run a compose.yaml or a folder of manifests.

PATH is a folder or a file; the default is the current folder. The command builds with your Docker, Podman or Buildah,
shows the plan, and asks. Then it pushes, applies, waits, and prints the URLs. After a failure it prints the reason and the logs.
It prunes the objects that have left the files, but never a claim, a volume, a Namespace or a CustomResourceDefinition.`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			o.source.Path = strings.Join(args, "")
			return o.run(cmd)
		},
	}
	kubeconfigFlag(cmd, &o.kubeconfig)
	f := cmd.Flags()
	f.StringVar(&o.source.Name, "name", "", "name of the project (default: that of the Compose file, or of the folder)")
	f.StringVarP(&o.source.Namespace, "namespace", "n", "", "namespace of the objects (default: the project's name for Compose, else that of the context)")
	f.StringArrayVarP(&o.source.Files, "file", "f", nil, "Compose file, instead of PATH; further files override it")
	f.StringArrayVar(&o.source.EnvFiles, "env-file", nil, "file with the variables of a Compose file (default: .env)")
	f.StringSliceVar(&o.source.Profiles, "profile", nil, "Compose profiles to turn on")
	f.StringVar(&o.Engine, "engine", "", "docker, podman or buildah (default: the first that works)")
	f.BoolVarP(&o.yes, "yes", "y", false, "do not ask")
	f.BoolVar(&o.print, "print", false, "only print the objects, with the values of Secrets; needs no cluster")
	f.BoolVar(&o.DryRun, "dry-run", false, "build nothing, and stop after the plan")
	f.DurationVar(&o.Timeout, "timeout", 10*time.Minute, "longest wait for one stage")
	f.DurationVar(&o.Patience, "patience", 30*time.Second, "how long a fault, such as a crashing container, may last before the deploy fails")
	return cmd
}

func (o deployOptions) check() error {
	switch {
	case o.print && o.DryRun:
		return errors.New("--print and --dry-run exclude each other")
	case o.Timeout <= 0 || o.Patience <= 0:
		return errors.New("--timeout and --patience must be positive, such as 5m")
	case !o.yes && !o.print && !o.DryRun && !terminal.Interactive():
		return errors.New("there is no terminal to ask at: say --yes to deploy, or --dry-run to see the plan")
	}
	return nil
}

func (o deployOptions) run(cmd *cobra.Command) error {
	if err := o.check(); err != nil {
		return err
	}
	project, err := deploy.Load(cmd.Context(), o.source)
	if err != nil {
		return err
	}
	o.Out, o.Progress = cmd.OutOrStdout(), cmd.ErrOrStderr()
	for _, note := range project.Notes {
		fmt.Fprintln(o.Progress, "Note:", note)
	}
	if o.print {
		return project.Print(o.Out)
	}
	if o.API, o.Namespace, err = connectAll(cmd.Context(), o.kubeconfig); err != nil {
		return err
	}
	defer o.API.Close()
	if err := o.API.RequireLeader(cmd.Context()); err != nil {
		return err
	}
	o.Namespace = cmp.Or(o.Namespace, "default")
	o.Diagnose = fetchDiagnosis
	if cmd.Flags().Changed("kubeconfig") {
		o.Kubeconfig = o.kubeconfig
	}
	if !o.yes {
		o.Confirm = func() error { return askYes(cmd, "Type yes to deploy: ") }
	}
	return deploy.Run(cmd.Context(), project, o.Options)
}
