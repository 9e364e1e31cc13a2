package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/agent/shim/protocol"
	"github.com/holt-project/holt/agent/volume"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/plaintext"
)

const (
	// A command is killed if it prints nothing for dumpSilence, or runs for dumpTimeout. Otherwise one pod could keep the
	// node from backing up other volumes.
	dumpSilence = 30 * time.Minute
	dumpTimeout = 12 * time.Hour
	// maxStderr is how many bytes from the end of a command's error output are reported.
	maxStderr = 300
)

// dump is a pod's backup command.
type dump struct {
	pod       *corev1.Pod
	container string
	args      []string
	// sources are the volumes that the output stands for. It is stored in the repository of the first.
	sources []volumebackup.Source
}

// planDumps returns the commands of the sources' pods, and the sources that none of them stands for.
// A pod that is being deleted cannot run its command anymore, so its volumes are backed up as files.
func (s *Service) planDumps(ctx context.Context, sources []volumebackup.Source) (dumps []dump, files []volumebackup.Source, err error) {
	files = slices.Clone(sources)
	for _, pod := range s.writersOf(sources) {
		d, claims, err := dumpOf(pod)
		if err != nil {
			return nil, nil, failf(volumebackup.CauseUnprotected, "pod %s: %v", pod.Name, err)
		}
		if len(claims) == 0 || s.isLeaving(ctx, d) {
			continue
		}
		isCovered := func(source volumebackup.Source) bool { return slices.Contains(claims, source.Volume.Claim) }
		for _, source := range files {
			if isCovered(source) {
				d.sources = append(d.sources, source)
			}
		}
		if len(d.sources) > 0 {
			dumps = append(dumps, d)
			files = slices.DeleteFunc(files, isCovered)
		}
	}
	return dumps, files, nil
}

// isLeaving also recognizes a pod that was deleted without a grace period, which the agent never sees as terminating.
func (s *Service) isLeaving(ctx context.Context, d dump) bool {
	_, err := s.Pods.Container(ctx, d.pod.Namespace, d.pod.Name, d.container)
	return d.pod.DeletionTimestamp != nil || apierrors.IsNotFound(err)
}

// dumpOf reads a pod's annotations. It returns no claims if the pod has no command.
func dumpOf(pod *corev1.Pod) (d dump, claims []string, err error) {
	text, hasCommand := pod.Annotations[volumebackup.CommandAnnotation]
	if !hasCommand {
		return dump{}, nil, nil
	}
	d = dump{pod: pod, container: pod.Annotations[volumebackup.ContainerAnnotation]}
	d.args, err = parseCommand(text)
	if err != nil {
		return dump{}, nil, err
	}
	if d.container == "" {
		d.container = pod.Spec.Containers[0].Name
	}
	isNamed := func(c corev1.Container) bool { return c.Name == d.container }
	if !slices.ContainsFunc(pod.Spec.Containers, isNamed) && !slices.ContainsFunc(pod.Spec.InitContainers, isNamed) {
		return dump{}, nil, fmt.Errorf("the annotation %s names the container %.70q, which the pod does not have", volumebackup.ContainerAnnotation, d.container)
	}
	claims, err = coveredClaims(pod)
	return d, claims, err
}

func parseCommand(text string) ([]string, error) {
	text = strings.TrimSpace(text)
	isArray := strings.HasPrefix(text, "[") && strings.HasSuffix(text, "]")
	var args []string
	if !isArray {
		args = []string{"sh", "-c", text}
	} else if err := json.Unmarshal([]byte(text), &args); err != nil {
		return nil, fmt.Errorf("the annotation %s is not a valid JSON array of strings: %w", volumebackup.CommandAnnotation, err)
	}
	if text == "" || len(args) == 0 || args[0] == "" {
		return nil, fmt.Errorf("the annotation %s is empty; set it to a command such as pg_dumpall, or remove it", volumebackup.CommandAnnotation)
	}
	return args, nil
}

// coveredClaims does not guess if a pod has several claims, because a claim would then count as protected although its files
// are in no backup.
func coveredClaims(pod *corev1.Pod) (claims []string, err error) {
	byVolume := map[string]string{}
	for i := range pod.Spec.Volumes {
		v := &pod.Spec.Volumes[i]
		if claim, ephemeral := volume.ClaimName(pod, v); claim != "" && !ephemeral {
			byVolume[v.Name] = claim
			claims = append(claims, claim)
		}
	}
	list, isListed := pod.Annotations[volumebackup.CommandVolumesAnnotation]
	if !isListed && len(claims) > 1 {
		return nil, fmt.Errorf("it has a backup command and several PVCs; list the volumes that the command's output stands for in the annotation %s",
			volumebackup.CommandVolumesAnnotation)
	}
	if !isListed {
		return claims, nil
	}
	claims = nil
	for name := range strings.SplitSeq(list, ",") {
		claim := byVolume[strings.TrimSpace(name)]
		if claim == "" {
			return nil, fmt.Errorf("the annotation %s names %.70q, which is not one of the pod's volumes with a PVC", volumebackup.CommandVolumesAnnotation, name)
		}
		claims = append(claims, claim)
	}
	return claims, nil
}

// saveDump runs a command, and passes its output to restic.
func (s *Service) saveDump(ctx context.Context, d dump, out *reporter) ([]volumebackup.Saved, error) {
	// A volume that was backed up as files until now no longer needs its shadow copy.
	for _, source := range d.sources {
		if !s.shadows.hasCopy(source.Volume.Name) {
			continue
		}
		if err := s.shadows.copyOf(source.Volume.Name).Remove(); err != nil {
			return nil, err
		}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	// restic reads the pipe directly. With an io.Pipe, a restic that has failed would not be noticed until the command prints more.
	output, input, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("create a pipe for the backup command: %w", err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		// restic may still save a part of the output before it is killed, but the leader drops the snapshots of a failed job.
		if err := s.runCommand(ctx, d, input); err != nil {
			cancel(err)
		}
		_ = input.Close() // closing a pipe cannot fail
	}()

	first := d.sources[0]
	command := s.backupCommand(first, "--stdin", "--stdin-filename="+volumebackup.DumpName)
	command.Stdin = output
	command.Progress = out.step("dumping", 0)
	summary, err := s.runRestic(ctx, first.Repository, command)
	if err != nil {
		cancel(err)
	}
	_ = output.Close() // unblocks the command if restic has failed
	<-done
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}

	var saved []volumebackup.Saved
	for _, source := range d.sources {
		saved = append(saved, volumebackup.Saved{Volume: source.Volume.Name, StoredWith: first.Volume.Name, Snapshot: summary.Snapshot,
			Files: 1, Bytes: summary.Bytes, Dump: true})
	}
	return saved, nil
}

// runCommand returns nil only if the command has succeeded, and all of its output has been written.
func (s *Service) runCommand(ctx context.Context, d dump, to io.Writer) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stop := func(reason string) func() {
		return func() {
			cancel(failf(volumebackup.CauseCostly, "the backup command of pod %s was killed, because it %s", d.pod.Name, reason))
		}
	}
	timeout := time.AfterFunc(dumpTimeout, stop("ran for "+dumpTimeout.String()))
	defer timeout.Stop()
	silence := time.AfterFunc(dumpSilence, stop("printed nothing for "+dumpSilence.String()))
	defer silence.Stop()

	container, err := s.Pods.Container(ctx, d.pod.Namespace, d.pod.Name, d.container)
	if err != nil {
		return fmt.Errorf("the backup command of pod %s cannot run: %v; see holt why pod/%[1]s -n %[3]s", d.pod.Name, err, d.pod.Namespace)
	}
	execution, err := container.Exec(ctx, protocol.Exec{Args: withPipefail(d.args)})
	if err != nil {
		return fmt.Errorf("the backup command of pod %s cannot start: %v; if the image has no sh, write the command as a JSON array", d.pod.Name, err)
	}
	defer execution.Close()
	stdout := &countingWriter{to: to, report: func(int64) { silence.Reset(dumpSilence) }}
	var stderr tailWriter
	result, err := execution.Output(stdout, &stderr)
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case stdout.err != nil:
		return errors.New("restic has stopped before the end of the backup command's output")
	case err != nil:
		return fmt.Errorf("the backup command of pod %s was interrupted: %w", d.pod.Name, err)
	case result.ExitCode != 0 && stderr.text == noPipefail:
		return failf(volumebackup.CauseUnprotected, "the backup command of pod %s has a pipe, but a failure in it would go unnoticed, because the "+
			"image has neither bash nor a shell with the option pipefail; remove the pipe, since Holt compresses and encrypts the output itself", d.pod.Name)
	case result.ExitCode != 0:
		// A command that fails at once has cost nothing, and its database may only be starting.
		cause := volumebackup.CauseCostly
		if stdout.written == 0 {
			cause = ""
		}
		message := fmt.Sprintf("the backup command of pod %s failed with exit code %d", d.pod.Name, result.ExitCode)
		return &volumebackup.Failure{Cause: cause, Message: message, Output: stderr.text}
	case stdout.written == 0:
		message := fmt.Sprintf("the backup command of pod %s printed nothing to its standard output, where it must write the backup", d.pod.Name)
		return &volumebackup.Failure{Cause: volumebackup.CauseCostly, Message: message, Output: stderr.text}
	}
	return nil
}

// tailWriter keeps the end of what is written to it.
type tailWriter struct{ text string }

func (t *tailWriter) Write(p []byte) (int, error) {
	t.text = plaintext.Tail(t.text+string(p), maxStderr)
	return len(p), nil
}
