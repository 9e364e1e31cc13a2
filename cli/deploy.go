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
	cluster    clusterFlags
	yes, print bool
}

func newDeploy() *cobra.Command {
	var o deployOptions
	cmd := &cobra.Command{
		Use:   "deploy [PATH]",
		Short: "Build, push and run a compose.yaml or a directory of manifests",
		Long: `Build, push and run a compose.yaml or a directory of manifests.

PATH is a directory or a file, and defaults to the current directory. The command builds your images with
Docker, Podman or Buildah, shows the plan and asks for confirmation. It then pushes the images, applies the
objects, waits until they are ready and prints their URLs. If something fails, it prints the reason and the
logs.

If a Compose project needs something from outside its directory or Git repository, such as a file, a variable
from your shell or your SSH agent, the command lists it and asks before it reads or builds anything.

Objects that you have removed from the files are deleted from the cluster, except for PersistentVolumeClaims,
volumes, Namespaces and CustomResourceDefinitions.`,
		Example: `  # Deploy the current directory.
  holt deploy

  # See what would change.
  holt deploy ./shop --dry-run

  # Deploy from CI, without a prompt.
  holt deploy ./shop -n staging --yes`,
		Args: arguments("[PATH]"),
		RunE: func(cmd *cobra.Command, args []string) error {
			o.source.Path = strings.Join(args, "")
			return o.run(cmd)
		},
	}
	o.cluster.add(cmd)
	f := cmd.Flags()
	f.StringVar(&o.source.Name, "name", "", "project name (default: the name in the Compose file, or the directory's name)")
	namespaceFlag(cmd, &o.source.Namespace,
		"namespace to deploy to (default: the project name for Compose, otherwise the context's namespace)")
	f.StringArrayVarP(&o.source.Files, "file", "f", nil,
		"Compose file to use instead of PATH; if repeated, later files override earlier ones")
	f.StringArrayVar(&o.source.EnvFiles, "env-file", nil, "file with variables for the Compose file (default: .env)")
	f.StringSliceVar(&o.source.Profiles, "profile", nil, "Compose profiles to enable")
	f.StringVar(&o.Engine, "engine", "",
		"container engine to build with: docker, podman or buildah (default: the first that works)")
	completeFlag(cmd, "engine", engineNames)
	yesFlag(cmd, &o.yes, "deploy without asking for confirmation, and allow the project to reach outside its directory")
	f.BoolVar(&o.print, "print", false,
		"print the objects, including the values of Secrets, instead of deploying them; needs no cluster")
	f.BoolVar(&o.DryRun, "dry-run", false, "show the plan without building or changing anything")
	durationFlag(f, &o.Timeout, "timeout", 10*time.Minute, "how long to wait for each stage")
	durationFlag(f, &o.Patience, "patience", 30*time.Second,
		"how long a problem, such as a crashing container, may last before the deploy fails")
	return cmd
}

func (o deployOptions) check() error {
	switch {
	case o.print && o.DryRun:
		return errors.New("--print and --dry-run cannot be used together")
	case o.Timeout <= 0 || o.Patience <= 0:
		return errors.New("--timeout and --patience must be positive, such as 5m")
	}
	return nil
}

var errCannotAllow = errors.New("there is no terminal to ask for confirmation; if you trust the project, pass --yes to allow this")

// allow lists what a project needs from outside its directory, and asks for consent. It writes to stderr, because stdout may
// be the output of --print.
func (o deployOptions) allow(cmd *cobra.Command, requests []string) error {
	list := "  " + strings.Join(requests, "\n  ")
	if !o.yes && !terminal.Interactive() {
		return fmt.Errorf("the project reaches outside its directory:\n%s\n%w", list, errCannotAllow)
	}
	if _, err := fmt.Fprintf(cmd.ErrOrStderr(), "The project reaches outside its directory:\n%s\n", list); err != nil {
		return err
	}
	if o.yes {
		return nil
	}
	fmt.Fprint(cmd.ErrOrStderr(), "If you trust the project, type yes to allow this: ")
	return askYes(cmd, "")
}

func (o deployOptions) run(cmd *cobra.Command) error {
	if err := o.check(); err != nil {
		return err
	}
	o.source.Preview = o.print || o.DryRun
	o.source.Allow = func(requests []string) error { return o.allow(cmd, requests) }
	project, err := deploy.Load(cmd.Context(), o.source)
	// The project is loaded first, so that a user who is about to add --yes sees what that would allow.
	cannotConfirm := !o.yes && !o.source.Preview && !terminal.Interactive()
	if cannotConfirm && !errors.Is(err, errCannotAllow) {
		return errors.Join(err, errors.New("there is no terminal to ask for confirmation; pass --yes to deploy, or --dry-run to see the plan"))
	}
	if err != nil {
		return err
	}
	o.Out = cmd.OutOrStdout()
	o.Progress = cmd.ErrOrStderr()
	// The notes are only hints, so a failed write does not stop the deployment.
	for _, note := range project.Notes {
		fmt.Fprintln(o.Progress, "Note:", note)
	}
	if o.print {
		return project.Print(rawOutput(cmd))
	}

	if o.API, o.Namespace, err = o.cluster.connectAll(cmd.Context()); err != nil {
		return err
	}
	defer o.API.Close()
	if err := o.API.RequireLeader(cmd.Context()); err != nil {
		return err
	}

	o.Namespace = cmp.Or(o.Namespace, "default")
	o.Diagnose = fetchDiagnosis
	if cmd.Flags().Changed("kubeconfig") {
		o.Kubeconfig = o.cluster.kubeconfig
	}
	o.Context = o.cluster.context
	if !o.yes {
		o.Confirm = func() error { return askYes(cmd, "Type yes to deploy: ") }
	}
	return deploy.Run(cmd.Context(), project, o.Options)
}
