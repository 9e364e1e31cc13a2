package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"
	"golang.org/x/term"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/cli/deploy"
	"github.com/holt-project/holt/cli/kubectl"
)

// exitCodeError makes holt exit with the code of another program, which has already printed its own error.
type exitCodeError int

func (e exitCodeError) Error() string { return fmt.Sprintf("exit code %d", int(e)) }

func newProjectRun() *cobra.Command {
	var o deployOptions
	var command deploy.Command
	cmd := &cobra.Command{
		Use:   "run SERVICE [COMMAND...]",
		Short: "Run a one-off command in a service's image and environment",
		Long: `Run a one-off command in a service's image and environment.

Like docker compose run --rm, this starts a new pod with the variables, files and volumes of the deployed
service, even if that is stopped. The pod gets none of the service's traffic, and is deleted afterwards.
COMMAND replaces the service's command, and holt exits with its exit code. Put flags before SERVICE.`,
		Example: "  holt project run web ./manage.py createsuperuser\n  holt project run --entrypoint sh db",
		Args: func(cmd *cobra.Command, args []string) error {
			return arguments("SERVICE")(cmd, args[:min(len(args), 1)])
		},
	}
	cmd.Flags().SetInterspersed(false)
	cmd.Flags().StringVar(&command.Entrypoint, "entrypoint", "", "program to run instead of the service's entrypoint")
	return o.onProject(cmd, func(project *deploy.Deployed, args []string) error {
		command.Service = args[0]
		command.Args = args[1:]
		if len(command.Args) > 0 && command.Args[0] == "--" {
			command.Args = command.Args[1:]
		}
		command.Terminal = term.IsTerminal(int(os.Stdin.Fd())) && term.IsTerminal(int(os.Stdout.Fd()))
		if !signal.Ignored(syscall.SIGHUP) { // otherwise a dropped SSH connection would leave the pod running
			ctx, stop := signal.NotifyContext(cmd.Context(), syscall.SIGHUP)
			defer stop()
			cmd.SetContext(ctx)
		}
		return project.RunOnce(cmd.Context(), command, func(pod *corev1.Pod) error { return o.runPod(cmd, pod) })
	})
}

// runPod has kubectl create the pod, connect it to the terminal, and wait for its end.
func (o *deployOptions) runPod(cmd *cobra.Command, pod *corev1.Pod) error {
	overrides, err := json.Marshal([]map[string]any{
		{"op": "replace", "path": "/metadata", "value": pod.ObjectMeta},
		{"op": "replace", "path": "/spec", "value": pod.Spec},
	})
	if err != nil {
		return err
	}
	container := pod.Spec.Containers[0]
	args := []string{"run", pod.Name, "--namespace=" + pod.Namespace, "--image=" + container.Image, "--restart=Never", "--quiet", "--stdin",
		fmt.Sprintf("--tty=%t", container.TTY), "--pod-running-timeout=5m", "--override-type=json", "--overrides=" + string(overrides)}
	if o.Kubeconfig != "" {
		args = append(args, "--kubeconfig="+o.Kubeconfig)
	}
	if o.Context != "" {
		args = append(args, "--context="+o.Context)
	}
	err = kubectl.Run(cmd.Context(), args, adminKubeconfig)
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() > 0 {
		return exitCodeError(exit.ExitCode())
	}
	return err
}
