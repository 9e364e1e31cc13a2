package browser

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"syscall"
)

// Relay runs holt console, and returns its link. stop ends the command.
func Relay(ctx context.Context, holt, kubeconfig string) (link string, stop func(), err error) {
	cmd := exec.CommandContext(ctx, holt, "console", "--no-browser", "--kubeconfig", kubeconfig)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	out, err := cmd.StdoutPipe()
	if err := errors.Join(err, cmd.Start()); err != nil {
		return "", nil, err
	}
	if link, err = bufio.NewReader(out).ReadString('\n'); err != nil {
		return "", nil, fmt.Errorf("holt console: %w: %s", cmd.Wait(), &stderr)
	}
	return strings.TrimSpace(link), func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	}, nil // the kill is the only error
}
