package browser

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"os/exec"
	"strings"
	"sync"
	"syscall"

	"github.com/holt-project/holt/internal/linux/thread"
)

// Relay runs holt console, and returns its link. stop ends the command.
func Relay(ctx context.Context, holt, kubeconfig string) (link string, stop func(), err error) {
	cmd := exec.CommandContext(ctx, holt, "console", "--no-browser", "--kubeconfig", kubeconfig)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return "", nil, err
	}
	parent := thread.New() // the command is killed when the thread that started it exits
	parent.Do(func() { err = cmd.Start() })
	if err != nil {
		parent.End()
		return "", nil, err
	}
	if link, err = bufio.NewReader(out).ReadString('\n'); err != nil {
		defer parent.End()
		return "", nil, fmt.Errorf("holt console: %w: %s", cmd.Wait(), &stderr)
	}
	return strings.TrimSpace(link), sync.OnceFunc(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait() // the kill is the only error
		parent.End()
	}), nil
}
