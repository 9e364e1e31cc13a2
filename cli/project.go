package cli

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/cli/deploy"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/terminal"
)

func newProject() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "project",
		Short: "Look after a project that holt deploy has deployed",
		Long: `Look after a project that holt deploy has deployed.

These commands find the project from the current directory, as holt deploy does. From anywhere else, pass
--name, and -n if the project's namespace has another name.`,
		Example: `  holt project status
  holt project logs -f
  holt project rollback`,
		SuggestFor: []string{"compose"},
		Args:       arguments(),
		RunE:       showHelp,
	}
	cmd.AddCommand(newProjectStatus(), newProjectLogs(), newProjectRun(), newProjectDeploy(), newProjectUpdate(), newProjectReleases(),
		newProjectRollback(), newProjectStop(), newProjectStart(), newProjectRemove())
	return cmd
}

// onProject makes a command find the project, and then call action.
func (o *deployOptions) onProject(cmd *cobra.Command, action func(project *deploy.Deployed, args []string) error) *cobra.Command {
	o.addProjectFlags(cmd)
	cmd.ValidArgsFunction = cobra.NoFileCompletions
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if cmd.Flags().Lookup("timeout") != nil {
			if err := o.check(); err != nil {
				return err
			}
		}
		defer o.disconnect()
		if err := o.connect(cmd); err != nil {
			return err
		}
		project, err := deploy.Find(cmd.Context(), o.source, o.Options)
		if err != nil {
			return err
		}
		return action(project, args)
	}
	return cmd
}

// addConfirmation adds the flags of a command that shows a plan and asks.
func (o *deployOptions) addConfirmation(cmd *cobra.Command, verb string) {
	yesFlag(cmd, &o.yes, verb+" without asking for confirmation")
	cmd.Flags().BoolVar(&o.DryRun, "dry-run", false, "show the plan without changing anything")
	o.addDiscardFlag(cmd)
	o.Confirm = func() error {
		switch {
		case o.yes:
			return nil
		case !terminal.Interactive():
			return errors.New("there is no terminal to ask for confirmation; pass --yes to " + verb)
		}
		return askYes(cmd, fmt.Sprintf("Type yes to %s: ", verb))
	}
}

func newProjectStatus() *cobra.Command {
	var o deployOptions
	var output outputFlag
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show the project's services, volumes, URLs and problems",
		Long: `Show the project's services, volumes, URLs and problems.

A service's state is one of the levels of holt status, or "stopping", "stopped" or "finished".`,
		Example: "  holt project status\n  holt project status --name shop -o json",
		Args:    arguments(),
	}
	output.add(cmd)
	return o.onProject(cmd, func(project *deploy.Deployed, _ []string) error {
		status, err := project.Status(cmd.Context())
		if err != nil {
			return err
		}
		if output.isJSON() {
			return terminal.WriteJSON(rawOutput(cmd), status, "  ")
		}
		return status.Print(cmd.OutOrStdout())
	})
}

func newProjectLogs() *cobra.Command {
	var o deployOptions
	var logs tailOptions
	cmd := &cobra.Command{
		Use:   "logs [SERVICE...]",
		Short: "Print the merged logs of the project's services",
		Long: `Print the merged logs of the project's services.

If you name a single service, the output includes its deleted pods. See holt tail for more ways to search.`,
		Example: "  holt project logs -f\n  holt project logs web --since 1h",
		Args:    cobra.ArbitraryArgs,
	}
	f := cmd.Flags()
	f.BoolVarP(&logs.follow, "follow", "f", false, "keep printing new lines, including those of new pods")
	durationFlag(f, &logs.since, "since", 0, "only show lines newer than this, such as 10m or 1d")
	f.IntVar(&logs.tail, "tail", holtapi.DefaultTail, "number of recent lines to start with")
	f.BoolVar(&logs.timestamps, "timestamps", false, "print the time of each line")
	logs.output.add(cmd)
	return o.onProject(cmd, func(project *deploy.Deployed, services []string) error {
		source, err := project.Logs(services)
		if err != nil {
			return err
		}
		if len(source.Asleep) > 0 {
			fmt.Fprintf(cmd.ErrOrStderr(), "Note: these services are asleep: %s. Name one of them to read the logs of its last pods.\n",
				strings.Join(source.Asleep, ", "))
		}
		logs.cluster = o.cluster
		logs.namespace = source.Namespace
		logs.selector = source.Selector
		return logs.run(cmd, []string{source.Workload})
	})
}

func newProjectDeploy() *cobra.Command {
	var o deployOptions
	return o.onServices(&cobra.Command{
		Use:   "deploy [SERVICE...]",
		Short: "Deploy some services of a Compose project",
		Long: `Deploy some services of a Compose project.

The command also deploys the Jobs that these services depend on, and their other dependencies unless those
are running. It builds only the images that it needs, and prunes nothing. Without a service, it is the same
as holt deploy.`,
		Example: "  holt project deploy web",
	})
}

func newProjectUpdate() *cobra.Command {
	var o deployOptions
	o.Update = true
	return o.onServices(&cobra.Command{
		Use:   "update [SERVICE...]",
		Short: "Deploy a Compose project with the newest images of its tags",
		Long: `Deploy a Compose project with the newest images of its tags.

This does the work of docker compose pull and up. A node asks the registry what each tag, such as latest,
points to now, and the plan shows that digest. Later deploys keep the digest until you update again, or
change the image in the file.`,
		Example: "  holt project update\n  holt project update web --dry-run",
	})
}

// onServices makes a command deploy the services in its arguments.
func (o *deployOptions) onServices(cmd *cobra.Command) *cobra.Command {
	o.addFlags(cmd)
	cmd.Args = cobra.ArbitraryArgs
	cmd.ValidArgsFunction = cobra.NoFileCompletions
	cmd.RunE = func(cmd *cobra.Command, services []string) error {
		o.Services = services
		return o.run(cmd)
	}
	return cmd
}

func newProjectReleases() *cobra.Command {
	var o deployOptions
	var output outputFlag
	cmd := &cobra.Command{
		Use:   "releases",
		Short: "List the releases that a rollback can restore",
		Long: `List the releases that a rollback can restore.

A release is a deploy or a rollback after which the whole project was good. The last ten are saved. The commit
is the one that was checked out, so it does not show changes that were not committed.`,
		Example: "  holt project releases",
		Args:    arguments(),
	}
	output.add(cmd)
	return o.onProject(cmd, func(project *deploy.Deployed, _ []string) error {
		if output.isJSON() {
			return terminal.WriteJSON(rawOutput(cmd), project.Releases(), "  ")
		}
		return project.Releases().Print(cmd.OutOrStdout())
	})
}

func newProjectRollback() *cobra.Command {
	var o deployOptions
	var rollback deploy.RollbackOptions
	cmd := &cobra.Command{
		Use:   "rollback",
		Short: "Bring the whole project back to an earlier release",
		Long: `Bring the whole project back to an earlier release.

After a failed deploy, that is the last one that succeeded. Otherwise it is the one before the latest, and
each further rollback goes back one more. The command shows a plan and asks for confirmation.

Variables and secrets keep the values of the last good deploy. The command runs no Job and keeps all volumes,
so data that a newer version has migrated stays migrated.`,
		Example: "  holt project rollback\n  holt project rollback --to 3",
		Args:    arguments(),
	}
	cmd.Flags().IntVar(&rollback.To, "to", 0, "number of the release to restore, from holt project releases")
	cmd.Flags().BoolVar(&rollback.RestoresVariables, "restore-variables", false,
		"also give a Compose project's variables and secrets the values that they had in that release")
	o.addConfirmation(cmd, "roll back")
	o.addDetailsFlag(cmd)
	o.addWaitFlags(cmd)
	return o.onProject(cmd, func(project *deploy.Deployed, _ []string) error { return project.Rollback(cmd.Context(), rollback) })
}

func newProjectStop() *cobra.Command {
	var o deployOptions
	cmd := &cobra.Command{
		Use:   "stop [SERVICE...]",
		Short: "Stop the project's services, and keep everything else",
		Long: `Stop the project's services, and keep everything else.

The command returns once their pods are gone. They start again with holt project start, or with the next
deploy.`,
		Example: "  holt project stop\n  holt project stop worker",
		Args:    cobra.ArbitraryArgs,
	}
	o.addDiscardFlag(cmd)
	o.addWaitFlags(cmd)
	return o.onProject(cmd, func(project *deploy.Deployed, services []string) error { return project.Stop(cmd.Context(), services) })
}

func newProjectStart() *cobra.Command {
	var o deployOptions
	cmd := &cobra.Command{
		Use:   "start [SERVICE...]",
		Short: "Start the project's stopped services",
		Long: `Start the project's stopped services.

The command starts them in the order of depends_on, and waits until they are ready. It runs no Job again,
and does not apply changes in your files.`,
		Example: "  holt project start",
		Args:    cobra.ArbitraryArgs,
	}
	o.addWaitFlags(cmd)
	return o.onProject(cmd, func(project *deploy.Deployed, services []string) error { return project.Start(cmd.Context(), services) })
}

func newProjectRemove() *cobra.Command {
	var o deployOptions
	var withVolumes bool
	cmd := &cobra.Command{
		Use:   "remove",
		Short: "Delete the project's objects, except for its volumes",
		Long: `Delete the project's objects, except for its volumes.

The command shows what it would delete and asks for confirmation. A later deploy uses the volumes again.
The namespace always stays.`,
		Example: "  holt project remove\n  holt project remove --volumes",
		Args:    arguments(),
	}
	cmd.Flags().BoolVar(&withVolumes, "volumes", false, "also delete the project's PersistentVolumeClaims, with their data")
	o.addConfirmation(cmd, "remove the project")
	o.addWaitFlags(cmd)
	return o.onProject(cmd, func(project *deploy.Deployed, _ []string) error { return project.Remove(cmd.Context(), withVolumes) })
}
