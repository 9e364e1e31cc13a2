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

const defaultDeployTimeout = 10 * time.Minute

type deployOptions struct {
	deploy.Options
	source                        deploy.Source
	cluster                       clusterFlags
	yes, print, discard, noBackup bool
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

A Compose project remembers its -f, --env-file, --profile and --host-path, so later commands do not need them.

Objects that you have removed from the files are deleted from the cluster, except for PersistentVolumeClaims,
volumes, Namespaces and CustomResourceDefinitions.

If the cluster has a backup location, the command takes a recovery point before a migration, or before a new image
opens a volume. It does not start a service on an empty volume while the data of a deleted one is in the trash.

To look after the project afterwards, use holt project.`,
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
	o.addFlags(cmd)
	cmd.Flags().BoolVar(&o.print, "print", false,
		"print the objects, including the values of Secrets, instead of deploying them; needs no cluster")
	return cmd
}

func (o *deployOptions) addFlags(cmd *cobra.Command) {
	o.addProjectFlags(cmd)
	f := cmd.Flags()
	f.StringSliceVar(&o.source.Profiles, "profile", nil, "Compose profiles to enable")
	f.StringArrayVar(&o.source.HostPaths, "host-path", nil,
		"directory of a node that a Compose service may mount, as NODE:PATH, or as PATH if the file names the node; can be repeated")
	f.StringVar(&o.Engine, "engine", "",
		"container engine to build with: docker, podman or buildah (default: the first that works)")
	completeFlag(cmd, "engine", engineNames)
	yesFlag(cmd, &o.yes, "deploy without asking for confirmation, and allow the project to reach outside its directory")
	o.addDiscardFlag(cmd)
	f.BoolVar(&o.DryRun, "dry-run", false, "show the plan without building or changing anything")
	f.BoolVar(&o.NoGuard, "no-guard", false, "accept the release without a trial, even if it makes the project's sites worse")
	noBackupFlag(cmd, &o.noBackup, "do not take a recovery point before a migration, or before a new image opens a volume")
	f.BoolVar(&o.EmptyVolumes, "empty-volumes", false, "start on empty volumes, even if the data of deleted PVCs with the same names is in the trash")
	f.BoolVar(&o.source.Switch, "switch-files", false,
		"forget the Compose files, env files, profiles and host paths that the project remembers, and use only those given now")
	o.addDetailsFlag(cmd)
	o.addWaitFlags(cmd)
}

func (o *deployOptions) addDetailsFlag(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&o.Details, "details", false, "show every object, field and pod in the plan")
}

// addProjectFlags adds the flags that select a project in a cluster.
func (o *deployOptions) addProjectFlags(cmd *cobra.Command) {
	o.cluster.add(cmd)
	f := cmd.Flags()
	f.StringVar(&o.source.Name, "name", "", "project name (default: the name in the Compose file, or the directory's name)")
	namespaceFlag(cmd, &o.source.Namespace,
		"the project's namespace (default: the project name for Compose, otherwise the context's namespace)")
	shorthand := "f"
	if f.ShorthandLookup(shorthand) != nil { // --follow
		shorthand = ""
	}
	f.StringArrayVarP(&o.source.Files, "file", shorthand, nil,
		"Compose file to use instead of the directory's; if repeated, later files override earlier ones")
	f.StringArrayVar(&o.source.EnvFiles, "env-file", nil, "file with variables for the Compose file (default: .env)")
}

func (o *deployOptions) addDiscardFlag(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&o.discard, "discard-image-volumes", false, "delete a container even if it has data in a VOLUME of its image that has no PVC")
}

func (o *deployOptions) addWaitFlags(cmd *cobra.Command) {
	durationFlag(cmd.Flags(), &o.Timeout, "timeout", defaultDeployTimeout, "how long to wait for each stage")
	durationFlag(cmd.Flags(), &o.Patience, "patience", 30*time.Second,
		"how long a problem, such as a crashing container, may last before the command fails")
}

func (o *deployOptions) check() error {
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
func (o *deployOptions) allow(cmd *cobra.Command, requests []string) error {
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

// askIsData asks whether a mounted directory holds data, until it gets one of the two answers.
func askIsData(cmd *cobra.Command, question string) (bool, error) {
	fmt.Fprintln(cmd.ErrOrStderr(), question)
	for {
		fmt.Fprint(cmd.ErrOrStderr(), "Is it configuration (a read-only copy, whose edits are deployed) or data (a volume, filled once)? ")
		answer, err := readLine(cmd.Context(), cmd.InOrStdin())
		if err != nil {
			return false, errors.Join(errors.New("nothing was changed"), err)
		}
		switch strings.TrimSpace(answer) {
		case "data", "d":
			return true, nil
		case "configuration", "config", "c":
			return false, nil
		}
		fmt.Fprintln(cmd.ErrOrStderr(), "Type configuration or data.")
	}
}

// connect connects to the cluster, and fills in the options that depend on it. Call disconnect afterwards.
func (o *deployOptions) connect(cmd *cobra.Command) (err error) {
	if o.API, o.Namespace, err = o.cluster.connectAll(cmd.Context()); err != nil {
		return err
	}
	o.Out = cmd.OutOrStdout()
	o.Progress = cmd.ErrOrStderr()
	o.Namespace = cmp.Or(o.Namespace, "default")
	o.Diagnose = fetchDiagnosis
	if cmd.Flags().Changed("kubeconfig") {
		o.Kubeconfig = o.cluster.kubeconfig
	}
	o.Context = o.cluster.context
	if o.discard {
		o.ConfirmDiscard = func() error { return nil }
	} else if !o.yes && terminal.Interactive() {
		o.ConfirmDiscard = func() error { return askYes(cmd, "Type yes if you have saved that data, or do not need it: ") }
	}
	return o.API.RequireLeader(cmd.Context())
}

func (o *deployOptions) disconnect() {
	if o.API != nil {
		o.API.Close()
	}
}

func (o *deployOptions) run(cmd *cobra.Command) error {
	if err := o.check(); err != nil {
		return err
	}
	defer o.disconnect()
	o.source.Preview = o.print || o.DryRun
	o.source.Allow = func(requests []string) error { return o.allow(cmd, requests) }
	if !o.yes && terminal.Interactive() {
		o.source.IsData = func(question string) (bool, error) { return askIsData(cmd, question) }
		o.source.Confirm = func(question string) error {
			fmt.Fprint(cmd.ErrOrStderr(), strings.ToUpper(question[:1]), question[1:])
			return askYes(cmd, "")
		}
	}
	cannotConfirm := !o.yes && !o.source.Preview && !terminal.Interactive()
	// The project is loaded even without a cluster or a terminal, so that the user first sees the errors in the files, and what
	// --yes would allow.
	var connectErr error
	if !o.print && !cannotConfirm {
		connectErr = o.connect(cmd)
	}
	if o.API != nil && connectErr == nil {
		o.source.API = o.API
	}
	project, err := deploy.Load(cmd.Context(), o.source)
	if cannotConfirm && !errors.Is(err, errCannotAllow) {
		return errors.Join(err, errors.New("there is no terminal to ask for confirmation; pass --yes to deploy, or --dry-run to see the plan"))
	}
	if err := errors.Join(err, connectErr); err != nil {
		return err
	}
	if o.print {
		if err := protectOutput(cmd); err != nil {
			return err
		}
		for _, note := range project.Notes {
			fmt.Fprintln(cmd.ErrOrStderr(), "Note:", note)
		}
		return project.Print(rawOutput(cmd))
	}

	if !o.yes {
		o.Confirm = func() error { return askYes(cmd, "Type yes to deploy: ") }
	}
	o.Safeguard = safeguard(cmd, o.noBackup)
	return deploy.Run(cmd.Context(), project, o.Options)
}
